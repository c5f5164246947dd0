/**
 * The rules for Raft messages that travel between members: which types are allowed, and how large a message is. The
 * generated codecs of proto/peer.proto call the checks.
 */

import type { Writer } from "../../../codec/index.ts";
import { assert } from "../../../lib/assert.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { type EntryType, entryType, type Message, type MessageType, messageType } from "../../raft/index.ts";

/** The message types that members send to each other. All other types are local to one member. */
const peerMessageTypes = new Set<number>([
  messageType.prop,
  messageType.app,
  messageType.appResp,
  messageType.vote,
  messageType.voteResp,
  messageType.snap,
  messageType.heartbeat,
  messageType.heartbeatResp,
  messageType.transferLeader,
  messageType.timeoutNow,
  messageType.readIndex,
  messageType.readIndexResp,
  messageType.preVote,
  messageType.preVoteResp,
]);

/** Returns true if messages of this type may be sent between members. */
export function isPeerMessageType(type: number): type is MessageType {
  return peerMessageTypes.has(type);
}

/** Returns the approximate encoded size of the message, in bytes. */
export function messageBytes(message: Message): number {
  let bytes = 48 + message.context.length;
  for (const entry of message.entries) bytes += entry.data.length + 16;
  return bytes;
}

export function writeMessageType(writer: Writer, tag: number, type: MessageType): void {
  assert(isPeerMessageType(type), "cannot encode a Raft message for a peer: its type is for local use only");
  writer.int64(tag, type);
}

/** Completes a decoded message with the properties that are never sent. Throws DecodeError if its type is local. */
export function toRaftMessage(
  sent: Omit<Message, "type" | "hardState" | "responses"> & { readonly type: number },
): Message {
  const { type } = sent;
  if (!isPeerMessageType(type)) throw new DecodeError(`message type ${type} is not allowed between members`);
  // The properties are in the same order as in Raft's own messages, so that all have one hidden class.
  return {
    type,
    to: sent.to,
    from: sent.from,
    term: sent.term,
    logTerm: sent.logTerm,
    index: sent.index,
    entries: sent.entries,
    commit: sent.commit,
    reject: sent.reject,
    rejectHint: sent.rejectHint,
    readTerm: sent.readTerm,
    context: sent.context,
    hardState: undefined,
    snapshot: sent.snapshot,
    responses: [],
  };
}

export function toEntryType(type: number = entryType.normal): EntryType {
  if (type < 0 || type > entryType.confChangeV2) throw new DecodeError(`unknown entry type ${type}`);
  return type as EntryType;
}
