/**
 * The ids of a watch's Server-Sent Events. An id is a position in the stream. It refers only to replicated
 * state, so a client can resume from it on any member.
 */

import { type ByteString, fromBytes, toBytes } from "../../../../../lib/bytes.ts";

/**
 * Maximum number of a key's bytes in a watch's event id. A whole key could make the Last-Event-ID header too large.
 */
const KEY_BYTES_MAX = 48;

/**
 * A position in a watch's stream of changes. The client has received all changes up to `revision`, and the first
 * `count` events of the next revision.
 */
export interface ChangePosition {
  readonly phase: "changes";
  readonly revision: number;
  readonly count: number;
}

/**
 * A position in a watch stream while the keys that existed at `revision` are being sent (`?initial`). The client has
 * received all keys before `from`, and the next `count` keys. `from` does not include the watched prefix.
 */
export interface InitialPosition {
  readonly phase: "initial";
  readonly revision: number;
  readonly count: number;
  readonly from: ByteString;
}

/** A position. One that a client has sent also names the timeline that its revision belongs to. */
export type Position = (ChangePosition | InitialPosition) & { readonly timelineId?: string };

/** The event id that marks a watch as impossible to resume. A reconnect with this id gets status 410. */
export const ENDED_ID = "ended";

/** Returns the stream position of a client that has received all changes up to `revision`. */
export function afterRevision(revision: number): ChangePosition {
  return { phase: "changes", revision, count: 0 };
}

/**
 * Advances a watch stream's position past one existing key (`?initial`). `suffix` is that key without the watched
 * prefix.
 */
export function afterInitialKey(position: InitialPosition, suffix: ByteString): InitialPosition {
  const from = suffix.slice(0, KEY_BYTES_MAX) as ByteString;
  return { ...position, from, count: from === position.from ? position.count + 1 : 1 };
}

/**
 * Formats a position in a watch stream as an event id: `REVISION`, `REVISION+COUNT`, or `REVISION+COUNT@KEY` while
 * the existing keys are being sent (`?initial`). A dot and the ID of the timeline follow.
 */
export function formatEventId(position: Position, timelineId = ""): string {
  const { revision, count } = position;
  const timeline = timelineId && `.${timelineId}`;
  if (position.phase === "initial")
    return `${revision}+${count}@${toBytes(position.from).toString("base64url")}${timeline}`;
  return count === 0 ? `${revision}${timeline}` : `${revision}+${count}${timeline}`;
}

/** Returns the position that an id stands for, or undefined if the id is malformed. */
export function parseEventId(id: string): Position | undefined {
  const [, revision, count = "0", key, timelineId] =
    /^(\d{1,16})(?:\+(\d{1,15})(?:@([\w-]{0,64}))?)?(?:\.([\da-f]{16}))?$/.exec(id) ?? [];
  const numbers = { revision: Number(revision), count: Number(count), ...(timelineId && { timelineId }) };
  if (!(numbers.revision < Number.MAX_SAFE_INTEGER)) return undefined;
  if (key === undefined) return { phase: "changes", ...numbers };
  // A read at revision 0 would return the latest values.
  if (numbers.revision === 0) return undefined;
  return { phase: "initial", ...numbers, from: fromBytes(Buffer.from(key, "base64url")) };
}
