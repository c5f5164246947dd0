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
  "not serving: this member has no data and its flags define a new cluster, but it has already been bootstrapped in the cluster that its peers still run (cluster ID mismatch); waiting for the other members to restart with the new --initial-cluster-token";
const hint =
  'To re-create the cluster and discard all data, restart every other member with an empty data directory and the same --initial-cluster-token as this member. Otherwise stop this member and correct its --data-dir, or run "metastore member replace" if its data is lost.';

/**
 * Checks that a member without data does not bootstrap a cluster that conflicts with the one its peers
 * report.
 *
 * A conflict is normally an error. The exception is an operator who re-creates the cluster, one member at a
 * time, with a new --initial-cluster-token. This member then waits until every other member reports the new
 * cluster. It also waits for unreachable members, because they may still hold the old data.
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
   * Decides whether a member without data bootstraps a new cluster or joins an existing one. Throws
   * UsageError if its flags conflict with what its peers report. Call {@link waitForOldClusterToEnd}
   * afterwards.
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
   * While a cluster is being re-created with a new token, waits until all other members have switched to the
   * new cluster. Call this after opening the peer port and before this member can vote.
   *
   * @throws UsageError if a peer reports a conflicting cluster, and RequestError `stopped` if `signal` is
   *   aborted.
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
   * While a new member waits for its first leader, periodically checks that its peers do not belong to a
   * conflicting cluster. The check at startup misses peers that start later.
   */
  repeatWhileWaiting(node: MemberNode, clock: Clock): Timer {
    const isWaiting = (): boolean => node.isPristine && node.leaderId === 0n;
    return clock.every(RECHECK_INTERVAL_MS, () => {
      if (isWaiting()) this.#poll(false, node).catch((error: Error) => isWaiting() && node.fail(error));
    });
  }

  /**
   * Asks every other member which cluster it belongs to. Returns the names of the members that are
   * unreachable or not yet in this member's cluster. Throws UsageError if a response conflicts with this
   * member's flags.
   */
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
