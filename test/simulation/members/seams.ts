/** The points at which the simulator can inject bugs into a member. */

import type { Fs } from "../../../src/lib/fs/fs.ts";
import type { InitialMember } from "../../../src/server/config/sections/members.ts";
import type { Lessor } from "../../../src/server/lease/index.ts";
import type { CommitListener } from "../../../src/server/mvcc/index.ts";
import type {
  IdentityInfo,
  MemberNode,
  MemberWal,
  PeerNetwork,
  RecoveredState,
} from "../../../src/server/node/index.ts";
import type { FetchMembers } from "../../../src/server/peer/index.ts";
import type { StateMachine } from "../../../src/server/state/index.ts";

/** The part of a member's API that simulated clients use. */
export type ClientSide = Pick<
  MemberNode,
  | "memberId"
  | "leaderId"
  | "state"
  | "kv"
  | "watchHub"
  | "proposer"
  | "reads"
  | "leases"
  | "members"
  | "leaderTransfer"
>;

/**
 * Hooks that wrap or replace production components with faulty ones. The invariant checks sit outside these
 * wrappers, so they observe what the faulty member really does.
 */
export interface Seams {
  readonly fs?: (fs: Fs) => Fs;
  readonly log?: (log: MemberWal) => MemberWal;
  readonly recovered?: (recovered: RecoveredState) => RecoveredState;
  readonly network?: (network: PeerNetwork, memberId: bigint) => PeerNetwork;
  readonly identityInfo?: (identityInfo: IdentityInfo) => IdentityInfo;
  /** Changes the name and peer URLs that are checked against the data directory. */
  readonly self?: (self: InitialMember) => InitialMember;
  /** Wraps the query that detects another process running as the same member. */
  readonly fetchMembers?: (fetchMembers: FetchMembers) => FetchMembers;
  readonly lessor?: (lessor: Lessor) => Lessor;
  readonly state?: (state: StateMachine) => void;
  readonly notify?: (notify: CommitListener, compactRevision: () => number) => CommitListener;
  readonly client?: (node: ClientSide) => ClientSide;
}
