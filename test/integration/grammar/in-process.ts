/** Runs a command of the command table inside the test process, so that hundreds of runs are cheap. */

import { findCommand } from "../../../src/cli/framework/dispatch/command-table.ts";
import { PackageConfig } from "../../../src/cli/framework/dispatch/package-config.ts";
import { toErrorReport } from "../../../src/cli/framework/errors/error-report.ts";
import { ExitWith } from "../../../src/cli/framework/errors/exit-codes.ts";
import { Output } from "../../../src/cli/framework/output/output.ts";
import { plainInvocation, setInvocation } from "../../../src/lib/text/command-text.ts";
import { commands } from "../../../src/program.ts";
import { repositoryRoot } from "../../support/harness/index.ts";

export interface Ran {
  readonly exitCode: number;
  readonly stdout: string;
  /** The notices, followed by the message of the error. */
  readonly stderr: string;
  readonly hint: string | undefined;
}

const config = new PackageConfig(
  { root: repositoryRoot },
  commands,
  async (words) => (await run(words)).exitCode,
);

/** Splits a line into words, and adds flags at its end or before the command that follows `--`. */
export function withFlags(line: string, flags: readonly string[]): string[] {
  const words = line.trim().split(" ");
  return words.toSpliced(words.includes("--") ? words.indexOf("--") : words.length, 0, ...flags);
}

/**
 * Runs a command line as if its output were piped. The command must not read stdin.
 * @param isAlone - True if no other command runs meanwhile. Its suggestions then have its connection flags, as in the CLI.
 */
export async function run(words: readonly string[], { isAlone = false, isJson = false } = {}): Promise<Ran> {
  const { load, argv } = findCommand(commands, words)!;
  const printed = { stdout: "", stderr: "" };
  const stream = (name: keyof typeof printed) => ({
    write: (chunk: string | Uint8Array): boolean => {
      printed[name] += chunk;
      return true;
    },
  });
  const options = { format: isJson ? "json" : "simple", isColored: false, isQuiet: false } as const;
  const command = Object.assign(new (await load()).default(argv, config), {
    outputFor: () => new Output(options, stream("stdout"), stream("stderr")),
  });
  if (isAlone) setInvocation(command.invocation());
  try {
    await command.start();
    return { ...printed, exitCode: 0, hint: undefined };
  } catch (error) {
    if (error instanceof ExitWith) return { ...printed, exitCode: error.exitCode, hint: undefined };
    const { exitCode, message, hint } = toErrorReport(error);
    return { stdout: printed.stdout, stderr: printed.stderr + message, exitCode, hint };
  } finally {
    setInvocation(plainInvocation);
  }
}
