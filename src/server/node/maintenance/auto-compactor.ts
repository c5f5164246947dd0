/**
 * The background task behind --auto-compaction-retention. It discards old revisions so that the key history
 * does not grow without limit.
 */

import type { Timer } from "../../../lib/clock.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import { memberItself } from "../../auth/index.ts";
import { FIRST_REVISION } from "../../mvcc/index.ts";
import type { MemberNode } from "../node.ts";

const HOUR_MS = 3_600_000;
/**
 * Number of automatic compactions per retention period, or per hour if the period is longer. More would trim
 * the history more precisely, but each compaction scans all retained history.
 */
const COMPACTIONS_PER_RETENTION = 5;
/** Interval between automatic compactions in revision mode (the same as etcd's). */
const REVISION_COMPACT_MS = 300_000;
/** Used fraction of the storage quota from which automatic compaction in revision mode does not wait for its timer. */
const EARLY_QUOTA_RATIO = 0.5;
/**
 * Number of revisions beyond the retention that such an early compaction must remove. The threshold is this value or
 * a fifth of the retention, whichever is larger.
 */
const REVISIONS_BEYOND_MIN = 10_000;
const POLL_MS = 1_000;
/** Share of the space that the current keys leave in the quota, from which old versions are compacted if no retention is set. */
const HISTORY_SHARE_MAX = 0.6;
/** Share of the quota that such a compaction must be able to free. Otherwise a nearly full store would compact after each write. */
const FREED_SHARE_MIN = 0.01;
/**
 * Share of the quota that stays free for a burst of writes while such a compaction is postponed. It is smallest if the compaction
 * may lose the newest history.
 */
const HEADROOM_SHARE = { usual: 0.2, beforeLoss: 0.1 };
/** Age from which a revision is unlikely to be needed by a watcher that reconnects. */
const SETTLED_MS = 60_000;

/** Returns whether no retention is set and old versions have exceeded their share of the quota. */
export function isHistoryNearQuota({ settings, kv, usedBytes, quotaBytes }: MemberNode): boolean {
  if (settings.autoCompaction.kind !== "quota" || kv.compactRevision === kv.currentRevision) return false;
  const { sizeBytes, sizeInUseBytes } = kv.stats();
  const historyBytes = sizeBytes - sizeInUseBytes;
  const spaceBytes = quotaBytes - (usedBytes - historyBytes);
  return historyBytes >= Math.max(HISTORY_SHARE_MAX * spaceBytes, FREED_SHARE_MIN * quotaBytes);
}

/**
 * Compacts the key history automatically. Only the leader proposes compactions.
 *
 * - In periodic mode it compacts to the revision that was current one retention period ago. It does so five
 *   times per period, or per hour if the period is longer. etcd compacts only once per period or hour, and so
 *   keeps more surplus history.
 * - In revision mode it keeps the newest `retentionRevisions`. Like etcd, it compacts every five minutes. It
 *   compacts earlier only if half of the storage quota is used, because a busy store can fill the rest in
 *   that time.
 * - Without a retention, it compacts the older half of the revisions when old versions near the storage quota. It
 *   waits as long as it can if those revisions are recent, or if the change log cannot keep them.
 */
export class AutoCompactor {
  readonly #node: MemberNode;
  readonly #log: Logger;
  #timer: Timer | undefined;
  /**
   * The store's revision, recorded at regular intervals, oldest first. Periodic compaction uses it to find
   * the revision of one retention period ago.
   */
  #samples: number[] = [];
  #lastCompactMs: number;
  #lastRevision = 0;
  #isCompactingNearQuota = false;

  constructor(node: MemberNode, log: Logger) {
    this.#node = node;
    this.#log = log;
    this.#lastCompactMs = node.clock.nowMs();
  }

  start(): void {
    const policy = this.#node.settings.autoCompaction;
    if (policy.kind === "off") return;
    if (policy.kind === "quota") {
      this.#node.autoCompactor = this;
      this.#timer = this.#node.clock.every(POLL_MS, () => this.compactNearQuota());
      return;
    }
    if (policy.kind === "revision") {
      this.#timer = this.#node.clock.every(POLL_MS, () => this.#compactIfDue(policy.retentionRevisions));
      return;
    }
    const everyMs = Math.min(policy.retentionMs, HOUR_MS) / COMPACTIONS_PER_RETENTION;
    const intervals = Math.ceil(policy.retentionMs / everyMs);
    this.#samples = [this.#node.kv.currentRevision];
    this.#timer = this.#node.clock.every(everyMs, () => this.#sample(intervals));
  }

  stop(): void {
    this.#timer?.cancel();
    this.#node.autoCompactor = undefined;
  }

