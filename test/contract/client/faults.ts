/** Faults that the tests of leases, locks, elections and sessions inject at exact points. */

import { type ClientClock, systemClock, type Timer } from "../../../src/client/clock.ts";
import { OutcomeUnknownError } from "../../../src/client/index.ts";
import { KvClient } from "../../../src/client/kv/kv.ts";
import { grpcCode } from "../../../src/lib/errors.ts";
import { until } from "../../support/harness/polling.ts";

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
  const { commit } = KvClient.prototype;
  KvClient.prototype.commit = function (request) {
    KvClient.prototype.commit = commit;
    return intercept(() => commit.call(this, request));
  };
}

/**
 * Fails the next transaction of any client with an unknown outcome, without sending it. Returns a function that sends
 * it late, and resolves when the server has applied or rejected it.
 */
export function delayNextTxn(): () => Promise<unknown> {
  let sendLate = (): Promise<unknown> => Promise.reject(new Error("no transaction was delayed"));
  interceptNextTxn((send) => {
    sendLate = () => send().catch((error) => error.etcdCode === "leaseNotFound" || Promise.reject(error));
    return Promise.reject(unknownOutcome());
  });
  return () => sendLate();
}

/** The real clock, except that a test can make timers fire early. */
export class HurriedClock implements ClientClock {
  /** Time by which this clock is ahead of the real one, in milliseconds. */
  aheadMs = 0;
  /** The functions that fire the pending timers, with the delays of those timers. */
  readonly pending = new Map<() => void, number>();

  nowMs(): number {
    return systemClock.nowMs() + this.aheadMs;
  }

  after(delayMs: number, fn: () => void, options?: { readonly isUnref: boolean }): Timer {
    const cancel = (): void => {
      timer.cancel();
      this.pending.delete(fire);
    };
    const fire = (): void => {
      cancel();
      fn();
    };
    const timer = systemClock.after(delayMs, fire, options);
    this.pending.set(fire, delayMs);
    return { cancel };
  }

  /** Waits for a timer whose delay is between `minMs` and `maxMs`, and fires it. */
  async fire(minMs: number, maxMs = minMs): Promise<void> {
    const find = () => [...this.pending].find(([, delayMs]) => delayMs >= minMs && delayMs <= maxMs)?.[0];
    await until(() => find() !== undefined, `a timer of ${minMs} to ${maxMs} ms is set`);
    find()?.();
  }
}
