/**
 * Prevents a member with an empty data directory from bootstrapping a cluster that conflicts with one that already exists,
 * whether or not that cluster is running.
 */

import type { Clock, Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import { defaultClusterToken, type InitialMembers } from "../config/index.ts";
import type { MemberNode } from "../node/index.ts";
import type { ClusterMembers, FetchMembers } from "../peer/index.ts";
import { hasStarted } from "../state/index.ts";
import {
  areSameMembers,
  assertNotBootstrapped,
  type ClusterStart,
  decideClusterStart,
  newClusterOf,
} from "./cluster-bootstrap.ts";

/** The interval between polls doubles from the first value to the second, so members that start together wait only briefly. */
const POLL_INTERVAL_MS_MIN = 10;
const POLL_INTERVAL_MS_MAX = 500;
/** Time after which a member first says for whom it waits. Members that start together need less. */
const LOG_DELAY_MS = 1_000;
const LOG_INTERVAL_MS = 5_000;
/**
 * Interval at which a new member checks its peers for a conflicting cluster while there is no leader. The
 * first election normally takes less than this.
 */
const RECHECK_INTERVAL_MS = 3_000;

const formingText =
  "not serving: a new cluster forms only when every listed member has confirmed that it is empty";
const formingHint =
  "Start the members in waitsFor, and check that this member can reach their peer URLs. To create the cluster without one, remove it from --initial-cluster on all members. If the cluster has existed before, correct this member's --data-dir, or recover from a member that has the data.";
const recreatingText =
  "not serving: this member has no data and its flags define a new cluster, but it has already been bootstrapped in the cluster that its peers still run (cluster ID mismatch); waiting for the other members to restart with the new --initial-cluster-token";
const recreatingHint =
  'To re-create the cluster and discard all data, restart every other member with an empty data directory and the same --initial-cluster-token as this member. Otherwise stop this member and correct its --data-dir, or run "metastore member replace" if its data is lost.';

/** Another listed member that has not confirmed that it is empty. */
interface Awaited {
  readonly name: string;
  readonly reason: string;
}

/**
 * Checks that a member without data does not bootstrap a cluster that conflicts with the one its peers
 * report. A peer that does not respond may hold the only copy of the data, so the member waits for it.
 *
 * A conflict is normally an error. The exception is an operator who re-creates the cluster, one member at a
 * time, with a new --initial-cluster-token. This member then waits until every other member reports the new
 * cluster.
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
   * UsageError if its flags conflict with what its peers report. Call {@link waitForFounders}
   * before it bootstraps.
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
   * Waits until all other listed members confirm that they are empty, or until they have formed the cluster and elected a
   * leader. Call this after opening the peer port and before this member can vote.
   *
   * @param isStopped - Ends the wait once it returns true.
   * @throws UsageError if a peer reports a conflicting cluster, or that this member has served before.
   */
  async waitForFounders(
    { clock, log }: { readonly clock: Clock; readonly log: Logger },
    isStopped: () => boolean,
  ): Promise<void> {
    let logMs = clock.nowMs() + LOG_DELAY_MS;
    for (
      let delayMs = POLL_INTERVAL_MS_MIN;
      !isStopped();
      delayMs = Math.min(2 * delayMs, POLL_INTERVAL_MS_MAX)
    ) {
      const awaited = await this.#poll(this.#oldClusterId !== undefined);
      if (awaited.length === 0) return;
      if (clock.nowMs() >= logMs) {
        logMs = clock.nowMs() + LOG_INTERVAL_MS;
        const oldCluster = this.#oldClusterId?.toString(16);
        log.warn(oldCluster === undefined ? formingText : recreatingText, {
          oldCluster,
          waitsFor: awaited.map(({ name }) => name),
          reason: awaited.map(({ name, reason }) => `${name}: ${reason}`).join("; "),
          hint: oldCluster === undefined ? formingHint : recreatingHint,
        });
      }
      await new Promise<void>((resolve) => clock.after(delayMs, resolve));
    }
  }

  /**
   * While a new member waits for its first leader, periodically checks that its peers do not belong to a
   * conflicting cluster. A peer may have been restarted with other flags or data since the check at startup.
   */
  repeatWhileWaiting(node: MemberNode, clock: Clock): Timer {
    const isWaiting = (): boolean => node.isPristine && node.leaderId === 0n;
    return clock.every(RECHECK_INTERVAL_MS, () => {
      if (isWaiting()) this.#poll(false, node).catch((error: Error) => isWaiting() && node.fail(error));
    });
  }

  /**
   * Asks every other member which cluster it belongs to. Returns the members that this member must still
   * wait for. Throws UsageError if a response conflicts with this
   * member's flags.
   */
  async #poll(mayRecreate: boolean, identity = newClusterOf(this.#initial).identity): Promise<Awaited[]> {
    const initial = this.#initial;
    const others = initial.members.filter((member) => member !== initial.self);
    const responses = await Promise.all(
      others.map(({ peerUrls }) => this.#fetchMembers(peerUrls).catch((error: Error) => error)),
    );
    for (const remote of responses) {
      if (remote instanceof Error) continue;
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
    const isOwn = (remote: ClusterMembers | Error): remote is ClusterMembers =>
      !(remote instanceof Error) && remote.clusterId === identity.clusterId;
    // The others have formed the cluster since this member confirmed. Their leader has all acknowledged writes.
    if (responses.some((remote) => isOwn(remote) && standingOf(remote) === "hasLeader")) return [];
    return others.flatMap(({ name }, i): Awaited[] => {
      const remote = responses[i]!;
      if (remote instanceof Error) return [{ name, reason: remote.message }];
      if (remote.clusterId !== identity.clusterId) return [{ name, reason: "it belongs to the old cluster" }];
      return standingOf(remote) === "empty" ? [] : [{ name, reason: "it may have data, and has no leader" }];
    });
  }
}

/** Returns the standing that a peer reports. For a peer of release 0.1.0, which reports none, the rest of its response decides. */
function standingOf({ standing, clusterFingerprint, members }: ClusterMembers): ClusterMembers["standing"] {
  if (standing !== undefined) return standing;
  if (members.some(hasStarted)) return "hasLeader";
  return clusterFingerprint === "" && members.length > 0 ? "empty" : "hasNoLeader";
}