  /** Starts a compaction if this member leads and `isHistoryNearQuota`. Call this whenever the store has grown or a write waits. */
  compactNearQuota({ isWriteWaiting = false } = {}): void {
    const node = this.#node;
    const { kv, usedBytes, quotaBytes } = node;
    if (this.#isCompactingNearQuota || node.leaderId !== node.memberId || !isHistoryNearQuota(node)) return;
    // The size says nothing until an earlier compaction has freed its space.
    if (kv.finishedCompactRevision < kv.compactRevision) return;
    const revision = Math.ceil((Math.max(kv.compactRevision, FIRST_REVISION) + kv.currentRevision) / 2);
    const { sizeBytes, sizeInUseBytes } = kv.stats();
    // Half of the revisions can have all of the bytes, as with one large deletion.
    const historyBytes = sizeBytes - sizeInUseBytes;
    const fitsInChangeLog = historyBytes <= node.changeLog.limits.logBytes;
    const headroomBytes = Math.max(
      HEADROOM_SHARE[fitsInChangeLog ? "usual" : "beforeLoss"] * quotaBytes,
      node.settings.requestSizeBytesMax,
    );
    const hasHeadroom = !isWriteWaiting && quotaBytes - usedBytes > headroomBytes;
    if (hasHeadroom && !this.#isHarmless(revision, historyBytes)) return;
    this.#log.info("compacting the older history, because it is filling the storage quota", {
      revision,
      usedBytes,
      quotaBytes,
      fitsInChangeLog,
    });
    this.#isCompactingNearQuota = true;
    const request = { revision, physical: false };
    node.proposer.propose({ kind: "compaction", request }, memberItself).then(
      async () => {
        await kv.compactionFinished();
        this.#isCompactingNearQuota = false;
        node.autoCompactor?.compactNearQuota();
      },
      (error: Error) => {
        this.#log.warn("failed to compact the older history; will retry", { revision, error: error.message });
        node.clock.after(POLL_MS, () => {
          this.#isCompactingNearQuota = false;
        });
      },
    );
  }

  /** Returns whether a compaction should cost neither a watch nor any history, including the change log's older files. */
  #isHarmless(revision: number, historyBytes: number): boolean {
    const { changeLog, commitTimes, clock } = this.#node;
    const isKept = changeLog.directory.sizeBytes + historyBytes <= changeLog.limits.logBytes;
    return isKept && clock.wallMs() - (commitTimes.timeOf(revision) ?? 0) >= SETTLED_MS;
  }

  /**
   * Runs one step of periodic compaction. Records the current revision, and compacts to the revision that was
   * recorded one retention period ago.
   *
   * @param intervals - The number of steps in one retention period.
   */
  #sample(intervals: number): void {
    this.#samples.push(this.#node.kv.currentRevision);
    if (this.#samples.length <= intervals) return;
    this.#samples = this.#samples.slice(-intervals - 1);
    this.#compact(this.#samples[0]!);
  }

  #compactIfDue(retentionRevisions: number): void {
    const { currentRevision, compactRevision } = this.#node.kv;
    const revision = currentRevision - retentionRevisions;
    const beyondMax = Math.max(retentionRevisions / COMPACTIONS_PER_RETENTION, REVISIONS_BEYOND_MIN);
    const nowMs = this.#node.clock.nowMs();
    const { quotaUsedRatio } = this.#node;
    if (nowMs - this.#lastCompactMs < REVISION_COMPACT_MS) {
      if (quotaUsedRatio < EARLY_QUOTA_RATIO || revision - compactRevision < beyondMax) return;
      if (this.#node.leaderId === this.#node.memberId)
        this.#log.info("compacting ahead of schedule, because the storage quota is filling up", {
          quotaUsedRatio,
        });
    }
    this.#lastCompactMs = nowMs;
    this.#compact(revision);
  }

  #compact(revision: number): void {
    if (this.#node.leaderId !== this.#node.memberId) return;
    if (revision <= 0 || revision === this.#lastRevision) return;
    const mode = this.#node.settings.autoCompaction.kind;
    this.#log.info(`starting auto ${mode} compaction`, { revision });
    const request = { revision, physical: false };
    this.#node.proposer.propose({ kind: "compaction", request }, memberItself).then(
      () => {
        this.#lastRevision = revision;
        this.#log.info(`completed auto ${mode} compaction`, { revision });
      },
      (error: Error) => {
        // A client or an earlier automatic compaction has already compacted to this revision or beyond.
        if (error instanceof RequestError && error.code === "compacted") this.#lastRevision = revision;
        else this.#log.warn(`failed auto ${mode} compaction`, { revision, error: error.message });
      },
    );
  }
}
