/** The CLI's entry point: finds and runs a command, reports any error, and flushes the output. */

import { UsageError } from "../../lib/errors.ts";
import { restoreBlockingMode } from "../../lib/node-internals.ts";
import { commandText, setInvocation } from "../../lib/text/command-text.ts";
import type { BaseCommand } from "./base-command.ts";
import { type CommandTable, findCommand, hasHelpFlag } from "./dispatch/command-table.ts";
import { PackageConfig, type PackageOptions } from "./dispatch/package-config.ts";
import {
  bugReport,
  type ErrorReport,
  formatErrorReport,
  toErrorJson,
  toErrorReport,
} from "./errors/error-report.ts";
import { ExitWith, exitCode, exitSignals, outputError } from "./errors/exit-codes.ts";
import { connectionFlags, formatOf, outputFlags } from "./flags.ts";
import { LargerHeapNeeded, runInWorker } from "./heap-limit.ts";
import { openedStdin } from "./input/stdin.ts";
import { localInvocation } from "./program-name.ts";
import { enterBatch } from "./running-batch.ts";
import { isHeeded, stopSignal } from "./signals.ts";
import { outputWritten, recordStdoutError, takeStdoutFailure } from "./streams/standard-streams.ts";

export type { CommandTable } from "./dispatch/command-table.ts";
export type { PackageOptions } from "./dispatch/package-config.ts";

/** Time for which a process that has been told to stop still waits for the readers of its output. */
const STALLED_OUTPUT_MS = 1_000;

/**
 * Runs one command line and resolves with the exit code once all output is written. An error that the command
 * throws is reported on stderr, as text or as one line of JSON if JSON output was requested.
 */
export async function main(
  argv: readonly string[],
  options: PackageOptions,
  commands: CommandTable,
): Promise<number> {
  if (options.batchFlags !== undefined) enterBatch(options.batchFlags);
  if (!isHeeded("SIGHUP")) process.on("SIGHUP", () => {});
  // As it loads, oclif installs a listener that throws the errors of stdout, which would bypass the error report.
  await import("./base-command.ts");
  process.stdout.removeAllListeners("error");
  // A failed write must not crash the process. Errors on stdout are handled by the running command; errors on
  // stderr cannot be reported.
  process.stdout.on("error", recordStdoutError);
  process.stderr.on("error", () => undefined);
  process.once("beforeExit", failAsStuck);
  const code = await Promise.race([runLine(argv, options, commands), uncaughtException(argv)]);
  process.off("beforeExit", failAsStuck);
  if (options.isWorker) return code;
  const signal = signalOf(code);
  if (signal !== undefined && signal !== "SIGINT") process.once("exit", () => exitWithSignal(signal));
  return code;
}

/** Node exits with 0 once it has nothing to wait for, even if the command has not finished. */
function failAsStuck(): never {
  throw new Error("the command waits for something that can no longer happen");
}

function signalOf(code: number): NodeJS.Signals | undefined {
  return exitSignals.find((each) => each[1] === code)?.[0];
}

/**
 * Reports the first exception that no code has caught, such as one from a timer, and resolves with the exit code. Node's
 * own report would quote a line of the bundle and name no source file.
 */
function uncaughtException(argv: readonly string[]): Promise<number> {
  return new Promise((resolve) => {
    process.on("uncaughtException", (error) => {
      // `serve` adds a listener, which decides whether the exception ends the member or only one connection.
      if (process.listenerCount("uncaughtException") > 1) return;
      const code = print(bugReport(error), argv);
      void flushed("SIGKILL").then(() => resolve(code));
    });
  });
}

/**
 * Terminates the process with the signal that it received. systemd treats death by that signal as a clean
 * stop, but not the equivalent exit code. Does nothing on Windows, where a process ends only with an exit code.
 */
export function exitWithSignal(signal: NodeJS.Signals): void {
  if (process.platform === "win32") return;
  restoreBlockingMode(openedStdin());
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
}

async function runLine(
  given: readonly string[],
  options: PackageOptions,
  commands: CommandTable,
): Promise<number> {
  let code: number = exitCode.ok;
  let argv: readonly string[] = [];
  let command: BaseCommand | undefined;
  // The lines of a batch run inside its own command line.
  const outerInvocation = setInvocation(localInvocation());
  try {
    argv = commandFirst(given);
    assertUtf8Args(argv);
    command = await loadCommand(argv, options, commands);
    if (command !== undefined) setInvocation(command.invocation());
    await command?.start();
  } catch (error) {
    code =
      error instanceof LargerHeapNeeded
        ? await runInWorker(argv, error).catch((failure) => report(failure, argv))
        : report(error, argv, command);
  } finally {
    setInvocation(outerInvocation);
  }
  await flushed(signalOf(code) ?? stopSignal());
  const failure = takeStdoutFailure();
  if (failure === undefined || code !== exitCode.ok) return code;
  code = report(outputError(failure), argv);
  await flushed(stopSignal());
  return code;
}

