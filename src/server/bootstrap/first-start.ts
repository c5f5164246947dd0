/**
 * Lets an operator correct the flags after a failed first start without deleting the data directory by hand.
 */

import type { MemberIdentity } from "../storage/index.ts";
import type { ClusterStart } from "./cluster-bootstrap.ts";
import type { MemberStorage } from "./open-storage.ts";

/** A member's opened storage, and how it starts. `begin` is undefined if it restarts from its log. */
export interface OpenedMember {
  readonly storage: MemberStorage;
  readonly begin: ClusterStart | undefined;
}

/**
 * Opens the storage, and decides how to start if the directory is new or unused. A directory is unused if its
 * member was not restored and has never seen an election. If the flags now produce a different identity, an unused
 * directory is discarded and created again. Errors from `open` and `decide` propagate.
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
