import type { Fs } from "../../../src/lib/fs/fs.ts";
import type { InitialMember } from "../../../src/server/config/sections/members.ts";
import type { Lessor } from "../../../src/server/lease/index.ts";
import type { CommitListener } from "../../../src/server/mvcc/index.ts";
import type { IdentityInfo, NodeOptions, PeerNetwork, ServerNode } from "../../../src/server/node/index.ts";
import type { FetchMembers } from "../../../src/server/peer/index.ts";
import type { StateMachine } from "../../../src/server/state/index.ts";

export type MemberLog = NodeOptions["wal"];

/** The member as clients of the simulation use it. */
export type ClientSide = Pick<
  ServerNode,
  | "propose"
  | "readBarrier"
  | "kv"
  | "watchHub"
  | "leaseGrant"
  | "leaseRenew"
  | "leaseTimeToLive"
  | "memberAdd"
  | "memberRemove"
  | "memberPromote"
  | "memberUpdate"
  | "moveLeader"
  | "memberId"
  | "leaderId"
  | "members"
>;

/**
 * Where a planted bug gets between the parts of a member: each takes a production object and gives one that does
 * wrong. What the world observes is what the members then do, so the observers sit outside of these.
 */
export interface Seams {
  readonly fs?: (fs: Fs) => Fs;
  readonly log?: (log: MemberLog) => MemberLog;
  readonly recovered?: (recovered: NodeOptions["recovered"]) => NodeOptions["recovered"];
  readonly network?: (network: PeerNetwork, memberId: bigint) => PeerNetwork;
  readonly past?: (past: IdentityInfo) => IdentityInfo;
  /** As whom the flags name this member, when they are held against its directory. */
  readonly self?: (self: InitialMember) => InitialMember;
  /** Asks where another process runs as the same member. */
  readonly ask?: (ask: FetchMembers) => FetchMembers;
  readonly lessor?: (lessor: Lessor) => Lessor;
  readonly state?: (state: StateMachine) => void;
  readonly notify?: (notify: CommitListener, compactRevision: () => number) => CommitListener;
  readonly client?: (node: ClientSide) => ClientSide;
}
