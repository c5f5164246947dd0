/**
 * Decides whether a member restarts from its data, bootstraps a new cluster or joins an existing one, and
 * checks its flags against what its peers report. It corresponds to etcd's `server/etcdserver/bootstrap.go`.
 */

import type { Member } from "../../codec/index.ts";
import { MemberRemovedError, UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { hexId } from "../../lib/text/format.ts";
import { comparableUrl, type InitialMember, type InitialMembers } from "../config/index.ts";
import { dataLostError } from "../node/index.ts";
import { type ConfChange, confChangeType } from "../raft/index.ts";
import { encodePeerUrls, hasStarted } from "../state/index.ts";
import type { MemberIdentity } from "../storage/index.ts";
import { clusterIdOf, memberIdOf } from "./ids.ts";

/** A cluster as reported by one of its members (GET /members on a peer URL). */
export interface RemoteCluster {
  readonly clusterId: bigint;
  readonly members: readonly Member[];
}

/**
 * Tries the peer URLs in order and returns the first member list received. Rejects if no peer returns one.
 */
export type FetchMembers = (peerUrls: readonly string[]) => Promise<RemoteCluster>;

/**
 * How a member starts: by restarting from its data, by bootstrapping a new cluster, or by joining an existing
 * one.
 */
export type ClusterStart =
  /**
   * A member that restarts from its data directory. Its ids and the cluster membership come from disk, not
   * from the --initial-cluster flags.
   */
  | { readonly kind: "restart"; readonly identity: MemberIdentity }
  /**
   * A founding member of a new cluster. Its Raft log starts with the configuration changes that add the
   * initial members. These entries are byte-identical on all founding members.
   */
  | {
      readonly kind: "bootstrap";
      readonly identity: MemberIdentity;
      readonly changes: readonly ConfChange[];
      /** All members, including this one, sorted by id. */
      readonly members: readonly MemberAddress[];
    }
  /**
   * A member that was added to a running cluster. Its log is empty until the leader replicates entries to it.
   */
  | {
      readonly kind: "join";
      readonly identity: MemberIdentity;
      readonly members: readonly MemberAddress[];
    };

export interface MemberAddress {
  readonly id: bigint;
  readonly peerUrls: readonly string[];
}

/**
 * Decides whether this member restarts, bootstraps a cluster or joins one.
 *
 * @throws UsageError if the flags do not match the running cluster, if no peer responds during a join, or if
 *   this member has no data but a peer reports that it has served before. Such a member has lost its votes
 *   and acknowledged entries, and must be replaced.
 */
export async function decideClusterStart(options: {
  readonly initial: InitialMembers;
  /** The identity stored in the data directory. Undefined if the directory is new. */
  readonly onDisk: MemberIdentity | undefined;
  readonly fetchMembers: FetchMembers;
}): Promise<ClusterStart> {
  const { initial, onDisk, fetchMembers } = options;
  if (onDisk !== undefined) return { kind: "restart", identity: onDisk };
  const othersUrls = urlsOfOthers(initial);
  return initial.state === "new"
    ? bootstrap(initial, othersUrls, fetchMembers)
    : join(initial, othersUrls, fetchMembers);
}

function urlsOfOthers({ members, self }: InitialMembers): string[] {
  return members
    .filter((member) => member !== self)
    .flatMap(({ peerUrls }) => peerUrls)
    .sort();
}

/** Computes this member's identity in a new cluster, and the list of members sorted by id. */
export function newClusterOf(initial: Pick<InitialMembers, "self" | "members" | "token">): {
  readonly identity: MemberIdentity;
  readonly members: readonly MemberAddress[];
} {
  const members = initial.members
    .map(({ peerUrls }) => ({ id: memberIdOf(peerUrls, initial.token), peerUrls: [...peerUrls].sort() }))
    .sort((left, right) => (left.id < right.id ? -1 : 1));
  const identity = {
    memberId: memberIdOf(initial.self.peerUrls, initial.token),
    clusterId: clusterIdOf(members.map(({ id }) => id)),
  };
  return { identity, members };
}

async function bootstrap(
  initial: InitialMembers,
  othersUrls: readonly string[],
  fetchMembers: FetchMembers,
): Promise<ClusterStart> {
  const start = bootstrapOf(initial);
  if (othersUrls.length > 0) {
    // It is normal for no peer to respond yet. `BootstrapCheck.waitForFounders` waits for them.
    const remote = await fetchMembers(othersUrls).catch(() => undefined);
    if (remote !== undefined) assertNotBootstrapped(remote, start.identity, initial);
  }
  return start;
}

/** Returns how a founding member of a cluster with the given members starts. */
export function bootstrapOf(initial: Pick<InitialMembers, "self" | "members" | "token">): ClusterStart {
  const { identity, members } = newClusterOf(initial);
  const changes = members.map(({ id, peerUrls }) => ({
    type: confChangeType.addNode,
    nodeId: id,
    context: encodePeerUrls(peerUrls),
  }));
  return { kind: "bootstrap", identity, changes, members };
}

/**
 * Throws UsageError if the cluster id and member list reported by a peer show that this member must not
 * bootstrap a cluster. A peer with the same cluster id and no members is accepted, because it is about to
 * bootstrap too.
 */
export function assertNotBootstrapped(
  { clusterId, members }: RemoteCluster,
  own: MemberIdentity,
  { self, members: named }: InitialMembers,
): void {
  const byId = members.find(({ id }) => id === own.memberId);
  if (clusterId === own.clusterId && (byId !== undefined || members.length === 0)) {
    if (byId !== undefined && hasStarted(byId)) throw dataLostError(byId);
    return;
  }
  const ownEntry = members.find((member) => haveSameUrls(member, self));
  if (ownEntry !== undefined) {
    // Match by URL, because after a restore or a replacement the id differs from the one that the flags
    // produce.
    throw hasStarted(ownEntry) ? dataLostError(ownEntry) : mustJoinError(clusterId, ownEntry, members, named);
  }
  if (clusterId === own.clusterId) throw removedMemberError(clusterId, self);
  if (!members.some(hasStarted)) throw inconsistentFlagsError(clusterId, own);
  throw new UsageError(
    `the configured peers already form cluster ${hexId(clusterId)}, but this member's flags define cluster ` +
      `${hexId(own.clusterId)} (cluster ID mismatch)`,
    `To join the existing cluster, run "${commandText("member add")}", then start with --join or --initial-cluster-state=existing. To create a new cluster, start all members with empty data directories and the same member list and --initial-cluster-token.`,
  );
}

/**
 * Returns the error for a member that tries to bootstrap a new cluster although an existing cluster already
 * lists it. The error's hint gives the flags for joining the existing cluster.
 */
function mustJoinError(
  clusterId: bigint,
  ownEntry: Member,
  members: readonly Member[],
  named: readonly InitialMember[],
): UsageError {
  const { id, peerUrls } = ownEntry;
  // Keep the order from the flags, because with --cluster the position determines a member's number.
  const known = named.flatMap((each) => {
    const member = members.find((other) => haveSameUrls(each, other));
    return member === undefined ? [] : [{ member, name: each.name }];
  });
  const unnamed = members.filter((member) => !known.some((each) => each.member === member));
  const all = [...known, ...unnamed.map((member) => ({ member, name: member.name || hexId(member.id) }))];
  const byName = all.flatMap(({ member, name }) => member.peerUrls.map((url) => `${name}=${url}`));
  const byNumber = all.map(({ member }) => member.peerUrls[0]);
  const number = all.findIndex(({ member }) => member === ownEntry) + 1;
  return new UsageError(
    `the existing cluster ${hexId(clusterId)} expects this member (${hexId(id)} at ${peerUrls.join(",")}) to join, but the member's flags define a different cluster: either the member was added later, or its peers use a different --initial-cluster or --initial-cluster-token`,
    `Start it with --initial-cluster-state=existing --initial-cluster=${byName.join(",")}, or with --join ` +
      `--id=${number} --cluster=${byNumber.join(",")}.`,
  );
}

/**
 * Returns the error for initial members whose flags define different clusters. No member has served clients
 * yet, so it is unknown whose flags are wrong.
 */
function inconsistentFlagsError(clusterId: bigint, own: MemberIdentity): UsageError {
  return new UsageError(
    `a peer is bootstrapping cluster ${hexId(clusterId)}, but this member's flags define cluster ` +
      `${hexId(own.clusterId)} (cluster ID mismatch)`,
    "Give all initial members the same --initial-cluster and --initial-cluster-token, and restart the members whose flags you corrected. The corrected flags take effect as long as a member has never served clients.",
  );
}

function removedMemberError(clusterId: bigint, { name, peerUrls }: InitialMember): UsageError {
  return new MemberRemovedError(
    `this member was removed: cluster ${hexId(clusterId)} is running and has no member at ${peerUrls.join(",")}`,
    `Run "${commandText("member add", name, ["--peer-urls", peerUrls.join(",")])}", then start with --initial-cluster-state=existing.`,
  );
}

async function join(
  initial: InitialMembers,
  othersUrls: readonly string[],
  fetchMembers: FetchMembers,
): Promise<ClusterStart> {
  if (othersUrls.length === 0) {
    throw new UsageError(
      "cannot join a cluster (--initial-cluster-state=existing): no other member is listed, and the data directory is empty",
      "To join, list all members in --initial-cluster or --cluster. To restart a member, correct --data-dir. " +
        "To create a new cluster, remove --initial-cluster-state.",
    );
  }
  let remote: RemoteCluster;
  try {
    remote = await fetchMembers(othersUrls);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new UsageError(
      `could not retrieve cluster information from the given URLs (${othersUrls.join(",")}): ${reason}`,
      "Check that at least one other member is running and reachable at its peer URL.",
    );
  }
  const isKnown = ({ members }: RemoteCluster): boolean => areSameMembers(initial.members, members);
  const responses = isKnown(remote) ? [remote] : await fetchFromAllPeers(remote, othersUrls, fetchMembers);
  remote = responses.find(isKnown) ?? remote;
  checkSameMembers(initial.members, remote.members);
  const self = remote.members.find((member) => haveSameUrls(member, initial.self));
  if (self === undefined)
    throw new Error(
      "internal error: the cluster's member list matches the flags but does not contain this member",
    );
  // Check every response, because a peer that has been offline may not know that this member has already
  // served.
  const served = responses
    .flatMap(({ members }) => members)
    .find((member) => member.id === self.id && hasStarted(member));
  if (served !== undefined) throw dataLostError(served);
  return {
    kind: "join",
    identity: { memberId: self.id, clusterId: remote.clusterId },
    members: remote.members.map(({ id, peerUrls }) => ({ id, peerUrls })),
  };
}

/**
 * Fetches the member list from every peer, because a single peer may not yet know the newest member. Returns
 * the previously fetched list `first`, followed by the peers' lists that have the same cluster id.
 */
async function fetchFromAllPeers(
  first: RemoteCluster,
  urls: readonly string[],
  fetchMembers: FetchMembers,
): Promise<RemoteCluster[]> {
  const responses = await Promise.all(urls.map((url) => fetchMembers([url]).catch(() => undefined)));
  return [
    first,
    ...responses.flatMap((response) => (response?.clusterId === first.clusterId ? [response] : [])),
  ];
}

export function areSameMembers(named: readonly InitialMember[], existing: readonly Member[]): boolean {
  return (
    named.length === existing.length &&
    named.every((member) => existing.some((other) => haveSameUrls(member, other)))
  );
}

/**
 * Throws UsageError unless the command-line flags list exactly the members of the running cluster. Members
 * are compared by their peer URLs.
 */
function checkSameMembers(named: readonly InitialMember[], existing: readonly Member[]): void {
  const hint =
    `In --initial-cluster or --cluster, list exactly the members that "${commandText("member list")}" shows, with ` +
    `identically spelled peer URLs. A new member must first be added with "${commandText("member add")}".`;
  const missing = named.filter((member) => !existing.some((other) => haveSameUrls(member, other)));
  const unnamed = existing.filter((member) => !named.some((other) => haveSameUrls(member, other)));
  const problems = [
    ...missing.map(({ peerUrls }) => `the cluster has no member at ${peerUrls.join(",")}`),
    ...unnamed.map(
      ({ id, peerUrls }) =>
        `the flags do not list member ${hexId(id)} (${peerUrls.join(",")}), which is in the cluster`,
    ),
  ];
  if (named.length !== existing.length) {
    throw new UsageError(
      `member count is unequal: the flags list ${named.length}, the cluster has ${existing.length}` +
        (problems.length === 0 ? "" : `; ${problems.join("; ")}`),
      hint,
    );
  }
  if (problems.length > 0) throw new UsageError(`unmatched member: ${problems.join("; ")}`, hint);
}

export function haveSameUrls(
  left: { readonly peerUrls: readonly string[] },
  right: { readonly peerUrls: readonly string[] },
): boolean {
  const normal = ({ peerUrls }: { readonly peerUrls: readonly string[] }) =>
    peerUrls.map(comparableUrl).sort().join("\n");
  return normal(left) === normal(right);
}
