/** Faults that the tests of leases, locks, elections and sessions inject at exact points. */

import { OutcomeUnknownError } from "../../../src/client/index.ts";
import { KvClient } from "../../../src/client/kv/kv.ts";
import { grpcCode } from "../../../src/lib/errors.ts";

/** Resolves when `signal` is aborted. */
export function untilAborted(signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve) =>
    signal.aborted ? resolve(undefined) : signal.addEventListener("abort", resolve),
  );
}

/** Blocks the event loop until `isOver` returns true. */
export function blockUntil(isOver: () => boolean): void {
  const cell = new Int32Array(new SharedArrayBuffer(4));
  while (!isOver()) Atomics.wait(cell, 0, 0, 1);
}

/** Returns the error of a write whose response never arrived. */
export function unknownOutcome(): OutcomeUnknownError {
  return new OutcomeUnknownError({ grpc: grpcCode.unavailable, message: "connection lost", endpoint: "" });
}

/** Replaces the next transaction of any client by `intercept`, which can call `send` at any later time. */
export function interceptNextTxn(intercept: <T>(send: () => Promise<T>) => Promise<T>): void {
  const { rawTxn } = KvClient.prototype;
  KvClient.prototype.rawTxn = function (request) {
    KvClient.prototype.rawTxn = rawTxn;
    return intercept(() => rawTxn.call(this, request));
  };
}