/**
 * Rejects arguments that contain U+FFFD. Node replaces invalid UTF-8 in arguments with that character, which
 * would make different keys equal.
 */
function assertUtf8Args(argv: readonly string[]): void {
  const broken = argv.find((word) => word.includes("\ufffd"));
  if (broken === undefined) return;
  throw new UsageError(
    `argument is not valid UTF-8 or contains the replacement character U+FFFD: ${JSON.stringify(broken)}`,
    `pass a binary value with --file or on stdin, as in "${commandText("put", "KEY", "-")} < FILE"; write the bytes of a binary key as \\xNN`,
  );
}

/** Returns the command to run, or undefined if the arguments only requested help or the version. */
async function loadCommand(
  argv: readonly string[],
  options: PackageOptions,
  commands: CommandTable,
): Promise<BaseCommand | undefined> {
  let found = hasHelpFlag(argv) ? undefined : findCommand(commands, argv);
  if (found === undefined) {
    const { handleTopLevelArgs } = await import("./dispatch/top-level-args.ts");
    found = await handleTopLevelArgs(argv, options, commands);
  }
  if (found === undefined) return undefined;
  const { default: Command } = await found.load();
  const config = new PackageConfig(options, commands, (words) => runLine(words, options, commands));
  return new Command(found.argv, config);
}

function report(error: unknown, argv: readonly string[], command?: BaseCommand): number {
  if (error instanceof ExitWith) return error.exitCode;
  const helpExit = exitOfHelp(error);
  if (helpExit !== undefined) return helpExit;
  if (command !== undefined) setInvocation(command.invocation(error));
  const plain = toErrorReport(error);
  const errorReport = {
    ...plain,
    hint: plain.hint && (command?.completeHint(plain.hint, error) ?? plain.hint),
  };
  return print(errorReport, argv);
}

/** Writes a report to stderr in the format that the arguments select, and returns its exit code. */
function print(errorReport: ErrorReport, argv: readonly string[]): number {
  const format = formatOf(argv, process.stdout.isTTY === true, process.env);
  const isJson = format === "json" || format === "jsonl";
  process.stderr.write(isJson ? `${toErrorJson(errorReport)}\n` : formatErrorReport(errorReport));
  return errorReport.exitCode;
}

/**
 * Returns the exit code if `error` is the exit exception that oclif throws after printing some kinds of help.
 */
function exitOfHelp(error: unknown): number | undefined {
  if (!(error instanceof Error) || (error as NodeJS.ErrnoException).code !== "EEXIT") return undefined;
  return (error as Error & { oclif?: { exit?: number } }).oclif?.exit ?? exitCode.ok;
}

/**
 * Resolves once all output has been written or has failed.
 * @param signal - Terminates the process if a reader stalls. A normal exit would wait for the thread that writes to it.
 */
async function flushed(signal: NodeJS.Signals | undefined): Promise<void> {
  const timer = signal && setTimeout(exitWithSignal, STALLED_OUTPUT_MS, signal);
  await outputWritten();
  clearTimeout(timer);
}

/**
 * Moves global flags that precede the command behind it: `--endpoints a:1 get k` becomes `get k --endpoints
 * a:1`. etcdctl accepts flags before the command, but oclif's parser does not.
 */
function commandFirst(argv: readonly string[]): readonly string[] {
  if (argv[0]?.startsWith("-") !== true) return argv;
  const takesValue = globalFlagArity();
  let count = 0;
  for (let word: string | undefined = argv[0]; word !== undefined; word = argv[count]) {
    const flag = word.startsWith("--") ? word.replace(/=.*$/s, "") : word.slice(0, 2);
    const hasValue = takesValue.get(flag);
    if (hasValue === undefined) break;
    count += hasValue && flag === word ? 2 : 1;
  }
  const words = argv.slice(count);
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return [...words.slice(0, end), ...argv.slice(0, count), ...words.slice(end)];
}

/** Maps every spelling of the global flags to whether the flag takes a value. */
function globalFlagArity(): ReadonlyMap<string, boolean> {
  const flags = Object.entries({ ...outputFlags, ...connectionFlags });
  return new Map(
    flags.flatMap(([name, { type, char, charAliases = [], aliases = [] }]) => [
      ...[name, ...aliases].map((long) => [`--${long}`, type === "option"] as const),
      ...[char, ...charAliases].map((short) => [`-${short}`, type === "option"] as const),
    ]),
  );
}
