/**
 * Decodes log entries, and decides what happens to those that cannot be decoded.
 *
 * A correct member never proposes a malformed entry, but log entries are permanent, so one that got into the
 * log must not stop the cluster. Every member ignores it. A well-formed entry with an unknown field is
 * different, because it probably comes from a newer build. Skipping it would make this member diverge from
 * members that understand it, so it is a fatal error.
 */

import {
  decodeMemberChange,
  decodeProposedCommand,
  type ProposedCommand,
  Reader,
  UnknownFieldError,
} from "../../codec/index.ts";
import { DecodeError } from "../../lib/errors.ts";
import { type ConfChange, decodeConfChange } from "../raft/index.ts";
import { specOf } from "./commands/command-table.ts";
import { isStorable } from "./stamps.ts";

/**
 * Decodes the state machine command in a Raft log entry. Returns undefined if the entry is malformed.
 * @throws DecodeError if the entry is well formed but cannot be decoded because of an unknown field. A newer
 *   version of MetaStore probably wrote it.
 */
export function decodeCommandEntry(data: Uint8Array): ProposedCommand | undefined {
  return decodeOrIgnore(decodeValidCommand, data, data);
}

/**
 * Returns the membership change in an entry, or undefined if the entry is malformed.
 * @throws DecodeError if the change is well formed but has an unknown field, which suggests a newer build.
 */
export function decodeConfChangeEntry(data: Uint8Array): ConfChange | undefined {
  return decodeOrIgnore(decodeValidChange, data, data.subarray(CONTEXT_OFFSET));
}

/**
 * Byte offset of the context field in an encoded Raft ConfChange. The context holds the server's own details
 * of the membership change.
 */
const CONTEXT_OFFSET = 9;

function decodeValidCommand(data: Uint8Array): ProposedCommand {
  const proposed = decodeProposedCommand(data);
  const { command, origin } = proposed;
  if (!specOf(command).isWellFormed(command) || (origin !== undefined && !isStorable(origin)))
    throw new DecodeError(`a ${command.kind} command in a Raft log entry has invalid arguments`);
  return proposed;
}

function decodeValidChange(data: Uint8Array): ConfChange {
  const change = decodeConfChange(data);
  decodeMemberChange(change.context);
  return change;
}

function decodeOrIgnore<T>(
  decode: (data: Uint8Array) => T,
  data: Uint8Array,
  message: Uint8Array,
): T | undefined {
  try {
    return decode(data);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    if (error instanceof UnknownFieldError && isMessage(message)) throw error;
    return undefined;
  }
}

/** Returns whether the bytes are a well-formed sequence of protobuf fields. */
function isMessage(bytes: Uint8Array): boolean {
  const reader = new Reader(bytes);
  try {
    while (reader.hasMore) reader.skip(reader.tag());
    return true;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}
