/**
 * Types of Raft configuration changes (membership changes) and their encoding as log entries. The types
 * mirror `ConfChange` and `ConfChangeV2` of etcd-io/raft, but the byte layout is MetaStore's own.
 */

import { DecodeError } from "../../../lib/errors.ts";
import { type Entry, entryType } from "../types.ts";

export const confChangeType = { addNode: 0, removeNode: 1, updateNode: 2, addLearnerNode: 3 } as const;
export type ConfChangeType = (typeof confChangeType)[keyof typeof confChangeType];

/**
 * A configuration change that affects one member (V1). `context` is opaque to Raft; the server uses it for
 * details such as the member's URLs.
 */
export interface ConfChange {
  readonly type: ConfChangeType;
  /**
   * Id of the affected member. The application passes 0 to turn a change that it has rejected into a no-op.
   */
  readonly nodeId: bigint;
  readonly context: Uint8Array;
}

/**
 * Controls whether a ConfChangeV2 uses joint consensus.
 *
 * - `auto`: only for two or more changes. The joint configuration is left automatically.
 * - `jointImplicit`: always. The joint configuration is left automatically.
 * - `jointExplicit`: always. The application must propose an empty change to leave the joint configuration.
 */
export const confChangeTransition = { auto: 0, jointImplicit: 1, jointExplicit: 2 } as const;
export type ConfChangeTransition = (typeof confChangeTransition)[keyof typeof confChangeTransition];

export type ConfChangeSingle = Pick<ConfChange, "type" | "nodeId">;

/**
 * A configuration change that affects any number of members (V2), using joint consensus if necessary. An
 * empty list of changes with the `auto` transition leaves the current joint configuration.
 */
export interface ConfChangeV2 {
  readonly transition: ConfChangeTransition;
  readonly changes: readonly ConfChangeSingle[];
  readonly context: Uint8Array;
}

const HEADER_BYTES = 9;
const V2_HEADER_BYTES = 5;

/** Encodes a V1 configuration change as type (1 byte), node id (8 bytes, big-endian) and context. */
export function encodeConfChange(change: ConfChange): Uint8Array {
  const bytes = new Uint8Array(HEADER_BYTES + change.context.length);
  bytes[0] = change.type;
  new DataView(bytes.buffer).setBigUint64(1, change.nodeId);
  bytes.set(change.context, HEADER_BYTES);
  return bytes;
}

/** Decodes a V1 configuration change. Throws DecodeError if the bytes are malformed. */
export function decodeConfChange(bytes: Uint8Array): ConfChange {
  const type = bytes[0];
  if (type === undefined || type > confChangeType.addLearnerNode || bytes.length < HEADER_BYTES) {
    throw new DecodeError(`membership change of ${bytes.length} bytes is malformed`);
  }
  return {
    type: type as ConfChangeType,
    nodeId: viewOf(bytes).getBigUint64(1),
    context: bytes.subarray(HEADER_BYTES),
  };
}

/**
 * Encodes a V2 change as transition (1 byte), number of changes (4 bytes, big-endian), the changes, and
 * context. Each change is a type (1 byte) and a node id (8 bytes, big-endian). A change that only leaves the
 * joint configuration and has no context is encoded as an empty array.
 */
export function encodeConfChangeV2(change: ConfChangeV2): Uint8Array {
  const { transition, changes, context } = change;
  if (transition === confChangeTransition.auto && changes.length === 0 && context.length === 0) {
    return new Uint8Array(0);
  }
  const contextAt = V2_HEADER_BYTES + changes.length * HEADER_BYTES;
  const bytes = new Uint8Array(contextAt + context.length);
  const view = viewOf(bytes);
  bytes[0] = transition;
  view.setUint32(1, changes.length);
  for (const [i, { type, nodeId }] of changes.entries()) {
    const at = V2_HEADER_BYTES + i * HEADER_BYTES;
    bytes[at] = type;
    view.setBigUint64(at + 1, nodeId);
  }
  bytes.set(context, contextAt);
  return bytes;
}

/** Decodes a V2 configuration change. Throws DecodeError if the bytes are malformed. */
export function decodeConfChangeV2(bytes: Uint8Array): ConfChangeV2 {
  if (bytes.length === 0) return { transition: confChangeTransition.auto, changes: [], context: bytes };
  const malformed = () => new DecodeError(`V2 membership change of ${bytes.length} bytes is malformed`);
  const transition = bytes[0]!;
  if (bytes.length < V2_HEADER_BYTES || transition > confChangeTransition.jointExplicit) throw malformed();
  const view = viewOf(bytes);
  const count = view.getUint32(1);
  const contextAt = V2_HEADER_BYTES + count * HEADER_BYTES;
  if (contextAt > bytes.length) throw malformed();
  const changes: ConfChangeSingle[] = [];
  for (let at = V2_HEADER_BYTES; at < contextAt; at += HEADER_BYTES) {
    const type = bytes[at]!;
    if (type > confChangeType.addLearnerNode) throw malformed();
    changes.push({ type: type as ConfChangeType, nodeId: view.getBigUint64(at + 1) });
  }
  return {
    transition: transition as ConfChangeTransition,
    changes,
    context: bytes.subarray(contextAt),
  };
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

export function isV2(change: ConfChange | ConfChangeV2): change is ConfChangeV2 {
  return "changes" in change;
}

/** Converts a V1 configuration change to the equivalent V2 change. Returns a V2 change as it is. */
export function asV2(change: ConfChange | ConfChangeV2): ConfChangeV2 {
  if (isV2(change)) return change;
  const { type, nodeId, context } = change;
  return { transition: confChangeTransition.auto, changes: [{ type, nodeId }], context };
}

/**
 * Decodes the change in an entry of type confChange or confChangeV2. Throws DecodeError if the data is
 * malformed.
 */
export function confChangeOf(entry: Pick<Entry, "type" | "data">): ConfChange | ConfChangeV2 {
  return entry.type === entryType.confChange ? decodeConfChange(entry.data) : decodeConfChangeV2(entry.data);
}

/** Returns true if the change uses joint consensus. */
export function entersJoint({ transition, changes }: ConfChangeV2): boolean {
  return transition !== confChangeTransition.auto || changes.length > 1;
}

/**
 * Returns true if the leader automatically leaves the joint configuration that this change enters, once the
 * change is applied.
 */
export function isAutoLeave({ transition }: ConfChangeV2): boolean {
  return transition !== confChangeTransition.jointExplicit;
}

/** Returns true if the change only leaves the current joint configuration. */
export function leavesJoint({ transition, changes }: ConfChangeV2): boolean {
  return transition === confChangeTransition.auto && changes.length === 0;
}
