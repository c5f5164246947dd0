import { Reader } from "../../codec/index.ts";
import { DecodeError } from "../../lib/errors.ts";
import { type ConfChange, decodeConfChange } from "../raft/index.ts";
import { decodeCommand, type ProposedCommand } from "./command-codec.ts";
import { decodeMemberChange } from "./member-change.ts";
import { UnknownFieldError } from "./unknown-field.ts";

/**
 * What entries of the log mean that cannot be decoded. No version writes them, but before proposals of others were
 * checked a stranger could bring them into the log, and a log is for ever: they mean nothing, on every member alike. What
 * looks like the work of a newer version is another matter: to pass over it would be to apply something else than the
 * members that understand it, so it stops this one.
 */

/** Undefined: it means nothing. Throws DecodeError for a command of a newer version. */
export function decodeCommandEntry(data: Uint8Array): ProposedCommand | undefined {
  return decodeOrIgnore(decodeValidCommand, data, data);
}

/** Undefined: it means nothing. Throws DecodeError for a change of a newer version. */
export function decodeConfChangeEntry(data: Uint8Array): ConfChange | undefined {
  return decodeOrIgnore(decodeValidChange, data, data.subarray(CONTEXT_OFFSET));
}

/** Where raft's part of a membership change ends, and ours begins. */
const CONTEXT_OFFSET = 9;

function decodeValidCommand(data: Uint8Array): ProposedCommand {
  const proposed = decodeCommand(data);
  const { command } = proposed;
  if (command.kind === "leaseGrant" && (command.id === 0n || command.ttl <= 0)) {
    throw new DecodeError("a lease grant has no id or no TTL");
  }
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

/** Whether all of it is fields, as every version writes them. */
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
