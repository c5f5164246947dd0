/** Runs a set of trace files and prints a summary. `run.ts` is the command-line entry point. */

import { existsSync, statSync, writeFileSync } from "node:fs";
import { relative } from "node:path";
import { describeDifference, runTraceFile, traceFilesBelow } from "./trace-file.ts";

export interface RunOptions {
  /** If true, files whose output differs are rewritten with the actual output instead of failing. */
  readonly isUpdate: boolean;
  readonly print: (line: string) => void;
}

type Outcome = "passed" | "failed" | "skipped";

/**
 * Runs the given trace files and all traces in the given folders, and prints each result. Returns the process
 * exit code.
 */
export function runTraces(targets: readonly string[], options: RunOptions): number {
  const { print } = options;
  const counts: Record<Outcome, number> = { passed: 0, failed: 0, skipped: 0 };
  for (const target of targets) {
    if (!existsSync(target)) {
      counts.skipped++;
      print(`skipped: ${target}: there is no such folder`);
      continue;
    }
    const isFolder = statSync(target).isDirectory();
    const paths = isFolder ? traceFilesBelow(target) : [target];
    if (paths.length === 0) {
      counts.skipped++;
      print(`skipped: ${target}: there are no .txt files in it`);
    }
    for (const path of paths) counts[runFile(path, isFolder ? relative(target, path) : path, options)]++;
  }
  print(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
  return counts.failed > 0 ? 1 : 0;
}

function runFile(path: string, name: string, { isUpdate, print }: RunOptions): Outcome {
  try {
    const { directives, difference, rewritten } = runTraceFile(path);
    if (difference === undefined) {
      print(`passed   ${name} (${directives} directives)`);
      return "passed";
    }
    if (isUpdate) {
      writeFileSync(path, rewritten);
      print(`updated  ${name}`);
      return "passed";
    }
    print(`failed   ${name}\n  ${describeDifference(difference)}`);
  } catch (error) {
    print(`failed   ${name}\n  ${error instanceof Error ? error.message : String(error)}`);
  }
  return "failed";
}
