import { close, closeSync, openSync } from "node:fs";
import { devNull } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { errorCode } from "../errors.ts";

/** The log, a snapshot being written, one being read and one being removed, with a directory each. */
const RESERVED_MAX = 8;
/** Without any left, others must close theirs: so long it is waited for that. */
const WAIT_MS = 50;
const WAITS_MAX = 200;
const REFILL_MS = 1_000;

const reserved: number[] = [];
let refilling: NodeJS.Timeout | undefined;

/**
 * Does what takes a file descriptor, though connections may have taken them all: some are held in reserve, and one is let
 * go for that. `now` does the same as `later` without a turn of the event loop, in which a connection could take it.
 */
export async function withDescriptor<T>(later: () => Promise<T>, now: () => T): Promise<T> {
  if (reserved.length < RESERVED_MAX && refilling === undefined) refill();
  try {
    return await later();
  } catch (error) {
    if (!isExhausted(error)) throw error;
  }
  for (let waits = 0; ; waits++) {
    const spare = reserved.pop();
    if (spare !== undefined) closeSync(spare);
    try {
      return now();
    } catch (error) {
      if (!isExhausted(error) || waits >= WAITS_MAX) throw error;
    } finally {
      // It may have been needed for the moment only.
      refill();
    }
    if (reserved.length === 0) await sleep(WAIT_MS);
  }
}

/** Closes a descriptor; where some of the reserve were let go it becomes one of them, before a connection can take it. */
export function closeDescriptor(descriptor: number): Promise<void> {
  if (refilling === undefined) {
    return new Promise((resolve, reject) => {
      close(descriptor, (error) => (error ? reject(error) : resolve()));
    });
  }
  return new Promise((resolve) => {
    closeSync(descriptor);
    refill();
    resolve();
  });
}

function isExhausted(error: unknown): boolean {
  const code = errorCode(error);
  return code === "EMFILE" || code === "ENFILE";
}

/** Takes back what it can; the rest is tried again later. */
function refill(): void {
  clearTimeout(refilling);
  refilling = undefined;
  try {
    while (reserved.length < RESERVED_MAX) reserved.push(openSync(devNull, "r"));
  } catch {
    refilling = setTimeout(refill, REFILL_MS).unref();
  }
}
