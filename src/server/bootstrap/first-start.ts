import type { MemberIdentity } from "../storage/index.ts";
import type { ClusterStart } from "./cluster-bootstrap.ts";
import type { MemberStorage } from "./open-storage.ts";

/** What a member keeps, and how it begins; undefined: as its log says. */
export interface OpenedMember {
  readonly storage: MemberStorage;
  readonly begin: ClusterStart | undefined;
}

/**
 * A directory that has promised nothing is as none: where the flags make another member by now, since an earlier start had a
 * mistake in them and was ended, it is made anew. Throws what `open` and `decide` throw.
 */
export async function openByFlags(
  open: (identify: () => Promise<MemberIdentity>) => Promise<MemberStorage>,
  decide: () => Promise<ClusterStart>,
): Promise<OpenedMember> {
  let begin: ClusterStart | undefined;
  const identify = async (): Promise<MemberIdentity> => {
    begin ??= await decide();
    return begin.identity;
  };
  const storage = await open(identify);
  const { opened, identity, hasPromisedNothing } = storage;
  const isEmpty = opened.snapshotRecord === undefined && opened.entries.length === 0;
  if (begin !== undefined || !(isEmpty || hasPromisedNothing)) return { storage, begin };
  try {
    begin = await decide();
  } catch (error) {
    // Its log knows whom to wait for; without one it is refused as where there is no directory.
    if (!isEmpty) return { storage, begin: undefined };
    if (hasPromisedNothing) storage.giveUp();
    await storage.close();
    throw error;
  }
  // Beginning a cluster would take back its term and its vote.
  if (!hasPromisedNothing && begin.kind === "bootstrap")
    begin = { kind: "join", identity, members: begin.members };
  if (!hasPromisedNothing || isSame(begin.identity, identity)) return { storage, begin };
  storage.giveUp();
  await storage.close();
  return { storage: await open(identify), begin };
}

function isSame(left: MemberIdentity, right: MemberIdentity): boolean {
  return left.clusterId === right.clusterId && left.memberId === right.memberId;
}
