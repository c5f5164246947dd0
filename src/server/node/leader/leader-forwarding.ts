import type { Clock } from "../../../lib/clock.ts";
import { type ErrorName, RequestError } from "../../../lib/errors.ts";
import type { RawNode } from "../../raft/index.ts";
import type { ClientCall } from "../types.ts";

export interface LeaderForwardingOptions {
  readonly raw: Pick<RawNode, "isLeader" | "leader">;
  readonly clock: Clock;
  /** How long the work is tried, and the pause before the next try. */
  readonly timeoutMs: number;
  readonly retryMs: number;
  /** This member answers nothing any more. */
  readonly isEnded: () => boolean;
}

/** What only the leader can do. */
export class LeaderForwarding {
  readonly #options: LeaderForwardingOptions;
  /** What is asked of a leader and may be asked of the next, by what gives up to wait for it. */
  readonly #inFlight = new Map<() => void, bigint>();

  constructor(options: LeaderForwardingOptions) {
    this.#options = options;
  }

  /**
   * Done here when this member leads, else `there`; again while leadership changes. Rejects with stopped, with timeout,
   * and with what the work rejects with. No attempt begins once `call` is abandoned.
   */
  async run<T>(
    runLocally: () => Promise<T>,
    remote: (leader: bigint) => Promise<T>,
    call?: ClientCall,
  ): Promise<T> {
    const { raw, clock, timeoutMs, retryMs, isEnded } = this.#options;
    const endMs = clock.nowMs() + timeoutMs;
    for (;;) {
      if (isEnded()) throw new RequestError("stopped");
      if (call?.isAbandoned) throw new RequestError("timeout");
      try {
        if (raw.isLeader) return await runLocally();
        if (raw.leader !== 0n) return await remote(raw.leader);
      } catch (error) {
        if (!(error instanceof RequestError) || !isLeadershipError(error.code)) throw error;
      }
      if (clock.nowMs() >= endMs) throw new RequestError("timeout");
      await new Promise<void>((resolve) => clock.after(retryMs, resolve));
    }
  }

  /** As done(), for what may be done twice: a leader that stands still is not waited for once it is deposed. */
  runIdempotent<T>(runLocally: () => Promise<T>, remote: (leader: bigint) => Promise<T>): Promise<T> {
    return this.run(runLocally, (leader) => {
      return new Promise<T>((resolve, reject) => {
        const abort = (): void => reject(new RequestError("leaderChanged"));
        this.#inFlight.set(abort, leader);
        remote(leader)
          .finally(() => this.#inFlight.delete(abort))
          .then(resolve, reject);
      });
    });
  }

  /** To be called when another member leads, or none. */
  leaderChanged(): void {
    const { leader } = this.#options.raw;
    for (const [abort, target] of this.#inFlight) if (target !== leader) abort();
  }

  /** As done(), for what must not be done twice. Rejects with timeoutLeaderFailed where the leader that was asked has stopped over it. */
  runAtMostOnce<T>(
    runLocally: () => Promise<T>,
    remote: (leader: bigint) => Promise<T>,
    call?: ClientCall,
  ): Promise<T> {
    const remoteOnce = async (leader: bigint): Promise<T> => {
      try {
        return await remote(leader);
      } catch (error) {
        // The next leader may have it in its log.
        const isOutcomeUnknown = error instanceof RequestError && error.code === "stopped";
        throw isOutcomeUnknown ? new RequestError("timeoutLeaderFailed") : error;
      }
    };
    return this.run(runLocally, remoteOnce, call);
  }

  /** Done here, for another member that asks. Rejects with notLeader where this one does not lead. */
  async runLocally<T>(work: () => Promise<T>): Promise<T> {
    if (!this.#options.raw.isLeader) throw new RequestError("notLeader");
    return await work();
  }
}

/** The error says that somebody else leads, or nobody: another try may find who. */
function isLeadershipError(code: ErrorName): boolean {
  return (
    code === "notLeader" ||
    code === "notPrimaryLessor" ||
    code === "leaderChanged" ||
    code === "timeoutConnectionLost" ||
    // The leader that was asked, on its way out: this member would not try again.
    code === "stopped"
  );
}
