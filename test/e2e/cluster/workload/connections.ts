/** Connection handling for the workload's clients. */

import { connect, type MetaStoreClient } from "../../../../src/client/index.ts";
import type { Prng } from "../../../../src/lib/prng.ts";
import type { Cluster, Member } from "../harness/index.ts";

/**
 * Timeout of each call, which is twice the default election timeout. Calls to a paused or partitioned member
 * take this long.
 */
export const CALL_TIMEOUT_MS = 2_000;
const CONNECT_TIMEOUT_MS = 500;
/** Maximum time for which a member is avoided after a call to it failed. */
const AVOIDED_MS = 1_500;

/**
 * One workload client's connections, one to each member. The connections neither retry nor fail over, so each
 * recorded outcome belongs to exactly one attempt.
 */
export class Connections {
  readonly #cluster: Cluster;
  readonly #prng: Prng;
  readonly #clients = new Map<Member, MetaStoreClient>();
  readonly #avoidedUntilMs = new Map<Member, number>();
  #isClosed = false;

  constructor(cluster: Cluster, prng: Prng) {
    this.#cluster = cluster;
    this.#prng = prng;
  }

  /** Returns a random member. Members that failed recently are rarely chosen. */
  pick(): Member {
    const nowMs = performance.now();
    const members = this.#cluster.members;
    const good = members.filter((member) => (this.#avoidedUntilMs.get(member) ?? 0) <= nowMs);
    const candidates = good.length === 0 || this.#prng.below(20) === 0 ? members : good;
    const member = candidates[this.#prng.below(candidates.length)];
    if (member === undefined) throw new Error("the cluster has no members");
    return member;
  }

  avoid(member: Member): void {
    this.#avoidedUntilMs.set(member, performance.now() + this.#prng.below(AVOIDED_MS));
  }

  to(member: Member): MetaStoreClient {
    let client = this.#clients.get(member);
    if (client === undefined) {
      client = connect({
        endpoints: member.endpoint,
        timeoutMs: CALL_TIMEOUT_MS,
        connectTimeoutMs: CONNECT_TIMEOUT_MS,
        maxRetryRounds: 1,
      });
      // A call that starts after `close()` must not leave behind a client that reconnects forever.
      if (this.#isClosed) client.destroy();
      else this.#clients.set(member, client);
    }
    return client;
  }

  close(): void {
    this.#isClosed = true;
    for (const client of this.#clients.values()) client.destroy();
    this.#clients.clear();
  }
}
