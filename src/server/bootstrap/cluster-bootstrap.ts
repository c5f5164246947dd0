import type { Member } from "../../codec/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { comparableUrl, type InitialMember, type InitialMembers } from "../config/index.ts";
import { dataLostError } from "../node/index.ts";
import { type ConfChange, confChangeType } from "../raft/index.ts";
import { encodePeerUrls, hasStarted } from "../state/index.ts";
import type { MemberIdentity } from "../storage/index.ts";
import { clusterIdOf, memberIdOf } from "./ids.ts";

/** A cluster as one of its members describes it (GET /members on a peer URL). */
export interface RemoteCluster {
  readonly clusterId: bigint;
  readonly members: readonly Member[];
}

/** Asks the peer URLs one after the other until a member answers. Rejects when none does. */
export type FetchMembers = (peerUrls: readonly string[]) => Promise<RemoteCluster>;

/** How a member begins. */
export type ClusterStart =
  /** Its data directory knows who it is and, from its log, who the others are; the flags do not count. */
  | { readonly kind: "restart"; readonly identity: MemberIdentity }
  /** One of the first members: its log begins with `changes`, which are the same bytes on all of them. */
  | {
      readonly kind: "bootstrap";
      readonly identity: MemberIdentity;
      readonly changes: readonly ConfChange[];
      /** All members, this one too, in order of id. */
      readonly members: readonly MemberAddress[];
    }
  /** Added to a cluster that runs: its log is empty until the leader fills it. */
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
 * Decides how this member begins (etcd semantics-cluster A1 and A3). Throws UsageError when the flags do not fit the
 * cluster, when nobody can be asked who must be, and when this member has been in the cluster before: one that comes
 * back without its data has forgotten what it promised, and must be replaced.
 */
