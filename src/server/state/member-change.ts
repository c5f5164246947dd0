/**
 * Encodes and decodes the application data of a membership change, which Raft carries as the context of a
 * ConfChange.
 */

import { decoder, encoder, type Reader, type Writer } from "../../codec/index.ts";
import { DecodeError } from "../../lib/errors.ts";
import { type ConfChange, confChangeType, LOCAL_APPEND, LOCAL_APPLY, NONE } from "../raft/index.ts";
import type { CommandId } from "./command.ts";
import { UnknownFieldError } from "./unknown-field.ts";

/** The details of a membership change, in addition to the type and member id in its ConfChange. */
export interface MemberChange {
  /**
   * The id of the Raft proposal for this membership change. The proposing member uses it to find the client
   * request to respond to. The id is all zeros for the changes that add a cluster's initial members.
   */
  readonly id: CommandId;
  readonly peerUrls: readonly string[];
  /** True if this membership change promotes an existing learner to a voter. */
  readonly isPromotion: boolean;
  /**
   * Maximum number of learners, as configured on the member that proposed this change, or 0 for no limit.
   * Learners that await automatic promotion do not count. The limit is stored in the log entry so that all
   * members enforce the same value.
   */
  readonly learnersMax: number;
  /** Whether the leader promotes this learner automatically once it has caught up. */
  readonly isPendingVoter: boolean;
}

const noCommandId: CommandId = { proposer: 0n, incarnationId: 0, sequence: 0 };

/** Encodes a membership change as the `MemberChange` message of `proto/metastore.proto`. */
export const encodeMemberChange = encoder((writer: Writer, change: MemberChange) => {
  writer.bool(0x38, change.isPendingVoter);
  writer.int64(0x30, change.learnersMax);
  writer.bool(0x28, change.isPromotion);
  writer.texts(0x22, change.peerUrls);
  writer.int64(0x18, change.id.sequence);
  writer.int64(0x10, change.id.incarnationId);
  writer.bigUint64(0x08, change.id.proposer);
});

/** Decodes a membership change. Throws DecodeError if the data is malformed or has an unknown field. */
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
 * Decodes and validates a membership change that another member has forwarded. A few arbitrary bytes can
 * decode as a change, and adding an unreachable voter could stop the cluster.
 * @throws DecodeError if the change is malformed, has a reserved member id, or leaves a member without peer
 *   URLs.
 */
export function decodeForwardedChange({ type, nodeId, context }: ConfChange): MemberChange {
  const change = decodeMemberChange(context);
  if (nodeId === NONE || nodeId === LOCAL_APPEND || nodeId === LOCAL_APPLY) {
    throw new DecodeError("membership change has a reserved member id");
  }
  const isAddressed = type !== confChangeType.removeNode && !change.isPromotion;
  if (isAddressed && change.peerUrls.length === 0) {
    throw new DecodeError("membership change leaves a member without peer URLs");
  }
  return change;
}

/**
 * Encodes a membership change with an all-zero proposal id. The member that proposes the change to Raft fills
 * in the real id.
 */
export function encodeProposedChange(change: Omit<MemberChange, "id">): Uint8Array {
  return encodeMemberChange({ ...change, id: noCommandId });
}

/** Encodes the membership change that adds one of a cluster's initial members. */
export function encodePeerUrls(peerUrls: readonly string[]): Uint8Array {
  return encodeProposedChange({ peerUrls, isPromotion: false, learnersMax: 0, isPendingVoter: false });
}
