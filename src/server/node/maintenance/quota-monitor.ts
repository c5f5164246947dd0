import { alarmAction, alarmType } from "../../../codec/index.ts";
import type { Clock, Timer } from "../../../lib/clock.ts";
import type { Log, LogFields } from "../../../lib/logger.ts";
import { memberItself } from "../../auth/index.ts";
import type { ServerNode } from "../types.ts";

const CHECK_MS = 1_000;
/**
 * An alarm that goes at once is seen by nobody, and who disarms it himself finds none: it stands for so many looks with room
 * before it goes.
 */
const CHECKS_BEFORE_CLEAR = 5;
/** An alarm may be on its way for as long as an election takes, and more: so many looks go by before it is no longer expected. */
const CHECKS_AWAITING_ALARM = 60;
/** Shares of the quota: from where on the operator is warned, and below which the alarm goes by itself. */
const WARNED_SHARE = 0.8;
const CLEARED_SHARE = 0.9;

type MonitoredNode = Pick<
  ServerNode,
  | "memberId"
  | "leaderId"
  | "quotaBytes"
  | "usedBytes"
  | "quotaUsedRatio"
  | "quotaRejections"
  | "alarms"
  | "propose"
> & { onQuotaRejected: () => void; onGrown: () => void; isRemoved(id: bigint): boolean };

/** What is remembered over a restart: whether the quota counted as full. */
export interface QuotaMemory {
  readonly wasSet: boolean;
  set(isFull: boolean): void;
}

/**
 * Looks after the storage quota of this member: warns once when most of it is used, and takes back the NOSPACE alarm
 * that it raised once there is room again, be it that the member was started anew with a larger quota. The leader does so for members
 * that were removed. An alarm that was raised by hand, with room left, stays: somebody wants it.
 */
export class QuotaMonitor {
  readonly #node: MonitoredNode;
  readonly #clock: Clock;
  readonly #log: Log;
  /** Flag --quota-auto-clear. */
  readonly #isClearing: boolean;
  readonly #memory: QuotaMemory;
  #timer: Timer | undefined;
  #wasFull: boolean;
  /** Of the node's. What was full between two looks may be empty again at the second. */
  #rejectionsSeen = 0;
  /** One after the other, at an alarm that could go. */
  #checksBelowThreshold = 0;
  /** The same, while an alarm is expected. */
  #checksAwaitingAlarm = 0;
  #isWarned = false;
  #isProposing = false;
  #isRaising = false;

  constructor(
    node: MonitoredNode,
    options: {
      readonly clock: Clock;
      readonly log: Log;
      readonly isClearing: boolean;
      readonly memory: QuotaMemory;
    },
  ) {
    this.#node = node;
    this.#clock = options.clock;
    this.#log = options.log;
    this.#isClearing = options.isClearing;
    this.#memory = options.memory;
    this.#wasFull = options.memory.wasSet;
  }

  start(): void {
    // Not with the next look: the process may be killed before, and the alarm is raised now.
    this.#node.onQuotaRejected = () => this.#persistFull(true);
    this.#node.onGrown = () => {
      if (this.#node.quotaUsedRatio >= 1) void this.#raise();
    };
    this.#timer = this.#clock.every(CHECK_MS, () => this.#check());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #check(): void {
    const { quotaBytes, usedBytes: sizeBytes, quotaUsedRatio: share, memberId } = this.#node;
    if (share >= WARNED_SHARE && !this.#isWarned) {
      const usedPercent = percentOf(share);
      this.#log.warn("most of the storage quota is used: compact, or raise it", {
        sizeBytes,
        quotaBytes,
        usedPercent,
      });
    }
    this.#isWarned = share >= WARNED_SHARE;
    const { quotaRejections } = this.#node;
    const isRejecting = quotaRejections > this.#rejectionsSeen;
    if (share >= CLEARED_SHARE || isRejecting) this.#persistFull(true);
    this.#rejectionsSeen = quotaRejections;
    if (this.#isClearing) this.#clearOfRemoved();
    const isRaised = this.#fullMembers().includes(memberId);
    const mayClear = share < CLEARED_SHARE && this.#wasFull && this.#isClearing;
    this.#checksBelowThreshold = mayClear && isRaised ? this.#checksBelowThreshold + 1 : 0;
    this.#checksAwaitingAlarm = mayClear && !isRaised && !isRejecting ? this.#checksAwaitingAlarm + 1 : 0;
    if (this.#checksBelowThreshold >= CHECKS_BEFORE_CLEAR)
      void this.#clear(memberId, { usedPercent: percentOf(share) });
    else if (this.#checksAwaitingAlarm >= CHECKS_AWAITING_ALARM) this.#persistFull(false);
  }

  /**
   * Raises the alarm if writes that other members admitted have filled this member's quota, which may be smaller than
   * theirs. The writes are still applied: only the alarm, which goes through the log, changes what a command does.
   */
  async #raise(): Promise<void> {
    const { memberId, quotaBytes, usedBytes } = this.#node;
    if (this.#isRaising || this.#fullMembers().length > 0) return;
    this.#isRaising = true;
    this.#persistFull(true);
    const request = { action: alarmAction.activate, memberId, alarm: alarmType.noSpace };
    try {
      await this.#node.propose({ kind: "alarm", request }, memberItself);
      this.#log.warn("the storage quota is used up: raised the NOSPACE alarm", { quotaBytes, usedBytes });
    } catch (error) {
      this.#log.warn("could not raise the NOSPACE alarm; the next write tries again", { error });
    } finally {
      this.#isRaising = false;
    }
  }

  /** Those with the alarm. */
  #fullMembers(): bigint[] {
    return this.#node
      .alarms()
      .filter(({ alarm }) => alarm === alarmType.noSpace)
      .map(({ memberId }) => memberId);
  }

  /** Nobody else would take back the alarm of a member that is gone. */
  #clearOfRemoved(): void {
    const { memberId, leaderId } = this.#node;
    if (leaderId !== memberId) return;
    const removed = this.#fullMembers().find((id) => this.#node.isRemoved(id));
    if (removed !== undefined) void this.#clear(removed, { removedMember: removed.toString(16) });
  }

  #persistFull(isFull: boolean): void {
    if (this.#wasFull === isFull) return;
    this.#wasFull = isFull;
    this.#memory.set(isFull);
  }

  /** Tries again with the next look when it fails. */
  async #clear(memberId: bigint, logFields: LogFields): Promise<void> {
    if (this.#isProposing) return;
    this.#isProposing = true;
    const request = { action: alarmAction.deactivate, memberId, alarm: alarmType.noSpace };
    try {
      await this.#node.propose({ kind: "alarm", request }, memberItself);
      // One that came meanwhile has raised it again.
      const isOwn = memberId === this.#node.memberId;
      if (isOwn && this.#node.quotaRejections === this.#rejectionsSeen) this.#persistFull(false);
      this.#log.info("there is room in the storage quota again: took back the NOSPACE alarm", logFields);
    } catch (error) {
      this.#log.warn("could not take back the NOSPACE alarm, it will be tried again", { error });
    } finally {
      this.#isProposing = false;
    }
  }
}

function percentOf(share: number): number {
  return Math.round(100 * share);
}
