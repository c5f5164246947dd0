/**
 * Detects operator mistakes with data directories: starting with another member's directory, or with a copy
 * of a running member's.
 */

import type { Member } from "../../codec/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { comparableUrl, type InitialMember, type InitialMembers } from "../config/index.ts";
import { type FetchMembers, findDuplicateProcess } from "../peer/index.ts";
import type { Membership, recoverMembership } from "../state/index.ts";
import type { MemberIdentity } from "../storage/index.ts";

/**
 * The name and peer URL that a member has if no flags set them. They are not taken as a sign that a data
 * directory belongs to another member, because the operator may simply have omitted the flags.
 */
const defaultMember: InitialMember = { name: "default", peerUrls: ["http://localhost:2380"] };

/**
 * Throws UsageError if the flags clearly describe a member other than the owner of the data directory, or if
 * the directory is a copy of a running member's directory. Call this before the member listens or connects to
 * peers.
 */
export async function assertOwnDataDir(
  path: string,
  self: InitialMember,
  identity: MemberIdentity,
  { members, clusterFingerprint }: ReturnType<typeof recoverMembership>,
  fetchMembers: FetchMembers,
): Promise<void> {
  assertFlagsMatchDataDir(path, self, identity.memberId, members);
  const owner = members.find(({ id }) => id === identity.memberId);
  // All clusters started with default flags have the same ids, so a duplicate can only be identified by the
  // cluster fingerprint.
  if (owner === undefined || clusterFingerprint === "") return;
  const url = await findDuplicateProcess(identity, clusterFingerprint, owner.peerUrls, fetchMembers);
  if (url !== undefined) throw alreadyRunningError(path, owner, url);
}

/**
 * Throws UsageError if the flags clearly describe another member of the same cluster, which suggests swapped
 * disks or a mistyped --data-dir. Flags that are merely outdated after a move or rename are accepted, because
 * the data directory determines the identity on a restart.
 *
 * @param members - The membership recorded in the data directory.
 */
export function assertFlagsMatchDataDir(
  path: string,
  self: InitialMember,
  memberId: bigint,
  members: readonly Member[],
): void {
  const owner = members.find(({ id }) => id === memberId);
  if (owner === undefined || shareUrl(owner, self)) return;
  const others = members.filter((member) => member !== owner);
  const isNamed = ({ name }: Member): boolean => name === self.name;
  if (isNamed(owner) && !others.some(isNamed)) return;
  // Ignore a name that the directory's owner also has, because members that are named by number can share a
  // name.
  const byName = self.name === defaultMember.name || isNamed(owner) ? undefined : others.find(isNamed);
  const intended =
    byName ?? (shareUrl(defaultMember, self) ? undefined : others.find((other) => shareUrl(other, self)));
  if (intended === undefined) return;
  throw new UsageError(
    `${path} is the data directory of ${describeMember(owner)}, but the flags describe ${describeMember(intended)}`,
    `To start ${nameOf(intended)}, set --data-dir to its directory or move that directory back to this ` +
      `host. To start ${nameOf(owner)} here, use its --name and --initial-advertise-peer-urls.`,
  );
}

/**
 * Returns whether the flags list other members, of which the data directory has never known any. That happens if a member
 * was once started alone. A cluster that has removed members is exempt, because its flags may just be outdated.
 */
export function contradictsInitialCluster(
  { self, members: listed }: Pick<InitialMembers, "self" | "members">,
  memberId: bigint,
  membership: Membership,
): boolean {
  const { members, removed } = membership.state();
  const others = listed.filter(({ name }) => name !== self.name);
  if (others.length === 0 || removed.length > 0 || membership.get(memberId) === undefined) return false;
  const known = members.filter(({ id }) => id !== memberId);
  return !others.some((other) => known.some((each) => each.name === other.name || shareUrl(each, other)));
}

/**
 * Returns the error for starting from a copied data directory while the member that it belongs to is already
 * running.
 */
export function alreadyRunningError(path: string, owner: Member, url: string): UsageError {
  return new UsageError(
    `${describeMember(owner)} is already running at ${url}: ${path} is a copy of its data directory`,
    `To add another member, run "${commandText("member add")}", then start with an empty --data-dir and --initial-cluster-state=existing. To move ${nameOf(owner)} to this host, stop the running process first.`,
  );
}

function nameOf({ name, id }: Member): string {
  return name === "" ? id.toString(16) : name;
}

function describeMember(member: Member): string {
  return `member ${nameOf(member)} (${member.peerUrls.join(",")})`;
}

function shareUrl(left: Pick<InitialMember, "peerUrls">, right: Pick<InitialMember, "peerUrls">): boolean {
  const urls = new Set(left.peerUrls.map(comparableUrl));
  return right.peerUrls.some((url) => urls.has(comparableUrl(url)));
}
