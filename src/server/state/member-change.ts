import { decoder, encoder, type Reader, type Writer } from "../../codec/index.ts";
import { DecodeError } from "../../lib/errors.ts";
import { type ConfChange, confChangeType, LOCAL_APPEND, LOCAL_APPLY, NONE } from "../raft/index.ts";
import type { CommandId } from "./command-codec.ts";
import { UnknownFieldError } from "./unknown-field.ts";

/** What a membership change of the log says beside its type and the member's id: the context of the ConfChange. */
export interface MemberChange {
  /** Who waits for the answer; all zero when nobody does. */
  readonly id: CommandId;
  readonly peerUrls: readonly string[];
  /** A voter is made of a learner that is there already. */
  readonly isPromotion: boolean;
  /** How many learners there may be, as its proposer was told; 0: not checked. In the log, so that all members agree. */
  readonly learnersMax: number;
  /** A learner of which the leader makes a voter by itself, once it has caught up. */
  readonly isPendingVoter: boolean;
}

const noCommandId: CommandId = { proposer: 0n, incarnationId: 0, sequence: 0 };

/** The bytes of a change (proto/metastore.proto, MemberChange). */
export const encodeMemberChange = encoder((writer: Writer, change: MemberChange) => {
  writer.bool(0x38, change.isPendingVoter);
  writer.int64(0x30, change.learnersMax);
  writer.bool(0x28, change.isPromotion);
  writer.texts(0x22, change.peerUrls);
  writer.int64(0x18, change.id.sequence);
  writer.int64(0x10, change.id.incarnationId);
  writer.bigUint64(0x08, change.id.proposer);
});

/** Throws DecodeError, also for a field this version does not know, as for commands. */
export const decodeMemberChange = decoder((reader: Reader): MemberChange => {
  let proposer = 0n;
  let incarnationId = 0;
  let sequence = 0;
  const peerUrls: string[] = [];
  let isPromotion = false;
  let learnersMax = 0;
  let isPendingVoter = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) proposer = reader.bigUint64();
    else if (tag === 0x10) incarnationId = reader.uint64();
    else if (tag === 0x18) sequence = reader.uint64();
    else if (tag === 0x22) peerUrls.push(reader.text());
    else if (tag === 0x28) isPromotion = reader.bool();
    else if (tag === 0x30) learnersMax = reader.int64();
    else if (tag === 0x38) isPendingVoter = reader.bool();
    else throw new UnknownFieldError("a member change", tag);
  }
  return { id: { proposer, incarnationId, sequence }, peerUrls, isPromotion, learnersMax, isPendingVoter };
});

/**
 * The bytes of a change that another member asks for. Throws DecodeError also for what none can have meant: few bytes that a
 * stranger has sent are enough for a change, and a voter that nobody can reach stops the cluster.
 */
export function decodeForwardedChange({ type, nodeId, context }: ConfChange): MemberChange {
  const change = decodeMemberChange(context);
  if (nodeId === NONE || nodeId === LOCAL_APPEND || nodeId === LOCAL_APPLY) {
    throw new DecodeError("a membership change is of no member");
  }
  const isAddressed = type !== confChangeType.removeNode && !change.isPromotion;
  if (isAddressed && change.peerUrls.length === 0) {
    throw new DecodeError("a membership change leaves a member without peer URLs");
  }
  return change;
}

/** A change that nobody waits for yet: who puts it into the log says who does. */
export function encodeProposedChange(change: Omit<MemberChange, "id">): Uint8Array {
  return encodeMemberChange({ ...change, id: noCommandId });
}

/** Of the first members of a cluster. */
export function encodePeerUrls(peerUrls: readonly string[]): Uint8Array {
  return encodeProposedChange({ peerUrls, isPromotion: false, learnersMax: 0, isPendingVoter: false });
}
