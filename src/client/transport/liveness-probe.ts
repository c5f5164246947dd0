/** Detects dead connections while calls are in flight. */

import { setImmediate as nextIteration } from "node:timers/promises";

/** Interval between checks for received bytes while a call is in flight, in milliseconds. */
const checkIntervalMs = 500;
/**
 * The client sends a test request to the server after this many consecutive periodic checks have found no new
 * bytes on the connection.
 */
const idleChecksMax = 3;
/**
 * How long the client waits for the response to a test request that checks whether the server is alive, in
 * milliseconds.
 */
export const probeTimeoutMs = 2_000;

/** A connection that the client monitors to detect that the server has stopped responding. */
export interface ProbeTarget {
  /** True if a call is in flight. */
  readonly isBusy: boolean;
  /** Number of bytes received from the server so far. */
  readonly bytesRead: number;
  /**
   * Sends a small request to test whether the server is alive. Resolves when the server responds, or after a
   * timeout.
   */
  probe(): Promise<void>;
}

/**
 * Detects a dead connection by sending a test request when the server has been silent for a while. This finds
 * a paused or partitioned server within the default call timeout of 5 s. HTTP/2 pings would be too slow,
 * because by default etcd allows at most one ping every 5 s.
 */
export class LivenessProbe {
  readonly #target: ProbeTarget;
  readonly #onUnresponsive: () => void;
  #isOn = false;
  #bytesSeen = 0;
  /**
   * Number of consecutive periodic checks that found no new bytes from the server. The count carries over
   * from one RPC to the next, so that a dead server is detected even if every RPC has a short timeout.
   */
  #idleChecks = 0;

  constructor(target: ProbeTarget, onUnresponsive: () => void) {
    this.#target = target;
    this.#onUnresponsive = onUnresponsive;
  }

  /**
   * Starts checking periodically that the server is alive. The checks continue as long as calls are in
   * flight.
   */
  start(): void {
    if (this.#isOn) return;
    this.#isOn = true;
    this.#scheduleCheck();
  }

  #scheduleCheck(): void {
    setTimeout(() => void this.#check(), checkIntervalMs).unref();
  }

  async #check(): Promise<void> {
    if (this.#isIdle() && this.#idleChecks >= idleChecksMax && this.#target.isBusy) {
      await this.#target.probe();
      // After the event loop was blocked, timers run before I/O. Yield so that a response that has already
      // arrived is read first.
      await nextIteration();
      if (this.#isIdle()) this.#onUnresponsive();
    }
    this.#isOn = this.#target.isBusy;
    if (this.#isOn) this.#scheduleCheck();
  }

  /** Returns true if no bytes have arrived from the server since this method was last called. */
  #isIdle(): boolean {
    const { bytesRead } = this.#target;
    this.#idleChecks = bytesRead === this.#bytesSeen ? this.#idleChecks + 1 : 0;
    this.#bytesSeen = bytesRead;
    return this.#idleChecks > 0;
  }
}
