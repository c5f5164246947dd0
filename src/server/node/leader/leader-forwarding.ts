/** Lets a client send a leader-only request, such as a lease renewal, to any member of the cluster. */

import { type ErrorName, RequestError } from "../../../lib/errors.ts";
import type { MemberNode } from "../node.ts";
import type { ClientCall } from "../types.ts";

/**
 * Runs an operation on the leader: locally if this member leads, otherwise by a call to the leader. Retries
 * for a limited time while leadership changes.
 */
export class LeaderForwarding {
  readonly #node: MemberNode;
  /**
   * The idempotent operations that await a result from a leader, which may be this member. Maps the function that
   * aborts an operation to the id of that leader.
   */
  readonly #inFlight = new Map<() => void, bigint>();

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /**
   * Runs an operation on the leader. Calls `runLocally` if this member is the leader, and otherwise calls
   * `remote` to forward the operation. Retries for a limited time if the leader changes or is unreachable,
   * unless the client's request (`call`) has been cancelled or has timed out.
   * @throws RequestError `stopped` or `timeout`, or the operation's own error.
   */
  async run<T>(
    runLocally: () => Promise<T>,
    remote: (leader: bigint) => Promise<T>,
    call?: ClientCall,
  ): Promise<T> {
    const { raft, clock, requestTimeoutMs, settings } = this.#node;
    const endMs = clock.nowMs() + requestTimeoutMs;
    for (;;) {
      if (this.#node.isEnded) throw new RequestError("stopped");
      if (call?.isAbandoned) throw new RequestError("timeout");
      try {
        if (raft.isLeader) return await runLocally();
        if (raft.leader !== 0n) return await remote(raft.leader);
      } catch (error) {
        if (!(error instanceof RequestError) || !isLeadershipError(error.code)) throw error;
      }
      if (clock.nowMs() >= endMs) throw new RequestError("timeout");
      await new Promise<void>((resolve) => clock.after(settings.heartbeatIntervalMs, resolve));
    }
  }

  /**
   * Runs an idempotent operation on the leader, forwarding it if this member is not the leader. If the leader
   * changes, the operation is retried without waiting for the old leader. That includes this member, whose local
   * operation may be waiting for the stalled disk that caused the change.
   */
  runIdempotent<T>(runLocally: () => Promise<T>, remote: (leader: bigint) => Promise<T>): Promise<T> {
    const untilLeaderChanges = (attempt: (leader: bigint) => Promise<T>) => () =>
      new Promise<T>((resolve, reject) => {
        const { leader } = this.#node.raft;
        const abort = (): void => reject(new RequestError("leaderChanged"));
        this.#inFlight.set(abort, leader);
        attempt(leader)
          .finally(() => this.#inFlight.delete(abort))
          .then(resolve, reject);
      });
    return this.run(untilLeaderChanges(runLocally), untilLeaderChanges(remote));
  }

  /**
   * Stops waiting for the idempotent operations that run on a former leader, so that they can be retried. Call this
   * whenever the leader changes or is lost.
   */
  leaderChanged(): void {
    const { leader } = this.#node.raft;
    for (const [abort, target] of this.#inFlight) if (target !== leader) abort();
  }

  /**
   * Runs a non-idempotent operation on the leader, forwarding it if this member is not the leader. If a
   * forwarded operation fails with "server stopped", it may still have taken effect. It is therefore not
   * retried, and the caller gets a timeout error (`timeoutLeaderFailed`).
   */
  runAtMostOnce<T>(
    runLocally: () => Promise<T>,
    remote: (leader: bigint) => Promise<T>,
    call?: ClientCall,
  ): Promise<T> {
    const remoteOnce = async (leader: bigint): Promise<T> => {
      try {
        return await remote(leader);
      } catch (error) {
        // The outcome is unknown, because the next leader may have the entry in its log.
        const isOutcomeUnknown = error instanceof RequestError && error.code === "stopped";
        throw isOutcomeUnknown ? new RequestError("timeoutLeaderFailed") : error;
      }
    };
    return this.run(runLocally, remoteOnce, call);
  }

  /**
   * Runs an operation that a peer has forwarded. Rejects with `notLeader` if this member is not the leader.
   */
  async runLocally<T>(work: () => Promise<T>): Promise<T> {
    if (!this.#node.raft.isLeader) throw new RequestError("notLeader");
    return await work();
  }
}

/**
 * Returns whether an error means that the leader has changed or is unreachable, so that a retry may succeed.
 */
function isLeadershipError(code: ErrorName): boolean {
  return (
    code === "notLeader" ||
    code === "notPrimaryLessor" ||
    code === "leaderChanged" ||
    code === "timeoutConnectionLost" ||
    // This error comes from a remote leader that is shutting down. If this member has stopped, `run` does not
    // retry.
    code === "stopped"
  );
}
