/**
 * The steps that bring a member from a recovered log to serving clients: replay the log, find or become the leader, and
 * publish the member's name and client URLs.
 */

import { RequestError } from "../../lib/errors.ts";
import { memberItself } from "../auth/index.ts";
import { role } from "../raft/index.ts";
import type { NodeOptions } from "./node-options.ts";
import type { NodeHost, NodeParts } from "./node-parts.ts";

/** Term of the entries that bootstrap a cluster. Every election has a later term. */
const BOOTSTRAP_TERM = 1;
/**
 * The election timeout, in Raft ticks, for a member's first election after startup, if the timer is
 * fast-forwarded (--initial-election-tick-advance). The usual random delay is added. This short wait gives an
 * existing leader time to contact the member.
 */
const TICKS_LEFT_AT_START = 2;

/**
 * Returns whether a member has no snapshot and is still in the initial Raft term, before any election.
 * Deleting such a member's data directory loses nothing.
 */
export function isPristineRaftState(hasSnapshot: boolean, term: number): boolean {
  return !hasSnapshot && term <= BOOTSTRAP_TERM;
}

/** Runs the startup steps of one member. */
export class Startup {
  readonly #options: Omit<NodeOptions, "recovered">;
  readonly #parts: NodeParts;
  readonly #host: NodeHost;

  constructor(options: Omit<NodeOptions, "recovered">, parts: NodeParts, host: NodeHost) {
    this.#options = options;
    this.#parts = parts;
    this.#host = host;
  }

  /** Resolves once there is a leader and this member has applied everything that is committed. */
  async catchUp(): Promise<void> {
    const { raw, raftLoop, snapshotter, electionTicks } = this.#parts;
    const { state, isElectionTickAdvanced } = this.#options;
    // A single voter need not wait for an election timeout. It applies its log before it campaigns, because the log may
    // contain a membership change that adds other voters.
    raftLoop.runCycle();
    while (this.#isOnlyVoter() && raw.leader === 0n && !this.#host.isEnded()) {
      if (raw.role === role.follower && state.appliedIndex >= raw.committed) raw.campaign();
      raftLoop.wake();
      await this.#delay(1);
    }
    if (raw.leader === 0n && isElectionTickAdvanced) {
      for (let i = TICKS_LEFT_AT_START; i < electionTicks; i++) raw.tick();
    }
    await this.#retryWhileUnavailable(() => this.#host.readBarrier());
    snapshotter.started();
  }

  /** Publishes this member's name and client URLs through the log (see `MemberNode.publish`). */
  async publish(clientUrls: readonly string[]): Promise<void> {
    const { memberId, name, clock, state, heartbeatMs } = this.#options;
    await this.#ensureFirstCommand();
    await this.#retryWhileUnavailable(() =>
      this.#host.propose({ kind: "memberAttributes", memberId, name, clientUrls }),
    );
    const endMs = clock.nowMs() + this.#parts.timeoutMs;
    while (state.membership.isPendingVoter(memberId) && !this.#host.isEnded() && clock.nowMs() < endMs) {
      await this.#delay(heartbeatMs);
    }
  }

  /**
   * Proposes an empty transaction if the cluster has not applied any command yet. The first command in the
   * log determines the cluster's fingerprint, an identifier that distinguishes clusters with the same cluster
   * id. A member needs the fingerprint on disk before it announces itself as started.
   */
  async #ensureFirstCommand(): Promise<void> {
    if (!this.#options.state.isBeforeFirstCommand) return;
    const request = { compare: [], success: [], failure: [] };
    await this.#retryWhileUnavailable(
      async () => void (await this.#host.propose({ kind: "txn", request }, memberItself)),
    );
  }

  /**
   * Retries `work` while it fails with a temporary error, such as a timeout or a missing leader, until the
   * member stops.
   */
  async #retryWhileUnavailable(work: () => Promise<void>): Promise<void> {
    for (;;) {
      try {
        await work();
        return;
      } catch (error) {
        const isFinal =
          !(error instanceof RequestError) || error.kind !== "unavailable" || this.#host.isEnded();
        if (isFinal) throw error;
        await this.#delay(this.#options.heartbeatMs);
      }
    }
  }

  #isOnlyVoter(): boolean {
    const { voters, votersOutgoing } = this.#parts.raw.confState;
    return voters.length === 1 && votersOutgoing.length === 0 && voters[0] === this.#options.memberId;
  }

  #delay(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.after(delayMs, resolve));
  }
}
