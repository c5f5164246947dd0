/** Helpers for creating and classifying Raft messages. */

import { type Message, type MessageType, messageType, NONE } from "./types.ts";

const blank: Message = {
  type: messageType.hup,
  to: NONE,
  from: NONE,
  term: 0,
  logTerm: 0,
  index: 0,
  entries: [],
  commit: 0,
  reject: false,
  rejectHint: 0,
  readTerm: 0,
  context: new Uint8Array(0),
  hardState: undefined,
  snapshot: undefined,
  responses: [],
};

/** The fields to set on a new message. Omitted fields get their zero value. */
export type MessageFields = Partial<Message> & Pick<Message, "type">;

/**
 * Creates a message. Every message has all fields in the same order, so that V8 sees a single object shape.
 */
export function makeMessage(fields: MessageFields): Message {
  return { ...blank, ...fields };
}

const typeNames = new Map(Object.entries(messageType).map(([name, type]) => [type, name]));

/** Returns the key of a type in `messageType`, such as "appResp". */
export function messageTypeName(type: MessageType): string {
  return typeNames.get(type)!;
}

const localTypes: ReadonlySet<MessageType> = new Set([
  messageType.hup,
  messageType.beat,
  messageType.unreachable,
  messageType.snapStatus,
  messageType.checkQuorum,
  messageType.storageAppend,
  messageType.storageAppendResp,
  messageType.storageApply,
  messageType.storageApplyResp,
]);

const responseTypes: ReadonlySet<MessageType> = new Set([
  messageType.appResp,
  messageType.voteResp,
  messageType.heartbeatResp,
  messageType.unreachable,
  messageType.readIndexResp,
  messageType.preVoteResp,
  messageType.storageAppendResp,
  messageType.storageApplyResp,
]);

/**
 * Returns true for Raft message types that are used only within one member, such as election timeouts and
 * requests to write to storage. The exception is `forgetLeader`, for which it returns false.
 */
export function isLocalMessage(type: MessageType): boolean {
  return localTypes.has(type);
}

export function isResponseMessage(type: MessageType): boolean {
  return responseTypes.has(type);
}
