/**
 * The parts of a stamp (the author, time and note of a version) that the server, the client library, the CLI and the
 * web console share: how a note travels in a request, and how a stamp appears in JSON.
 */

/** The gRPC metadata key and HTTP header that carries the note of a write, as percent-encoded UTF-8. */
export const noteHeader = "metastore-note";

/** Maximum size of a note in UTF-8, in bytes. It is defined here because the web console cannot import limits.ts. */
export const noteBytesMax = 200;

/** The kinds of author. A kind is stored and sent as its position in this list, starting at 1. */
export const authorKinds = ["user", "certificate", "address", "server"] as const;

/** A stamp in a JSON document. A field is absent if it is unknown or empty. */
export interface JsonStamp {
  readonly author?: string;
  readonly authorKind?: (typeof authorKinds)[number];
  /** The name that a client without credentials gave itself. Nothing has verified it, and `author` is that client's address. */
  readonly unverifiedName?: string;
  /** The approximate time of the change in RFC 3339 format. */
  readonly time?: string;
  readonly note?: string;
}

/** Returns the JSON fields of a stamp, or no fields if `stamp` is undefined. */
export function toJsonStamp(
  stamp:
    | (Required<Omit<JsonStamp, "time" | "unverifiedName">> & { readonly time: Date | undefined })
    | undefined,
): JsonStamp {
  if (stamp === undefined) return {};
  const { author, authorKind, time, note } = stamp;
  return {
    ...(author !== "" && { author }),
    authorKind,
    ...(time && { time: time.toISOString() }),
    ...(note !== "" && { note }),
  };
}

/** Returns the reason why `note` is not a valid note, or undefined if it is valid. */
export function noteProblemOf(note: string): string | undefined {
  if (/\p{Surrogate}/u.test(note)) return "the note is not valid Unicode (unpaired surrogate)";
  const sizeBytes = new TextEncoder().encode(note).length;
  if (sizeBytes <= noteBytesMax) return undefined;
  return `the note has ${sizeBytes} bytes in UTF-8, but the limit is ${noteBytesMax}; shorten it`;
}

/** Returns a pattern that finds `text` in a note as whole words, so that OPS-11 does not select OPS-112. */
export function notePattern(text: string): RegExp {
  const literal = text.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&");
  return new RegExp(`(?<![\\p{L}\\p{N}])${literal}(?![\\p{L}\\p{N}])`, "u");
}
