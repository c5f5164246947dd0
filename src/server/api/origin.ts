/**
 * Determines what a write's log entry says about its author, note and operation. The author comes only from verified
 * credentials and from the connection, never from a header. A client without credentials can add an unverified
 * name, which is stored with its address.
 */

import { isUtf8 } from "node:buffer";
import {
  authorHeader,
  joinAuthor,
  noOperationsText,
  noteHeader,
  operationHeader,
  operationProblemOf,
  storedOperation,
} from "../../lib/api/stamp.ts";
import { type ByteString, EMPTY, fromBytes } from "../../lib/bytes.ts";
import { grpcCode, StatusError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { Caller } from "../auth/index.ts";
import { authorKind, type Origin, toAuthor } from "../state/index.ts";
import type { CallContext } from "./transport/transport.ts";

/** The limit of a header with percent-encoded text, and the words for that text in an error. */
interface HeaderFormat {
  readonly subject: string;
  readonly sizeBytesMax: number;
}

const NOTE_FORMAT = { subject: `the note in ${noteHeader}`, sizeBytesMax: limits.noteBytesMax };
const NAME_FORMAT = { subject: `the name in ${authorHeader}`, sizeBytesMax: limits.unverifiedNameBytesMax };

/**
 * Returns the origin of a client's write, or undefined if `caller` says everything.
 *
 * @param caller - The authenticated user that the log entry names, if any.
 * @param support - A cluster with a member that cannot read operations has never had them, so the write is made without one.
 * @throws StatusError if the note or the operation is invalid, if the unverified name is used and is invalid, or if it is unknown
 *   whether every member reads operations. Dropping one could then make the undo of a script silently partial.
 */
export function originOf(
  call: CallContext,
  caller: Caller | undefined,
  support: { readonly isComplete: boolean; readonly isLacking?: boolean },
): Origin | undefined {
  const note = noteOf(call);
  const operation = operationOf(call);
  if (operation !== EMPTY && support.isComplete) return { ...authoredOrigin(call, caller, note), operation };
  if (operation !== EMPTY && !support.isLacking) {
    const text = `${noOperationsText.upgrade}; start the member that is down, or remove it`;
    throw new StatusError(grpcCode.failedPrecondition, text);
  }
  return caller !== undefined && note === EMPTY ? undefined : authoredOrigin(call, caller, note);
}

function authoredOrigin(call: CallContext, caller: Caller | undefined, note: ByteString): Origin {
  if (caller !== undefined) return { authorKind: 0, author: EMPTY, note };
  const { commonName, peer } = call;
  if (commonName) return { authorKind: authorKind.certificate, author: toAuthor(commonName), note };
  const address = peer.slice(0, peer.lastIndexOf(":"));
  const author = joinAuthor(address, unverifiedNameOf(call)) as ByteString;
  return { authorKind: authorKind.address, author, note };
}

/** Returns whether a call has neither an authenticated user nor a verified certificate name. */
export function isAnonymous({ commonName }: CallContext, users: { readonly isEnabled: boolean }): boolean {
  return !users.isEnabled && !commonName;
}

/**
 * Returns the note of a call in UTF-8. It is empty if the call has none.
 *
 * @throws StatusError if the note is too long or is not percent-encoded UTF-8.
 */
export function noteOf({ metadata }: Pick<CallContext, "metadata">): ByteString {
  return decodeHeader(metadata.get(noteHeader), NOTE_FORMAT);
}

/**
 * Returns the operation of a call as it is stored. It is empty if the call has none.
 *
 * @throws StatusError if the header is invalid.
 */
export function operationOf({ metadata }: Pick<CallContext, "metadata">): ByteString {
  const header = metadata.get(operationHeader);
  if (header === undefined) return EMPTY;
  const problem = operationProblemOf(header);
  if (problem === undefined) return storedOperation(header) as ByteString;
  throw new StatusError(grpcCode.invalidArgument, `invalid ${operationHeader}: ${problem}`);
}

/** Returns the size of a call's note and operation, which the quotas count for each changed key. */
export function labelBytesOfCall(call: Pick<CallContext, "metadata">): number {
  return noteOf(call).length + operationOf(call).length;
}

/**
 * Returns the name that the client gives itself in UTF-8. It is empty if the call has none.
 *
 * @throws StatusError if the name is too long or is not percent-encoded UTF-8.
 */
export function unverifiedNameOf({ metadata }: Pick<CallContext, "metadata">): ByteString {
  return decodeHeader(metadata.get(authorHeader), NAME_FORMAT);
}

function decodeHeader(header: string | undefined, format: HeaderFormat): ByteString {
  if (header === undefined) return EMPTY;
  if (header.length > "%00".length * format.sizeBytesMax) throw tooLong(format);
  const decoded = header.replace(/%([0-9a-f]{2})/gi, (_, hex) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
  const bytes = Buffer.from(decoded, "latin1");
  if (/%(?![0-9a-f]{2})/i.test(header) || !isUtf8(bytes)) {
    const text = `${format.subject} is not percent-encoded UTF-8; encode it as for a URL, with %25 for a percent sign`;
    throw new StatusError(grpcCode.invalidArgument, text);
  }
  if (bytes.length > format.sizeBytesMax) throw tooLong(format);
  return fromBytes(bytes);
}

function tooLong({ subject, sizeBytesMax }: HeaderFormat): StatusError {
  const text = `${subject} is longer than the limit of ${sizeBytesMax} bytes; shorten it`;
  return new StatusError(grpcCode.invalidArgument, text);
}
