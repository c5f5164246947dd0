/**
 * The background task behind --auto-compaction-retention. It discards old revisions so that the key history
 * does not grow without limit.
 */

import type { Timer } from "../../../lib/clock.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import { memberItself } from "../../auth/index.ts";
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
const REVISION_POLL_MS = 1_000;

/**
 * Compacts the key history automatically. Only the leader proposes compactions.
 *
 * - In periodic mode it compacts to the revision that was current one retention period ago. It does so five
 *   times per period, or per hour if the period is longer. etcd compacts only once per period or hour, and so
 *   keeps more surplus history.
 * - In revision mode it keeps the newest `retentionRevisions`. Like etcd, it compacts every five minutes. It
 *   compacts earlier only if half of the storage quota is used, because a busy store can fill the rest in
 *   that time.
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

  constructor(node: MemberNode, log: Logger) {
    this.#node = node;
    this.#log = log;
    this.#lastCompactMs = node.clock.nowMs();
  }

  start(): void {
    const policy = this.#node.settings.autoCompaction;
    if (policy.kind === "off") return;
    if (policy.kind === "revision") {
      this.#timer = this.#node.clock.every(REVISION_POLL_MS, () =>
        this.#compactIfDue(policy.retentionRevisions),
      );
      return;
    }
    const everyMs = Math.min(policy.retentionMs, HOUR_MS) / COMPACTIONS_PER_RETENTION;
    const intervals = Math.ceil(policy.retentionMs / everyMs);
    this.#samples = [this.#node.kv.currentRevision];
    this.#timer = this.#node.clock.every(everyMs, () => this.#sample(intervals));
  }

  stop(): void {
    this.#timer?.cancel();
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
