/**
 * The one measure of whether a member's disk keeps up. It covers the two steps that every write needs: appending
 * to the write-ahead log (WAL) and applying committed entries. Leadership, lease expiry, the health checks, the
 * metric and the log all depend on it (see "Stalled disks" in ../DESIGN.md).
 */

import { basename } from "node:path";
import type { MemberNode } from "../node.ts";
import type { DiskStall } from "../types.ts";

/** Number of election timeouts without progress after which a member reports that its disk has stalled. */
const REPORT_TIMEOUTS = 3;
/** Minimum time without progress before that report. A healthy disk can exceed a very short election timeout. */
const REPORT_MS_MIN = 3_000;
/**
 * An operation that neither the WAL nor the apply loop waits for, such as the sync of a snapshot file, may take
 * this many times longer before it counts as a stall.
 */
const BACKGROUND_FACTOR = 10;
const LOG_INTERVAL_MS = 30_000;

/** Measures for how long a member has been waiting for its disk. All times are multiples of a Raft tick. */
export class DiskProgress {
  readonly #node: MemberNode;
  readonly #reportMs: number;
  #appliedIndex = 0;
  /** Time for which the member has been applying entries or a snapshot without reaching a new index. */
  #withoutApplyMs = 0;
  /** The part of that time in which one disk operation was in flight. A large command is not a stall. */
  #applyWaitMs = 0;
  /** The highest recent value of `#applyWaitMs`. It falls by one tick per tick, and to 0 when nothing is applied. */
  #applyWaitMsPeak = 0;
  #stall: DiskStall | undefined;
  #nextLogMs = 0;

  constructor(node: MemberNode) {
    this.#node = node;
    this.#reportMs = Math.max(REPORT_MS_MIN, REPORT_TIMEOUTS * node.settings.electionTimeoutMs);
    node.metrics.gaugeFrom(
      "metastore_disk_stall_seconds",
      "Time for which this member's disk has made no progress, or 0 unless the member reports a stall.",
      () => (this.stall?.durationMs ?? 0) / 1_000,
    );
  }

  /** The stall that this member reports in its health checks, status and metrics, if there is one. */
  get stall(): DiskStall | undefined {
    return this.#stall;
  }

  /** Whether the WAL or the apply loop has made no progress for an election timeout. */
  get isBlocked(): boolean {
    return this.#blockedMs >= this.#node.settings.electionTimeoutMs;
  }

  /** Time for which the oldest unfinished work has waited for the disk. It also grows on a disk that is only slow. */
  get waitMs(): number {
    const { raftLoop, diskActivity } = this.#node;
    // A write normally waits for two operations at most, the previous write and its own. A change of WAL segment
    // adds several, which does not make the disk any slower.
    const writeWaitMs = this.#toMs(Math.min(raftLoop.writeWaits.oldestTicks, 2 * diskActivity.oldestTicks));
    return Math.max(writeWaitMs, this.#applyWaitMs, this.#stall?.durationMs ?? 0);
  }

  /** Time that a WAL write currently takes, which is also the time that this member needs to cast a vote. */
  get writeLatencyMs(): number {
    const { oldestTicks, lastTicks } = this.#node.raftLoop.writeWaits;
    return this.#toMs(Math.max(oldestTicks, lastTicks));
  }

  /** The longest time for which any work currently has to wait for the disk. */
  get latencyMs(): number {
    return Math.max(this.waitMs, this.writeLatencyMs, this.#applyWaitMsPeak);
  }

  /** Updates the measure. Call this once per Raft tick. */
  tick(): void {
    const { raftLoop, diskActivity, settings } = this.#node;
    diskActivity.tick();
    const { appliedIndex } = this.#node.state;
    const isWaiting = raftLoop.isApplying && appliedIndex === this.#appliedIndex;
    this.#appliedIndex = appliedIndex;
    this.#withoutApplyMs = isWaiting ? this.#withoutApplyMs + settings.heartbeatIntervalMs : 0;
    const operationMs = this.#toMs(diskActivity.oldestTicks);
    this.#applyWaitMs = Math.min(this.#withoutApplyMs, operationMs);
    this.#applyWaitMsPeak = raftLoop.isApplying
      ? Math.max(this.#applyWaitMs, this.#applyWaitMsPeak - settings.heartbeatIntervalMs)
      : 0;
    if (this.#blockedMs >= this.#reportMs) this.#reportStall(this.#blockedMs);
    else if (operationMs >= BACKGROUND_FACTOR * this.#reportMs) this.#reportStall(operationMs);
    else this.#endStall();
  }

  /** Time for which the WAL or the apply loop has waited while the same disk operation was in flight. */
  get #blockedMs(): number {
    const { raftLoop, diskActivity } = this.#node;
    const writeBlockedMs = this.#toMs(Math.min(raftLoop.writeWaits.oldestTicks, diskActivity.oldestTicks));
    return Math.max(writeBlockedMs, this.#applyWaitMs);
  }

  #reportStall(durationMs: number): void {
    const { diskActivity, log } = this.#node;
    const { operation, path } = diskActivity.oldest!;
    this.#stall = { durationMs, operation: `${operation} of ${basename(path)}` };
    if (durationMs < this.#nextLogMs) return;
    this.#nextLogMs = durationMs + LOG_INTERVAL_MS;
    log.error("the disk has stalled: a file operation does not complete; check the disk of this member", {
      operation,
      path,
      durationMs,
    });
  }

  #endStall(): void {
    if (this.#stall === undefined) return;
    this.#node.log.info("the disk responds again", { durationMs: this.#stall.durationMs });
    this.#stall = undefined;
    this.#nextLogMs = 0;
  }

  #toMs(ticks: number): number {
    return ticks * this.#node.settings.heartbeatIntervalMs;
  }
}
