/** Exports the commands, and the function that bin/run.js and bin/dev.mjs call to run one. */

import type { CommandTable, PackageOptions } from "./cli/framework/main.ts";
import { installStandardStreams } from "./cli/framework/streams/standard-streams.ts";
import { commandFiles } from "./command-files.ts";

/**
 * Maps each command name to its module, which is loaded only when the command runs. The path of a file is the name of
 * its command, so `lease/grant.ts` is "lease grant".
 */
export const commands: CommandTable = Object.fromEntries(
  commandFiles.entries().map(([file, load]) => [file.slice(0, -".ts".length).replaceAll("/", " "), load]),
);

/** Runs one command line and resolves with its exit code. */
export async function runProgram(argv: readonly string[], options: PackageOptions): Promise<number> {
  installStandardStreams(options.isWorker);
  // Loading oclif opens stdout and stderr, so it must come second.
  const { main } = await import("./cli/framework/main.ts");
  return main(argv, options, commands);
}
