/**
 * Lets an operator correct the cluster flags after a failed first start, without deleting the data directory
 * by hand. If the flags have changed and the directory was never used, it is re-created.
 */

import type { MemberIdentity } from "../storage/index.ts";
import type { ClusterStart } from "./cluster-bootstrap.ts";
import type { MemberStorage } from "./open-storage.ts";

/**
 * The result of opening a member's storage at startup. On a first start, `begin` says whether to bootstrap a
 * new cluster or join an existing one. On an ordinary restart, `begin` is undefined.
 */
export interface OpenedMember {
  readonly storage: MemberStorage;
  readonly begin: ClusterStart | undefined;
}

/**
 * Opens the member's storage and, on a first start, decides whether to bootstrap a new cluster or join one.
 *
 * If an earlier start created the data directory but never saw an election, the flags are evaluated again.
 * The directory is re-created if they now produce different member or cluster ids.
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
  const { opened, identity, isPristine } = storage;
  const isEmpty = opened.snapshotRecord === undefined && opened.entries.length === 0;
  if (begin !== undefined || !(isEmpty || isPristine)) return { storage, begin };
  try {
    begin = await decide();
  } catch (error) {
    // With a log, the member can restart and wait for the peers listed there. Without one, fail as if there
    // were no directory.
    if (!isEmpty) return { storage, begin: undefined };
    if (isPristine) storage.discardOnClose();
    await storage.close();
    throw error;
  }
  // Join instead, because bootstrapping would reset the persisted term and vote.
  if (!isPristine && begin.kind === "bootstrap") begin = { kind: "join", identity, members: begin.members };
  if (!isPristine || isSame(begin.identity, identity)) return { storage, begin };
  storage.discardOnClose();
  await storage.close();
  return { storage: await open(identify), begin };
}

function isSame(left: MemberIdentity, right: MemberIdentity): boolean {
  return left.clusterId === right.clusterId && left.memberId === right.memberId;
}
