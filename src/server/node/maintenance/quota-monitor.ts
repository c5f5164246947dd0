/**
 * The background task that compares a member's data size with its storage quota. The NOSPACE alarm that it
 * manages makes the cluster reject writes that add data.
 */

import { alarmAction, alarmType } from "../../../codec/index.ts";
import { compactionWarning } from "../../../lib/api/key-history.ts";
import type { Timer } from "../../../lib/clock.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import { memberItself } from "../../auth/index.ts";
import type { MemberNode } from "../node.ts";

const CHECK_MS = 1_000;
/**
 * Number of consecutive quota checks that must find enough free space before the NOSPACE alarm is cleared
 * automatically. Without this delay, operators might never see the alarm.
 */
const CHECKS_BEFORE_CLEAR = 5;
/**
 * Maximum number of periodic quota checks during which a member that hit its storage quota waits for the
 * NOSPACE alarm to become active. The alarm goes through the Raft log, so an election can delay it.
 */
const CHECKS_AWAITING_ALARM = 60;
/** Used share of the storage quota at which a warning is logged. */
const WARNED_SHARE = 0.8;
/** Used share of the storage quota below which `--quota-auto-clear` may clear the NOSPACE alarm. */
const CLEARED_SHARE = 0.9;

/**
 * Remembers across restarts whether this member's storage quota was full or nearly full. A NOSPACE alarm is cleared
 * automatically only if it was.
 */
export interface QuotaMemory {
  readonly wasSet: boolean;
  set(isFull: boolean): void;
}

/**
 * Monitors how much of its storage quota this member uses. Logs a warning at 80%, and raises the NOSPACE
 * alarm when the quota is full.
 *
 * With `--quota-auto-clear`, it clears the alarm after usage drops below 90%. It does not clear an alarm that
 * was raised manually while there was enough space. The flag also makes the leader clear the NOSPACE alarms
 * of removed members.
 */
export class QuotaMonitor {
  readonly #node: MemberNode;
  readonly #log: Logger;
  readonly #memory: QuotaMemory;
  #timer: Timer | undefined;
  #wasFull: boolean;
  /**
   * Total number of requests that had been rejected for exceeding the storage quota when the quota was last checked.
   */
  #rejectionsSeen = 0;
  /**
   * Number of consecutive quota checks at which the NOSPACE alarm was active although there was enough free
   * space to clear it.
   */
  #checksBelowThreshold = 0;
  /**
   * Counts consecutive quota checks that found enough free space and no NOSPACE alarm. When the count reaches
   * `CHECKS_AWAITING_ALARM`, the member forgets that its quota was full. Used only with `--quota-auto-clear`.
   */
  #checksAwaitingAlarm = 0;
  #isWarned = false;
  #isProposing = false;
  #isRaising = false;

  constructor(node: MemberNode, log: Logger, memory: QuotaMemory) {
    this.#node = node;
    this.#log = log;
    this.#memory = memory;
    this.#wasFull = memory.wasSet;
  }

