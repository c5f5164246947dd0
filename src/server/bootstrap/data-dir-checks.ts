import type { Member } from "../../codec/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { comparableUrl, type InitialMember } from "../config/index.ts";
import { type AskMembers, findTwin } from "../peer/index.ts";
import type { recoverMembership } from "../state/index.ts";
import type { MemberIdentity } from "../storage/index.ts";

/** What the flags say of a member when nobody has said anything: it tells nothing. */
const untold: InitialMember = { name: "default", peerUrls: ["http://localhost:2380"] };

/**
 * The data directory is that of another member than the flags name, or a copy of one that runs. Throws UsageError. To be asked
 * before the member speaks or listens.
 */
export async function refuseWrongDirectory(
  path: string,
  self: InitialMember,
  identity: MemberIdentity,
  { members, clusterFingerprint }: ReturnType<typeof recoverMembership>,
  askMembers: AskMembers,
): Promise<void> {
  refuseDirectoryOfOther(path, self, identity.memberId, members);
  const owner = members.find(({ id }) => id === identity.memberId);
  // Members of many clusters that were begun without flags have the same ids: without a mark nothing is sure.
  if (owner === undefined || clusterFingerprint === "") return;
  const url = await findTwin(identity, clusterFingerprint, owner.peerUrls, askMembers);
  if (url !== undefined) throw runsElsewhere(path, owner, url);
}

/**
 * On a restart the data directory decides who the member is, whatever the flags say. Where they are plainly those of another
 * member of its cluster, disks were put into the wrong hosts, or a --data-dir was mistyped: throws UsageError. Flags that are
 * merely old, after a move or a new name, are passed over as ever. `members`: as the data directory tells of them.
 */
export function refuseDirectoryOfOther(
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
  // A name that the owner has too says nothing: members that go by their numbers may share one.
  const byName = self.name === untold.name || isNamed(owner) ? undefined : others.find(isNamed);
  const meant =
    byName ?? (shareUrl(untold, self) ? undefined : others.find((other) => shareUrl(other, self)));
  if (meant === undefined) return;
  throw new UsageError(
    `${path} is the data directory of ${described(owner)}, and the flags are those of ${described(meant)}`,
    `Name the --data-dir of ${nameOf(meant)}, or bring it back to this host; to start ${nameOf(owner)} here, give it its own ` +
      "--name and --initial-advertise-peer-urls.",
  );
}

/** The member runs already, where the others know it to be. */
export function runsElsewhere(path: string, owner: Member, url: string): UsageError {
  return new UsageError(
    `${described(owner)} runs already, at ${url}: ${path} is a copy of its data directory`,
    "A member runs once. For a further member: metastore member add, then start with an empty --data-dir and " +
      `--initial-cluster-state=existing. To move ${nameOf(owner)} here, stop it there first.`,
  );
}

function nameOf({ name, id }: Member): string {
  return name === "" ? id.toString(16) : name;
}

function described(member: Member): string {
  return `member ${nameOf(member)} (${member.peerUrls.join(",")})`;
}

function shareUrl(left: Pick<InitialMember, "peerUrls">, right: Pick<InitialMember, "peerUrls">): boolean {
  const urls = new Set(left.peerUrls.map(comparableUrl));
  return right.peerUrls.some((url) => urls.has(comparableUrl(url)));
}
