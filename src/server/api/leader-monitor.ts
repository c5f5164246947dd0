/**
 * Implements etcd's "require leader" option for long-lived streams. A client that sets the option gets an
 * error when its member has lost the leader, and can then switch to another member.
 */

import type { Clock, Timer } from "../../lib/clock.ts";
import type { MemberNode } from "../node/index.ts";

/**
 * Number of consecutive checks without a leader after which streams that require a leader are cancelled (the
 * same as etcd's).
 */
const CHECKS_WITHOUT_LEADER_MAX = 3;

/**
 * Cancels Watch and LeaseKeepAlive streams when this member has had no leader for three checks in a row. The
 * checks are one election timeout apart. Only streams that the client opened with etcd's "require leader"
 * option are cancelled.
 */
export class LeaderMonitor {
  readonly #node: Pick<MemberNode, "leaderId">;
  readonly #clock: Clock;
  readonly #electionTimeoutMs: number;
  readonly #cancels = new Set<() => void>();
  #timer: Timer | undefined;
  #checksWithoutLeader = 0;

  constructor(node: Pick<MemberNode, "leaderId">, clock: Clock, electionTimeoutMs: number) {
    this.#node = node;
    this.#clock = clock;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  /**
   * Registers `cancel` to run once if this member has no Raft leader at three consecutive checks, one
   * election timeout apart. Returns a function that unregisters it.
   */
  watch(cancel: () => void): () => void {
    this.#cancels.add(cancel);
    this.#timer ??= this.#clock.every(this.#electionTimeoutMs, () => this.#checkLeader());
    return () => {
      this.#cancels.delete(cancel);
      this.#stopWhenIdle();
    };
  }

  #checkLeader(): void {
    this.#checksWithoutLeader = this.#node.leaderId === 0n ? this.#checksWithoutLeader + 1 : 0;
    if (this.#checksWithoutLeader < CHECKS_WITHOUT_LEADER_MAX) return;
    const cancels = [...this.#cancels];
    this.#cancels.clear();
    for (const cancel of cancels) cancel();
    this.#stopWhenIdle();
  }

  #stopWhenIdle(): void {
    if (this.#cancels.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#checksWithoutLeader = 0;
  }
}
