/**
 * The parts of a stamp (the author, time and note of a version) that the server, the client library, the CLI and the
 * web console share: how a note and an unverified name travel in a request, and how a stamp appears in JSON.
 */

/** The gRPC metadata key and HTTP header that carries the note of a write, as percent-encoded UTF-8. */
export const noteHeader = "metastore-note";

/** Maximum size of a note in UTF-8, in bytes. It is defined here because the web console cannot import limits.ts. */
export const noteBytesMax = 200;

/** The gRPC metadata key and HTTP header that carries the name that a client gives itself, as percent-encoded UTF-8. */
export const authorHeader = "metastore-author";

/** Maximum size of an unverified name in UTF-8, in bytes. */
export const unverifiedNameBytesMax = 64;

/** The kinds of author. A kind is stored and sent as its position in this list, starting at 1. */
export const authorKinds = ["user", "certificate", "address", "server"] as const;
type AuthorKind = (typeof authorKinds)[number];

/** A stamp in a JSON document. A field is absent if it is unknown or empty. */
export interface JsonStamp {
  readonly author?: string;
  readonly authorKind?: AuthorKind;
  /** The name that a client without credentials gave itself. Nothing has verified it, and `author` is that client's address. */
  readonly unverifiedName?: string;
  /** The approximate time of the change in RFC 3339 format. */
  readonly time?: string;
  /** Present if the change may be much older than `time`, because a recorder has received it late. */
  readonly isTimeUpperBound?: true;
  readonly note?: string;
}

/** Returns the stored author of the kind "address". It is `ADDRESS NAME`, or only the address if the name is empty. */
export function joinAuthor(address: string, unverifiedName: string): string {
  return unverifiedName === "" ? address : `${address} ${unverifiedName}`;
}

/**
 * Reverses {@link joinAuthor}. An address has no space, so the name starts after the first one. The other kinds are never
 * split, because the name of a user or a certificate can contain spaces.
 */
export function splitAuthor(
  authorKind: AuthorKind | undefined,
  stored: string,
): { readonly author: string; readonly unverifiedName?: string } {
  const spaceAt = authorKind === "address" ? stored.indexOf(" ") : -1;
  if (spaceAt === -1) return { author: stored };
  return { author: stored.slice(0, spaceAt), unverifiedName: stored.slice(spaceAt + 1) };
}

/** A stamp whose author is either as it is stored, or already split by {@link splitAuthor}. */
interface DecodedStamp {
  readonly author: string;
  readonly authorKind: AuthorKind;
  readonly unverifiedName?: string;
  readonly time: Date | undefined;
  readonly note: string;
}

/** Returns the JSON fields of a stamp, or no fields if `stamp` is undefined. */
export function toJsonStamp(stamp: DecodedStamp | undefined): JsonStamp {
  if (stamp === undefined) return {};
  const { authorKind, time, note } = stamp;
  const { author, unverifiedName = stamp.unverifiedName } = splitAuthor(authorKind, stamp.author);
  return {
    ...(author !== "" && { author }),
    authorKind,
    ...(unverifiedName !== undefined && { unverifiedName }),
    ...(time && { time: time.toISOString() }),
    ...(note !== "" && { note }),
  };
}

/** Returns the reason why `note` is not a valid note, or undefined if it is valid. */
export function noteProblemOf(note: string): string | undefined {
  return textProblemOf("note", note, noteBytesMax);
}

/** Returns the reason why a client cannot give itself this name, or undefined if the name is valid. */
export function unverifiedNameProblemOf(name: string): string | undefined {
  return textProblemOf("author", name, unverifiedNameBytesMax);
}

function textProblemOf(subject: string, text: string, sizeBytesMax: number): string | undefined {
  if (/\p{Surrogate}/u.test(text)) return `the ${subject} is not valid Unicode (unpaired surrogate)`;
  const sizeBytes = new TextEncoder().encode(text).length;
  if (sizeBytes <= sizeBytesMax) return undefined;
  return `the ${subject} has ${sizeBytes} bytes in UTF-8, but the limit is ${sizeBytesMax}; shorten it`;
}

/** Returns a pattern that finds `text` in a note as whole words, so that OPS-11 does not select OPS-112. */
export function notePattern(text: string): RegExp {
  const literal = text.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&");
  return new RegExp(`(?<![\\p{L}\\p{N}])${literal}(?![\\p{L}\\p{N}])`, "u");
}
