/**
 * Slows down the writes that add data while the store is nearly full and a requested compaction has yet to free its
 * space. A compaction can be late by minutes, because it waits for snapshots and backups that read the old versions.
 */

import { alarmType } from "../../../codec/index.ts";
import { RequestError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { Series } from "../../../lib/metrics/metrics.ts";
import type { MemberNode } from "../node.ts";
import type { ClientCall } from "../types.ts";
import { isHistoryNearQuota } from "./auto-compactor.ts";

/** Used share of the storage quota from which the work that delays a compaction runs without pauses. */
const URGENT_SHARE = 0.8;
/** Used share of the storage quota from which writes are throttled. */
const THROTTLED_SHARE = 0.9;
/** Share of the free space that is held back when throttling begins. */
const RESERVED_SHARE = 3 / 4;
/** Time after which half of the reserved space has been released to writers. A third remains after twice that time. */
const RESERVE_HALVING_MS = 5_000;
/** Longest delay of a write that fits in the quota. */
const DELAY_MS_MAX = 2_000;
/** Share of a call's timeout after which its write is rejected, so that the client learns that it was not applied. */
const TIMEOUT_SHARE = 0.9;
const POLL_MS = 10;
/**
 * Multiple of its memory budget (with RocksDB, of its quota) up to which a member applies other members' writes without
 * raising NOSPACE while its own compaction is late.
 */
const OVERSHOOT_FACTOR = 1.25;
/** The multiple from which the change log must not delay the compaction any longer. */
const LAST_CHANCE_FACTOR = 1.125;

/** A period near the quota in which no compaction has finished. */
interface Backlog {
  readonly finishedRevision: number;
  readonly sinceMs: number;
  /** The space that was held back at `sinceMs`. */
  readonly reservedBytes: number;
  hasWarned: boolean;
}

interface WaitingWrite {
  readonly costBytes: number;
  readonly call: ClientCall;
  /** The time from which the write may use the reserved space. */
  readonly dueMs: number;
  /** The time from which the change log must not delay the write, so that the compaction can still free space for it. */
  readonly lastChanceMs: number;
  readonly deadlineMs: number;
  readonly result: PromiseWithResolvers<void>;
}

/**
 * Queues writes before they are proposed, so a write that fails here was never applied.
 *
 * The duration of the compaction is unknown, so the free space is released to the writers at a falling rate. They slow
 * down gradually, instead of filling the quota at full speed and then waiting longer than their deadlines.
 */
export class WriteThrottle {
  readonly #node: MemberNode;
  readonly #throttledTotal: Series;
  #backlog: Backlog | undefined;
  #waiting: WaitingWrite[] = [];
  #waitingBytes = 0;

  constructor(node: MemberNode) {
    this.#node = node;
    this.#throttledTotal = node.metrics.counter(
      "metastore_writes_throttled_total",
      "Number of writes that had to wait near the storage quota for a compaction to free space.",
    );
  }

  /**
   * Whether a requested compaction has not finished, although the store is close to its quota or grows quickly. Work that delays
   * the compaction must then run without pauses.
   */
  get isCompactionUrgent(): boolean {
    return this.#node.state.store.isCompactionOutrun || this.isSpaceAwaited;
  }

  /** Whether writes will soon have to wait for a compaction. */
  get isSpaceAwaited(): boolean {
    const { state, quotaBytes } = this.#node;
    return state.store.isCompactionPending && state.sizeBytes >= URGENT_SHARE * quotaBytes;
  }

  /** Whether a store that exceeds its quota can wait for its compaction, instead of raising NOSPACE. */
  get isOvershootTolerated(): boolean {
    if (this.#node.usedBytes >= OVERSHOOT_FACTOR * this.#capacityBytes) return false;
    return this.#reservedBytes(0) !== undefined;
  }

  /** Call this after applying entries that made the store larger, because other members' writes do not wait here. */
  onGrown(): void {
    if (!this.isCompactionUrgent) return;
    const { changeLog, usedBytes, quotaBytes } = this.#node;
    changeLog.yieldToStore(usedBytes >= Math.max(quotaBytes, LAST_CHANCE_FACTOR * this.#capacityBytes));
  }

  /** Returns whether a write that adds `costBytes` bytes must call `wait` before the quota is checked. */
  mustWait(costBytes: number): boolean {
    if (this.#waiting.length > 0) return true;
    const reservedBytes = this.#reservedBytes(costBytes);
    return reservedBytes !== undefined && costBytes >= this.#freeBytes - reservedBytes;
  }

  /**
   * Resolves when the write may proceed, or when no compaction can make it fit. The caller must then check the quota.
   *
   * @throws RequestError `tooManyRequests` if too many writes are waiting, or if the call has run out of time or was
   *   cancelled. Throws `stopped` if the member stops.
   */
  async wait(costBytes: number, call: ClientCall, timeoutMs = Number.POSITIVE_INFINITY): Promise<void> {
    const { clock, proposals } = this.#node;
    // The waiting writes count as pending proposals, because that is what they will become.
    proposals.assertCapacity(costBytes, this.#waiting.length, this.#waitingBytes);
    const waitMsMax = Math.min(limits.throttledWriteMsMax, TIMEOUT_SHARE * timeoutMs);
    const nowMs = clock.nowMs();
    const lastChanceMs = nowMs + waitMsMax / 2;
    const dueMs = Math.min(nowMs + DELAY_MS_MAX, lastChanceMs);
    const result = Promise.withResolvers<void>();
    if (this.#waiting.length === 0) clock.after(POLL_MS, this.#poll);
    this.#waiting.push({ costBytes, call, dueMs, lastChanceMs, deadlineMs: nowMs + waitMsMax, result });
    this.#waitingBytes += costBytes;
    this.#throttledTotal.value++;
    await result.promise;
  }

  /** Ends the waits that can end. Writes proceed in their order of arrival, unless they are overdue. */
  readonly #poll = (): void => {
    const { clock, isEnded, chargedBytes, quotaBytes } = this.#node;
    const nowMs = clock.nowMs();
    const attainableBytes = this.#attainableBytes;
    let largestBytes = 0;
    for (const { costBytes } of this.#waiting)
      if (costBytes < attainableBytes) largestBytes = Math.max(largestBytes, costBytes);
    const reservedBytes = this.#reservedBytes(largestBytes);
    const fittingBytesMax = reservedBytes === undefined ? quotaBytes - chargedBytes : attainableBytes;
    let freeBytes = this.#freeBytes;
    const remaining: WaitingWrite[] = [];
    for (const write of this.#waiting) {
      const { costBytes, result } = write;
      const mayProceed =
        nowMs >= write.dueMs
          ? costBytes < freeBytes
          : remaining.length === 0 && costBytes < freeBytes - (reservedBytes ?? 0);
      if (isEnded) result.reject(new RequestError("stopped"));
      else if (write.call.isAbandoned) result.reject(new RequestError("tooManyRequests"));
      else if (costBytes >= fittingBytesMax) result.resolve();
      else if (mayProceed) {
        freeBytes -= costBytes;
        result.resolve();
      } else if (nowMs >= write.deadlineMs) this.#expire(write);
      else {
        remaining.push(write);
        continue;
      }
      this.#waitingBytes -= costBytes;
    }
    this.#waiting = remaining;
    if (remaining.length === 0) return;
    this.#node.autoCompactor?.compactNearQuota({ isWriteWaiting: true });
    this.#node.changeLog.yieldToStore(remaining.some(({ lastChanceMs }) => nowMs >= lastChanceMs));
    clock.after(POLL_MS, this.#poll);
  };

  #expire({ result }: WaitingWrite): void {
    result.reject(new RequestError("tooManyRequests"));
    if (this.#backlog === undefined || this.#backlog.hasWarned) return;
    this.#backlog.hasWarned = true;
    const { log, usedBytes, quotaBytes } = this.#node;
    log.warn(
      "rejecting writes until a compaction has freed space; a snapshot or a backup may be delaying it. If this recurs, raise the quota",
      { usedBytes, quotaBytes },
    );
  }

  get #capacityBytes(): number {
    const { durable, quotaBytes, settings } = this.#node;
    return durable === undefined ? settings.memory.storeBytes : quotaBytes;
  }

  /** The part of the quota that neither the store nor this member's pending proposals use. */
  get #freeBytes(): number {
    const { quotaBytes, chargedBytes, proposals } = this.#node;
    return quotaBytes - chargedBytes - proposals.sizeBytes;
  }

  /** The free space that a compaction of the whole history would leave. */
  get #attainableBytes(): number {
    const { quotaBytes, usedBytes, kv } = this.#node;
    const { sizeBytes, sizeInUseBytes } = kv.stats();
    return quotaBytes - usedBytes + (sizeBytes - sizeInUseBytes);
  }

  /**
   * Returns how much of the free space writes may not use yet. Returns undefined if a write of `costBytes` bytes has no
   * reason to wait for a compaction.
   */
  #reservedBytes(costBytes: number): number | undefined {
    const { state, quotaBytes, clock } = this.#node;
    if (!state.store.isCompactionPending && !isHistoryNearQuota(this.#node)) return undefined;
    const freeBytes = this.#freeBytes;
    if (freeBytes - costBytes >= (1 - THROTTLED_SHARE) * quotaBytes) {
      this.#backlog = undefined;
      return undefined;
    }
    const isFutile =
      costBytes >= this.#attainableBytes ||
      this.#node.leaseUsedRatio >= 1 ||
      state.alarms.isActive(alarmType.noSpace);
    if (isFutile) return undefined;
    const nowMs = clock.nowMs();
    const finishedRevision = state.store.finishedCompactRevision;
    if (this.#backlog?.finishedRevision !== finishedRevision) {
      const reservedBytes = RESERVED_SHARE * Math.max(0, freeBytes);
      this.#backlog = { finishedRevision, sinceMs: nowMs, reservedBytes, hasWarned: false };
    }
    const lateMs = nowMs - this.#backlog.sinceMs;
    if (lateMs >= limits.compactionBacklogMsMax) return undefined;
    return (this.#backlog.reservedBytes * RESERVE_HALVING_MS) / (RESERVE_HALVING_MS + lateMs);
  }
}