  start(): void {
    this.#node.quotaMonitor = this;
    this.#timer = this.#node.clock.every(CHECK_MS, () => this.#check());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Persists the flag immediately. The alarm is raised now, and the process may be killed before the next check. */
  onQuotaRejected(): void {
    this.#persistFull(true);
  }

  /** Call this after applying entries that made the store larger. */
  onGrown(): void {
    if (this.#node.quotaUsedRatio >= 1 && !this.#node.writeThrottle.isOvershootTolerated) void this.#raise();
  }

  #check(): void {
    const { quotaBytes, usedBytes: sizeBytes, quotaUsedRatio: share, memberId } = this.#node;
    if (share >= WARNED_SHARE && !this.#isWarned) {
      const usedPercent = percentOf(share);
      this.#log.warn(
        `most of the storage quota is used: raise the quota or compact the history. ${compactionWarning}`,
        {
          sizeBytes,
          quotaBytes,
          usedPercent,
        },
      );
    }
    this.#isWarned = share >= WARNED_SHARE;
    const { quotaRejections } = this.#node;
    const isRejecting = quotaRejections > this.#rejectionsSeen;
    if (share >= CLEARED_SHARE || isRejecting) this.#persistFull(true);
    this.#rejectionsSeen = quotaRejections;
    if (this.#node.settings.isQuotaAlarmClearing) this.#clearOfRemoved();
    const isRaised = this.#fullMembers().includes(memberId);
    const mayClear = share < CLEARED_SHARE && this.#wasFull && this.#node.settings.isQuotaAlarmClearing;
    this.#checksBelowThreshold = mayClear && isRaised ? this.#checksBelowThreshold + 1 : 0;
    this.#checksAwaitingAlarm = mayClear && !isRaised && !isRejecting ? this.#checksAwaitingAlarm + 1 : 0;
    if (this.#checksBelowThreshold >= CHECKS_BEFORE_CLEAR)
      void this.#clear(memberId, { usedPercent: percentOf(share) });
    else if (this.#checksAwaitingAlarm >= CHECKS_AWAITING_ALARM) this.#persistFull(false);
  }

  /**
   * Raises the NOSPACE alarm when replicated writes have filled this member's storage quota. That can happen
   * if other members have larger quotas. This member must still apply those writes, to stay consistent with
   * the others.
   */
  async #raise(): Promise<void> {
    const { memberId, quotaBytes, usedBytes } = this.#node;
    if (this.#isRaising || this.#fullMembers().length > 0) return;
    this.#isRaising = true;
    this.#persistFull(true);
    const request = { action: alarmAction.activate, memberId, alarm: alarmType.noSpace };
    try {
      await this.#node.proposer.propose({ kind: "alarm", request }, memberItself);
      this.#log.warn("the storage quota is used up: raised the NOSPACE alarm", { quotaBytes, usedBytes });
    } catch (error) {
      this.#log.warn("failed to raise the NOSPACE alarm; will retry on the next write", { error });
    } finally {
      this.#isRaising = false;
    }
  }

  /** Returns the ids of the members that have a NOSPACE alarm. */
  #fullMembers(): bigint[] {
    return this.#node.state.alarms
      .list()
      .filter(({ alarm }) => alarm === alarmType.noSpace)
      .map(({ memberId }) => memberId);
  }

  /** Clears the NOSPACE alarm of a removed member, which cannot do so itself. Runs only on the leader. */
  #clearOfRemoved(): void {
    const { memberId, leaderId } = this.#node;
    if (leaderId !== memberId) return;
    const removed = this.#fullMembers().find((id) => this.#node.state.membership.isRemoved(id));
    if (removed !== undefined) void this.#clear(removed, { removedMember: removed.toString(16) });
  }

  #persistFull(isFull: boolean): void {
    if (this.#wasFull === isFull) return;
    this.#wasFull = isFull;
    this.#memory.set(isFull);
  }

  /** Proposes to clear a member's NOSPACE alarm. If that fails, the next check tries again. */
  async #clear(memberId: bigint, logFields: LogFields): Promise<void> {
    if (this.#isProposing) return;
    this.#isProposing = true;
    const request = { action: alarmAction.deactivate, memberId, alarm: alarmType.noSpace };
    try {
      await this.#node.proposer.propose({ kind: "alarm", request }, memberItself);
      // A write that was rejected in the meantime may have raised the alarm again, so the flag must then stay
      // set.
      const isOwn = memberId === this.#node.memberId;
      if (isOwn && this.#node.quotaRejections === this.#rejectionsSeen) this.#persistFull(false);
      this.#log.info(
        "cleared the NOSPACE alarm of a member that is below its storage quota again or was removed",
        logFields,
      );
    } catch (error) {
      this.#log.warn("failed to clear the NOSPACE alarm; will retry", { error });
    } finally {
      this.#isProposing = false;
    }
  }
}

function percentOf(share: number): number {
  return Math.round(100 * share);
}
