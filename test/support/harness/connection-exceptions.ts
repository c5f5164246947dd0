/**
 * Collects the exceptions that closed a connection, in this process and in the servers that it has spawned. A
 * server survives them, so they would otherwise go unnoticed. Mocha checks for them after each test, and a script
 * fails when it exits.
 */

import type { Readable } from "node:stream";
import { caughtExceptions, EXCEPTION_MESSAGE } from "../../../src/lib/exceptions/connection-boundary.ts";

const LINE_LENGTH_MAX = 8_192;
const logged: string[] = [];
let takenTotal = 0;

/** Records the exceptions that a child process logs to `output`. */
export function watchForConnectionExceptions(output: Readable | null): void {
  let partial = "";
  output?.on("data", (chunk: Buffer | string) => {
    const lines = (partial + chunk).split("\n");
    partial = (lines.pop() ?? "").slice(0, LINE_LENGTH_MAX);
    logged.push(...lines.filter((line) => line.includes(EXCEPTION_MESSAGE)));
  });
}

/** Returns a description of each exception since the last call. A test that provokes one calls this to expect it. */
export function takeConnectionExceptions(): string[] {
  const { total, last } = caughtExceptions();
  const own = new Array<string>(total - takenTotal).fill(String(last instanceof Error ? last.stack : last));
  takenTotal = total;
  return [...own, ...logged.splice(0)];
}

process.once("exit", () => {
  const [first] = takeConnectionExceptions();
  if (first === undefined) return;
  console.error(`FAILED: an exception closed a connection: ${first}`);
  process.exitCode ||= 1;
});
