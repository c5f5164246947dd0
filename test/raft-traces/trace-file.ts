/** Runs one trace file and compares the actual output of each directive with the expected output. */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ConfChangeRunner } from "./confchange.ts";
import { type Directive, formatDirectives, parseDirectives } from "./directives.ts";
import { Interaction } from "./interaction.ts";
import { runQuorum } from "./quorums.ts";

export interface TraceDifference {
  readonly directive: Directive;
  readonly actual: string;
}

export interface TraceResult {
  readonly directives: number;
  /** The first directive whose output differs from the expected output, or undefined if all match. */
  readonly difference: TraceDifference | undefined;
  /** The text of the file with the actual output in place of the expected output. */
  readonly rewritten: string;
}

type Runner = (directive: Directive) => string;

const quorumCommands: ReadonlySet<string> = new Set(["committed", "vote"]);
const confChangeCommands: ReadonlySet<string> = new Set(["simple", "enter-joint", "leave-joint"]);

/** Selects the quorum, configuration change or interaction runner, based on the commands in the file. */
function runnerFor(directives: readonly Directive[]): Runner {
  const only = (commands: ReadonlySet<string>) => directives.every(({ command }) => commands.has(command));
  if (only(quorumCommands)) return runQuorum;
  if (only(confChangeCommands)) {
    const changes = new ConfChangeRunner();
    return (directive) => changes.run(directive);
  }
  const interaction = new Interaction();
  return (directive) => interaction.run(directive);
}

/** Returns the sorted paths of all .txt files in the folder and its subfolders. */
export function traceFilesBelow(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith(".txt"))
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();
}

/** Runs a trace file in a fresh environment. Throws if the file is malformed. */
export function runTraceFile(path: string): TraceResult {
  const sections = parseDirectives(readFileSync(path, "utf8"));
  const directives = sections.flatMap((section) => ("directive" in section ? [section.directive] : []));
  const run = runnerFor(directives);
  const outputs = new Map<Directive, string>();
  let difference: TraceDifference | undefined;
  for (const directive of directives) {
    const actual = withLineBreak(outputOf(run, directive));
    outputs.set(directive, actual);
    const expected = withoutLogLines(directive.expected);
    if (actual !== expected) difference ??= { directive: { ...directive, expected }, actual };
  }
  const rewritten = formatDirectives(sections, (directive) => outputs.get(directive)!);
  return { directives: directives.length, difference, rewritten };
}

/**
 * Removes the log lines that the traces of etcd-io/raft contain, because MetaStore words its own. A directive
 * that only logs is left with no output, which a trace shows as "ok".
 */
function withoutLogLines(expected: string): string {
  const rest = expected.replace(/^ *(DEBUG|INFO|WARN|ERROR) .*\n/gm, "");
  return rest === "" && expected !== "" ? "ok\n" : rest;
}

/** Runs a directive. If the Raft core throws, the error becomes the output, formatted like a Go panic. */
function outputOf(run: Runner, directive: Directive): string {
  try {
    return run(directive);
  } catch (error) {
    return `panic: ${error instanceof Error ? error.message : String(error)}`;
  }
}

function withLineBreak(text: string): string {
  return text === "" || text.endsWith("\n") ? text : `${text}\n`;
}

/** Formats a difference as a diff, with `-` for expected lines and `+` for actual lines. */
export function describeDifference({ directive, actual }: TraceDifference): string {
  const expectedLines = directive.expected.split("\n").slice(0, -1);
  const actualLines = actual.split("\n").slice(0, -1);
  let same = 0;
  while (same < expectedLines.length && expectedLines[same] === actualLines[same]) same++;
  let tail = 0;
  while (
    tail < Math.min(expectedLines.length, actualLines.length) - same &&
    expectedLines.at(-1 - tail) === actualLines.at(-1 - tail)
  ) {
    tail++;
  }
  const lines = [
    ...expectedLines.slice(Math.max(0, same - 3), same).map((line) => `  ${line}`),
    ...expectedLines.slice(same, expectedLines.length - tail).map((line) => `- ${line}`),
    ...actualLines.slice(same, actualLines.length - tail).map((line) => `+ ${line}`),
    ...expectedLines
      .slice(expectedLines.length - tail)
      .slice(0, 3)
      .map((line) => `  ${line}`),
  ];
  return `line ${directive.line}: ${directive.head[0]}\n${lines.map((line) => `    ${line}\n`).join("")}`;
}

/** Throws if the Raft core does not produce the output that the trace file expects. */
export function assertTracePasses(path: string): void {
  const { difference } = runTraceFile(path);
  if (difference !== undefined) throw new Error(`${path}, ${describeDifference(difference)}`);
}
