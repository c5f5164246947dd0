import { type Entry, entryType } from "../../../src/server/raft/index.ts";
import { encodeCommand, type StateMachine } from "../../../src/server/state/index.ts";

/**
 * Returns the proposals that a member forwarded after a snapshot of its virtual machine was taken, and forgot when it was reverted.
 *
 * The simulator cannot copy a heap. It pauses the member at the moment of the snapshot, gives these proposals to the leader, and
 * resumes the member, which then uses the same ids again. The proposals are empty transactions, so that the histories of the
 * clients stay complete. The discarded period includes no acknowledgements or votes: Raft does not tolerate losing those.
 */
export function discardedProposals(
  memberId: bigint,
  state: StateMachine,
  count: number,
): Pick<Entry, "type" | "data">[] {
  const run = { proposer: memberId, incarnationId: state.incarnationOf(memberId) };
  const first = state.lastSequenceOf(run) + 1;
  const request = { compare: [], success: [], failure: [] };
  return Array.from({ length: count }, (_, i) => ({
    type: entryType.normal,
    data: encodeCommand({ ...run, sequence: first + i }, { kind: "txn", request }),
  }));
}
