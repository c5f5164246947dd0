/** Detects dead connections while calls are in flight. */

import { setImmediate as nextIteration } from "node:timers/promises";

/** Interval between checks for received bytes while a call is in flight, in milliseconds. */
const checkIntervalMs = 500;
/** Number of consecutive checks without received bytes after which the server is probed. */
const idleChecksMax = 3;
/** Maximum time to wait for the response to a probe, in milliseconds. */
export const probeTimeoutMs = 2_000;

/** The connection that is monitored. */
export interface ProbeTarget {
  /** True if a call is in flight. */
  readonly isBusy: boolean;
  /** Number of bytes received from the server so far. */
  readonly bytesRead: number;
  /** Sends a small request. Resolves when the server responds, or after `probeTimeoutMs`. */
  probe(): Promise<void>;
}

/**
 * Distinguishes a server that has nothing to send from one that is paused, partitioned, or behind a firewall
 * that has dropped the connection. Detection takes less than the default call timeout of 5 s. HTTP/2 pings
 * would be too slow, because etcd closes connections that ping more often than every 5 s.
 */
export class LivenessProbe {
  readonly #target: ProbeTarget;
  readonly #onUnresponsive: () => void;
  #isOn = false;
  #bytesSeen = 0;
  /**
   * Consecutive checks without received bytes. The count spans calls, because each call may time out before
   * the server is considered dead.
   */
  #idleChecks = 0;

  constructor(target: ProbeTarget, onUnresponsive: () => void) {
    this.#target = target;
    this.#onUnresponsive = onUnresponsive;
  }

  /** Starts monitoring, which continues as long as calls are in flight. */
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

  /** Returns true if no bytes have arrived since the previous check. */
  #isIdle(): boolean {
    const { bytesRead } = this.#target;
    this.#idleChecks = bytesRead === this.#bytesSeen ? this.#idleChecks + 1 : 0;
    this.#bytesSeen = bytesRead;
    return this.#idleChecks > 0;
  }
}
