import { UsageError } from "../lib/errors.ts";
import { type CommandTable, findCommand, hasHelpFlag } from "./dispatch/command-table.ts";
import { PackageConfig, type PackageOptions } from "./dispatch/package-config.ts";
import { commandFirst } from "./dispatch/reorder-args.ts";
import { handleTopLevelArgs } from "./dispatch/top-level-args.ts";
import { formatErrorReport, toErrorJson, toErrorReport } from "./errors/error-report.ts";
import { ExitWith, exitCode, exitSignals, outputError } from "./errors/exit-codes.ts";
import { formatOf } from "./flags.ts";
import { openedStdin } from "./input/stdin.ts";

export type { CommandTable } from "./dispatch/command-table.ts";
export type { PackageOptions } from "./dispatch/package-config.ts";

/**
 * Runs one command line and resolves with the exit code when all output is written. Errors of every kind end
 * here: on stderr, as text, or as one line of JSON where JSON was asked for.
 */
export async function main(
  argv: readonly string[],
  options: PackageOptions,
  commands: CommandTable,
): Promise<number> {
  // oclif has put one there that throws what went wrong, past all that reports it.
  process.stdout.removeAllListeners("error");
  // Nobody reads our remarks: no reason to fail, and nowhere to say so. A command looks at stdout itself while it runs.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);
  const code = await runLine(argv, options, commands);
  const [signal] = exitSignals.find((each) => each[1] === code) ?? [];
  if (signal !== undefined && signal !== "SIGINT") process.once("exit", () => endBy(signal));
  return code;
}

/** Whoever sent the signal is to see that it was obeyed: for systemd no exit code says so. */
function endBy(signal: NodeJS.Signals): void {
  for (const stream of [openedStdin(), process.stdout, process.stderr]) giveBack(stream);
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
}

/** Node puts the pipes that it was given right when it exits, not when it is killed: the next program could write to them no more. */
function giveBack(stream: object | undefined): void {
  const { _handle: handle } = (stream ?? {}) as { _handle?: { setBlocking?(isBlocking: boolean): void } };
  handle?.setBlocking?.(true);
}

async function runLine(
  given: readonly string[],
  options: PackageOptions,
  commands: CommandTable,
): Promise<number> {
  let code: number = exitCode.ok;
  let argv: readonly string[] = [];
  try {
    argv = commandFirst(given);
    refuseOtherBytes(argv);
    await runCommand(argv, options, commands);
  } catch (error) {
    code = report(error, argv);
  }
  await Promise.all([flushed(process.stdout), flushed(process.stderr)]);
  const lost = code === exitCode.ok ? lostOutput() : undefined;
  return lost === undefined ? code : report(lost, argv);
}

/** Data that did not reach its file is no success: the disk may be full. A reader that has gone wanted no more. */
function lostOutput(): Error | undefined {
  const error = process.stdout.errored as NodeJS.ErrnoException | null;
  return error === null || error.code === "EPIPE" ? undefined : outputError(error);
}

/** Node gives bytes that are no UTF-8 as U+FFFD, whatever they were: two keys would become one. */
function refuseOtherBytes(argv: readonly string[]): void {
  const broken = argv.find((word) => word.includes("\ufffd"));
  if (broken === undefined) return;
  throw new UsageError(
    `not UTF-8 text: ${JSON.stringify(broken)}`,
    "a value may have any bytes when it comes from stdin or --file: metastore put KEY - < FILE; such keys need a client library",
  );
}

async function runCommand(
  argv: readonly string[],
  options: PackageOptions,
  commands: CommandTable,
): Promise<void> {
  const named = hasHelpFlag(argv) ? undefined : findCommand(commands, argv);
  const found = named ?? (await handleTopLevelArgs(argv, options, commands));
  if (found === undefined) return;
  const { default: Command } = await found.load();
  const config = new PackageConfig(options, (words) => runLine(words, options, commands));
  await new Command(found.argv, config).start();
}

function report(error: unknown, argv: readonly string[]): number {
  if (error instanceof ExitWith) return error.exitCode;
  const helpExit = exitOfHelp(error);
  if (helpExit !== undefined) return helpExit;
  const errorReport = toErrorReport(error);
  const format = formatOf(argv, process.stdout.isTTY === true, process.env);
  const isJson = format === "json" || format === "jsonl";
  process.stderr.write(isJson ? `${toErrorJson(errorReport)}\n` : formatErrorReport(errorReport));
  return errorReport.exitCode;
}

/** oclif ends some helps by throwing an exit. */
function exitOfHelp(error: unknown): number | undefined {
  if (!(error instanceof Error) || (error as NodeJS.ErrnoException).code !== "EEXIT") return undefined;
  return (error as Error & { oclif?: { exit?: number } }).oclif?.exit ?? exitCode.ok;
}

/** Resolves once what was written has reached the pipe, or can no longer reach it. */
function flushed(stream: NodeJS.WriteStream): Promise<void> {
  return new Promise((resolve) => {
    if (stream.destroyed || stream.writableLength === 0) {
      resolve();
      return;
    }
    stream.once("error", () => resolve());
    stream.write("", () => resolve());
  });
}
