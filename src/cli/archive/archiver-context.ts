/** What the tasks of an archiver share: its options, a way to wait for each other, and the policy for errors. */

import type { FollowRequest, FollowResponse } from "../../codec/index.ts";
import type { Clock } from "../../lib/clock.ts";
import { errorCode } from "../../lib/errors.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics/metrics.ts";
import type { Activity, ArchiverCounters } from "./archiver-metrics.ts";
import { type Encryption, type ObjectStore, ObjectStoreError } from "./store/index.ts";

const RETRY_DELAY_MS_MIN = 100;
const RETRY_DELAY_MS_MAX = 2_000;
/** Minimum interval between two log lines about errors of the same activity. */
const ERROR_LINE_INTERVAL_MS = 60_000;
/** The codes of a cluster's errors that a retry cannot fix. */
const PERMANENT_CODES: readonly unknown[] = [
  "PERMISSION_DENIED",
  "UNAUTHENTICATED",
  "UNIMPLEMENTED",
  "INVALID_ARGUMENT",
];

export interface ArchiverOptions {
  /** Opens Archive.Follow on any member that accepts the request, like `MaintenanceClient.follow`. */
  readonly follow: (
    request: FollowRequest,
    options: { readonly timeoutMs: number; readonly signal: AbortSignal },
  ) => AsyncIterable<FollowResponse>;
  /** Reports to a member that the archive is up to date, like `MaintenanceClient.reportArchived`. */
  readonly reportArchived: (options: { readonly signal: AbortSignal }) => Promise<void>;
  readonly store: ObjectStore;
  /** Identifies the store independently of the working directory. */
  readonly destination: string;
  readonly encryption: Encryption;
  /** An absolute path, because each manifest names it. */
  readonly spoolPath: string;
  readonly spoolBytesMax: number;
  /** The interval between two segments. */
  readonly intervalMs: number;
  readonly baseEveryMs: number;
  readonly keepMs: number;
  /** The size of a base's parts, and the size at which a segment is written early. Default: 16 MiB. */
  readonly objectBytes?: number;
  /** The size of a log that makes a new base due, unless the base is larger. Default: 512 MiB. */
  readonly replayBytesMin?: number;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics: Metrics;
}

export class ArchiverContext {
  readonly options: ArchiverOptions;
  readonly objectBytes: number;
  readonly counters: ArchiverCounters;
  /** Whether a member has accepted a stream, and whether the store has accepted an object. */
  readonly hasWorked = { cluster: false, store: false };
  readonly #failure = Promise.withResolvers<unknown>();
  readonly #waiters = new Set<() => void>();
  /** The time of the last log line of each activity that is failing. */
  readonly #loggedMs = new Map<Activity, number>();

  constructor(options: ArchiverOptions, counters: ArchiverCounters) {
    this.options = options;
    this.objectBytes = options.objectBytes ?? 16 * 1024 * 1024;
    this.counters = counters;
  }

  /** Resolves with the error that ends the archiver. */
  get failure(): Promise<unknown> {
    return this.#failure.promise;
  }

  /** Runs a task in the background. An error ends the archiver, unless `signal` has cancelled the task. */
  spawn(task: Promise<void>, signal: AbortSignal): Promise<void> {
    return task.catch((error) => (signal.aborted ? undefined : this.#failure.resolve(error)));
  }

  /** Makes the pending calls of `until` check their conditions. */
  notify(): void {
    for (const check of this.#waiters) check();
  }

  /** Waits until `isMet` returns true, or for at most `timeoutMs`. Rejects if `signal` is aborted. */
  async until(isMet: () => boolean, signal: AbortSignal, timeoutMs?: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const check = (): void => (signal.aborted || isMet() ? resolve() : undefined);
    const timer = timeoutMs === undefined ? undefined : this.options.clock.after(timeoutMs, resolve);
    this.#waiters.add(check);
    signal.addEventListener("abort", check);
    check();
    await promise;
    timer?.cancel();
    this.#waiters.delete(check);
    signal.removeEventListener("abort", check);
    signal.throwIfAborted();
  }

  /** Waits before the next attempt, for longer after each failure. */
  backOff(failures: number, signal: AbortSignal, delayMsMax = RETRY_DELAY_MS_MAX): Promise<void> {
    return this.until(() => false, signal, Math.min(RETRY_DELAY_MS_MIN * 2 ** failures, delayMsMax));
  }

  /** Repeats `work` until it succeeds. Rejects only if `signal` is aborted. */
  async retry(activity: Activity, signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    for (let failures = 0; !(await this.attempt(activity, signal, work)); failures++)
      await this.backOff(failures, signal);
  }

  /** Runs `work` once, and returns whether it succeeded. Rejects only if `signal` is aborted. */
  async attempt(activity: Activity, signal: AbortSignal, work: () => Promise<void>): Promise<boolean> {
    signal.throwIfAborted();
    try {
      await work();
    } catch (error) {
      signal.throwIfAborted();
      this.onError(activity, error);
      return false;
    }
    this.onSuccess(activity);
    return true;
  }

  async put(key: string, bytes: Uint8Array, signal: AbortSignal): Promise<void> {
    // One name never has two contents.
    await this.options.store.put(key, bytes, signal, true);
    this.hasWorked.store = true;
    this.counters.uploadedBytes.value += bytes.length;
  }

  onSuccess(activity: Activity): void {
    if (this.#loggedMs.delete(activity)) this.options.log.info("recovered from an error", { activity });
  }

  /** Counts and logs an error. An error in the configuration ends an archiver that has not worked yet. */
  onError(activity: Activity, error: unknown): void {
    const { clock, log } = this.options;
    this.counters.errors.get(activity)!.value++;
    if (activity !== "retention" && this.#isFatal(error)) {
      this.#failure.resolve(error);
    } else if (clock.nowMs() - (this.#loggedMs.get(activity) ?? -Infinity) >= ERROR_LINE_INTERVAL_MS) {
      this.#loggedMs.set(activity, clock.nowMs());
      const { message, hint } = error as Error & { readonly hint?: string };
      log.warn("an attempt failed and will be repeated", { activity, error: message, hint });
    }
  }

  #isFatal(error: unknown): boolean {
    if (errorCode(error) === "ARCHIVE_IN_USE") return true;
    if (error instanceof ObjectStoreError) return !this.hasWorked.store && error.reason !== "unavailable";
    return !this.hasWorked.cluster && PERMANENT_CODES.includes(errorCode(error));
  }
}
