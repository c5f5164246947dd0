/**
 * Encodes and decodes the application data of a membership change, which Raft carries as the context of a
 * ConfChange.
 */

import { decodeMemberChange, encodeMemberChange, type MemberChange } from "../../codec/index.ts";
import { DecodeError } from "../../lib/errors.ts";
import { type ConfChange, confChangeType, LOCAL_APPEND, LOCAL_APPLY, NONE } from "../raft/index.ts";
import { noCommandId } from "./command.ts";

export { decodeMemberChange, encodeMemberChange, type MemberChange };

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