export async function decideClusterStart(options: {
  readonly initial: InitialMembers;
  /** What the data directory says; undefined while it is new. */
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

/** Who the members of a new cluster are, in order of id, and which of them is this one. */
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
  const { identity, members } = newClusterOf(initial);
  if (othersUrls.length > 0) {
    // That nobody answers is how a cluster begins.
    const remote = await fetchMembers(othersUrls).catch(() => undefined);
    if (remote !== undefined) refuseSecondBootstrap(remote, identity, initial);
  }
  const changes = members.map(({ id, peerUrls }) => ({
    type: confChangeType.addNode,
    nodeId: id,
    context: encodePeerUrls(peerUrls),
  }));
  return { kind: "bootstrap", identity, changes, members };
}

/** That a list is empty means that its member is about to begin, too. */
export function refuseSecondBootstrap(
  { clusterId, members }: RemoteCluster,
  own: MemberIdentity,
  { self, members: named }: InitialMembers,
): void {
  const byId = members.find(({ id }) => id === own.memberId);
  if (clusterId === own.clusterId && (byId !== undefined || members.length === 0)) {
    if (byId !== undefined && hasStarted(byId)) throw dataLostError(byId);
    return;
  }
  const place = members.find((member) => haveSameUrls(member, self));
  if (place !== undefined) {
    // The ids may differ from those that the flags make: after a restore, or where it has replaced a first member.
    throw hasStarted(place) ? dataLostError(place) : withOtherFlags(clusterId, place, members, named);
  }
  if (clusterId === own.clusterId) throw noLongerMember(clusterId, self);
  if (!members.some(hasStarted)) throw flaggedApart(clusterId, own);
  throw new UsageError(
    `the members that this one is told of already form the cluster ${hex(clusterId)}; its flags make ` +
      `the cluster ${hex(own.clusterId)} (cluster ID mismatch)`,
    "To join: metastore member add, then start with --join or --initial-cluster-state=existing. To start anew: the same " +
      "members and --initial-cluster-token on all of them, with empty data directories.",
  );
}

/** It was added, or is a first member that comes late: in either case it can join, as the others know the cluster. */
function withOtherFlags(
  clusterId: bigint,
  place: Member,
  members: readonly Member[],
  named: readonly InitialMember[],
): UsageError {
  const { id, peerUrls } = place;
  // With --cluster the order gives the numbers: what the flags name keeps its own.
  const known = named.flatMap((each) => {
    const member = members.find((other) => haveSameUrls(each, other));
    return member === undefined ? [] : [{ member, name: each.name }];
  });
  const unnamed = members.filter((member) => !known.some((each) => each.member === member));
  const all = [...known, ...unnamed.map((member) => ({ member, name: member.name || hex(member.id) }))];
  const byName = all.flatMap(({ member, name }) => member.peerUrls.map((url) => `${name}=${url}`));
  const byNumber = all.map(({ member }) => member.peerUrls[0]);
  const number = all.findIndex(({ member }) => member === place) + 1;
  return new UsageError(
    `the cluster ${hex(clusterId)} waits for this member, ${hex(id)} at ${peerUrls.join(",")}, and its flags would make ` +
      "another cluster: it was added later, or the others were started with another --initial-cluster or " +
      "--initial-cluster-token",
    `Start it with --initial-cluster-state=existing --initial-cluster=${byName.join(",")}, or with --join ` +
      `--id=${number} --cluster=${byNumber.join(",")}.`,
  );
}

/** Nobody of them has served: there is no cluster yet, and one of the two sides has a mistake in its flags. */
function flaggedApart(clusterId: bigint, own: MemberIdentity): UsageError {
  return new UsageError(
    `a member that waits for the others was told to begin the cluster ${hex(clusterId)}, and the flags of this one make the ` +
      `cluster ${hex(own.clusterId)} (cluster ID mismatch)`,
    "Give all first members the same --initial-cluster and --initial-cluster-token, and start again those where they were " +
      "others: a member that has not served yet goes by its new flags.",
  );
}

function noLongerMember(clusterId: bigint, { name, peerUrls }: InitialMember): UsageError {
  return new UsageError(
    `the cluster ${hex(clusterId)} runs, and no member of it is at ${peerUrls.join(",")}: this one was removed`,
    `metastore member add ${name} --peer-urls ${peerUrls.join(",")}, then start with --initial-cluster-state=existing.`,
  );
}

async function join(
  initial: InitialMembers,
  othersUrls: readonly string[],
  fetchMembers: FetchMembers,
): Promise<ClusterStart> {
  if (othersUrls.length === 0) {
    throw new UsageError(
      "--initial-cluster-state=existing, but no other member is named and the data directory holds no member",
      "Name all members in --initial-cluster or --cluster, or name the --data-dir of the member; to start a new " +
        "cluster leave the flag out.",
    );
  }
  let remote: RemoteCluster;
  try {
    remote = await fetchMembers(othersUrls);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new UsageError(
      `could not retrieve cluster information from the given URLs (${othersUrls.join(",")}): ${reason}`,
      "At least one other member must run and be reached at its peer URL.",
    );
  }
  const isKnown = ({ members }: RemoteCluster): boolean => areSameMembers(initial.members, members);
  const answers = isKnown(remote) ? [remote] : await askAll(remote, othersUrls, fetchMembers);
  remote = answers.find(isKnown) ?? remote;
  checkSameMembers(initial.members, remote.members);
  const self = remote.members.find((member) => haveSameUrls(member, initial.self));
  if (self === undefined) throw new Error("each member of equal lists is found in both");
  // Who says that it has not may have been away since before it did.
  const served = answers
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
 * What the first to answer has said, and what all others of its cluster say. One that is behind may not have heard of the newest
 * member yet, and never will where that one's vote is missing.
 */
async function askAll(
  first: RemoteCluster,
  urls: readonly string[],
  fetchMembers: FetchMembers,
): Promise<RemoteCluster[]> {
  const answers = await Promise.all(urls.map((url) => fetchMembers([url]).catch(() => undefined)));
  return [first, ...answers.flatMap((answer) => (answer?.clusterId === first.clusterId ? [answer] : []))];
}

export function areSameMembers(named: readonly InitialMember[], existing: readonly Member[]): boolean {
  return (
    named.length === existing.length &&
    named.every((member) => existing.some((other) => haveSameUrls(member, other)))
  );
}

/** The flags and the cluster must name the same members, told apart by their peer URLs. */
function checkSameMembers(named: readonly InitialMember[], existing: readonly Member[]): void {
  const hint =
    "Name exactly the members that `metastore member list` shows, with their peer URLs spelled the same way; " +
    "a new one comes in by `metastore member add` first.";
  const missing = named.filter((member) => !existing.some((other) => haveSameUrls(member, other)));
  const unnamed = existing.filter((member) => !named.some((other) => haveSameUrls(member, other)));
  const problems = [
    ...missing.map(({ peerUrls }) => `no member of the cluster has ${peerUrls.join(",")}`),
    ...unnamed.map(({ id, peerUrls }) => `the flags do not name member ${hex(id)} (${peerUrls.join(",")})`),
  ];
  if (named.length !== existing.length) {
    throw new UsageError(
      `member count is unequal: the flags name ${named.length}, the cluster has ${existing.length}` +
        (problems.length === 0 ? "" : `; ${problems.join("; ")}`),
      hint,
    );
  }
  if (problems.length > 0) throw new UsageError(`unmatched member: ${problems.join("; ")}`, hint);
}

function haveSameUrls(
  left: { readonly peerUrls: readonly string[] },
  right: { readonly peerUrls: readonly string[] },
): boolean {
  const normal = ({ peerUrls }: { readonly peerUrls: readonly string[] }) =>
    peerUrls.map(comparableUrl).sort().join("\n");
  return normal(left) === normal(right);
}

function hex(id: bigint): string {
  return id.toString(16);
}
