/**
 * Prevents a member with an empty data directory from bootstrapping a cluster that conflicts with one that is
 * already running.
 */

import type { Clock, Timer } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import { defaultClusterToken, type InitialMembers } from "../config/index.ts";
import type { MemberNode } from "../node/index.ts";
import { hasStarted } from "../state/index.ts";
import {
  areSameMembers,
  assertNotBootstrapped,
  type ClusterStart,
  decideClusterStart,
  type FetchMembers,
  newClusterOf,
} from "./cluster-bootstrap.ts";

const POLL_INTERVAL_MS = 500;
const LOG_INTERVAL_MS = 5_000;
/**
 * Interval at which a new member checks its peers for a conflicting cluster while there is no leader. The
 * first election normally takes less than this.
 */
const RECHECK_INTERVAL_MS = 3_000;

const waitingText =
  "not serving: this member has no data, but has already been bootstrapped in a different cluster than " +
  "its flags define (cluster ID mismatch); waiting for the other members to be re-created";
const hint =
  "To re-create the cluster and discard all data, restart every other member with this " +
  "--initial-cluster-token and an empty data directory. Otherwise stop this member and correct its " +
  "--data-dir, or run metastore member replace if its data is lost.";

/**
 * Compares the flags of a member without data with the member lists that its peers report.
 *
 * A conflict is an error, except that a cluster may be re-created member by member with a new token. A member
 * that finds the old cluster then waits until every other member reports the new one. An unreachable peer
 * does not count, because this member may instead have lost its disk while the member with the data is down.
 */
export class BootstrapCheck {
  readonly #initial: InitialMembers;
  readonly #fetchMembers: FetchMembers;
  #oldClusterId: bigint | undefined;

  constructor(initial: InitialMembers, fetchMembers: FetchMembers) {
    this.#initial = initial;
    this.#fetchMembers = fetchMembers;
  }

  /**
   * Decides how the member starts. Call {@link waitForOldClusterToEnd} afterwards. Throws UsageError for a
   * conflict.
   */
  async decide(): Promise<ClusterStart> {
    const initial = this.#initial;
    const mayRecreate = initial.state === "new" && initial.token !== defaultClusterToken;
    if (mayRecreate) await this.#poll(true);
    const fetchMembers = mayRecreate
      ? () => Promise.reject(new Error("already checked"))
      : this.#fetchMembers;
    return await decideClusterStart({ initial, onDisk: undefined, fetchMembers });
  }

  /**
   * Waits until an old cluster that was found is gone. Call this with the peer port open, so that the others can see this
   * member, and before it can vote. Throws UsageError for a conflict, and RequestError `stopped` if `signal` fires.
   */
  async waitForOldClusterToEnd(
    { clock, log }: { readonly clock: Clock; readonly log: Logger },
    signal?: AbortSignal,
  ): Promise<void> {
    let loggedMs = Number.NEGATIVE_INFINITY;
    while (this.#oldClusterId !== undefined) {
      const waitsFor = await this.#poll(true);
      if (signal?.aborted === true) throw new RequestError("stopped");
      if (waitsFor.length === 0) return;
      if (clock.nowMs() - loggedMs >= LOG_INTERVAL_MS) {
        loggedMs = clock.nowMs();
        log.warn(waitingText, { oldCluster: this.#oldClusterId.toString(16), waitsFor, hint });
      }
      await new Promise<void>((resolve) => clock.after(POLL_INTERVAL_MS, resolve));
    }
  }

  /**
   * Repeats the check for a conflicting cluster while the node waits for its first leader, because the other
   * members may have started later.
   */
  repeatWhileWaiting(node: MemberNode, clock: Clock): Timer {
    const isWaiting = (): boolean => node.isPristine && node.leaderId === 0n;
    return clock.every(RECHECK_INTERVAL_MS, () => {
      if (isWaiting()) this.#poll(false, node).catch((error: Error) => isWaiting() && node.fail(error));
    });
  }

  /** Queries all other members, and returns the names of those that are not in the new cluster. Throws UsageError. */
  async #poll(mayRecreate: boolean, identity = newClusterOf(this.#initial).identity): Promise<string[]> {
    const initial = this.#initial;
    const others = initial.members.filter((member) => member !== initial.self);
    const responses = await Promise.all(
      others.map(({ peerUrls }) => this.#fetchMembers(peerUrls).catch(() => undefined)),
    );
    for (const remote of responses) {
      if (remote === undefined) continue;
      // Decide whether the peer belongs to an old cluster that is being re-created. A cluster with additional
      // members does not qualify, because it would live on in them. Neither does one with an unstarted
      // member, because it is waiting for this one.
      const isOld =
        remote.clusterId !== identity.clusterId &&
        areSameMembers(initial.members, remote.members) &&
        remote.members.every(hasStarted);
      if (isOld && mayRecreate) this.#oldClusterId = remote.clusterId;
      else assertNotBootstrapped(remote, identity, initial);
    }
    return others.filter((_, i) => responses[i]?.clusterId !== identity.clusterId).map(({ name }) => name);
  }
}
