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

/**
 * The gRPC metadata key and HTTP header that makes a write a part of an operation. It has the operation's ID. An undo adds a colon
 * and what it takes back, and `import --dir` adds `:dir`. The server stores the value, and interprets only the ID.
 */
export const operationHeader = "metastore-operation";

/** Maximum size of the value of {@link operationHeader}, in bytes. */
export const operationBytesMax = 200;

/** The revision after which the operation began, and ten characters that make the ID unique. */
const OPERATION = /^(?:op)?([1-9]\d{0,15}-[\da-z]{10})(?::([\da-z+.,;]+))?$/;

/**
 * Returns an operation as users see it, such as `op4711-k3j9x2ab7q`. Revision 4711 is someone else's change, so without the letters,
 * a user who shortens the ID to its number would undo that one. Any other text is returned as it is.
 */
export function shownOperation(text: string): string {
  return text.replace(/^(?=\d+-)/, "op");
}

/** Reverses {@link shownOperation}. This form is stored, sent and hashed, and releases up to 0.3 have printed it. */
export function storedOperation(text: string): string {
  return text.replace(/^op(?=\d+-)/, "");
}

const DIRECTORY_IMPORT = "dir";

/** Returns the value of {@link operationHeader} for the writes that `import --dir` makes in an operation. */
export function directoryImportIn(operation: string): string {
  return `${operation}:${DIRECTORY_IMPORT}`;
}

/** Returns the parts of a value of {@link operationHeader}, with the ID as it is shown, or no fields if the value is empty or invalid. */
export function splitOperation(value = ""): Pick<JsonStamp, "operation" | "undoes" | "isDirectoryImport"> {
  const [, id, detail] = (value.length <= operationBytesMax && OPERATION.exec(value)) || [];
  if (id === undefined) return {};
  const operation = shownOperation(id);
  if (detail === DIRECTORY_IMPORT) return { operation, isDirectoryImport: true };
  return { operation, ...(detail && { undoes: detail }) };
}

/** Returns the reason why a text is not a value of {@link operationHeader}, or undefined if it is one. An empty text means none. */
export function operationProblemOf(value: string): string | undefined {
  if (value === "" || splitOperation(value).operation !== undefined) return undefined;
  return 'the operation is not an ID such as op4711-k3j9x2ab7q; use one that "metastore operation" has printed';
}

/** The headers from which a member takes the parts of a stamp. */
export const stampHeaderNames = [noteHeader, authorHeader, operationHeader] as const;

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
  /** The ID of the operation that the write is a part of. */
  readonly operation?: string;
  /** Present if the write is an undo. It says which changes were taken back, in the format of src/undo/change-sets/undone.ts, or is `auth`. */
  readonly undoes?: string;
  /** Present if `import --dir` has made the write. */
  readonly isDirectoryImport?: true;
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
  readonly operation?: string | undefined;
  readonly isDirectoryImport?: true;
}

/** Returns the JSON fields of a stamp, or no fields if `stamp` is undefined. */
export function toJsonStamp(stamp: DecodedStamp | undefined): JsonStamp {
  if (stamp === undefined) return {};
  const { authorKind, time, note, isDirectoryImport } = stamp;
  const { author, unverifiedName = stamp.unverifiedName } = splitAuthor(authorKind, stamp.author);
  return {
    ...(author !== "" && { author }),
    authorKind,
    ...(unverifiedName !== undefined && { unverifiedName }),
    ...(time && { time: time.toISOString() }),
    ...(note !== "" && { note }),
    ...splitOperation(stamp.operation),
    ...(isDirectoryImport && { isDirectoryImport }),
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

/** Returns a pattern that finds `text` in a note as whole words, so that v2.4 selects neither v2.41 nor v2.4.1 nor v2.4-rc1. */
export function notePattern(text: string): RegExp {
  const literal = text.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&");
  return new RegExp(`(?<![\\p{L}\\p{N}][._+-]?)${literal}(?![._+-]?[\\p{L}\\p{N}])`, "u");
}

/** The reasons why an operation cannot be started. */
export const noOperationsText = {
  etcd: "the server is etcd, which records no operations",
  upgrade: "the cluster records no operations until all of its members are upgraded",
} as const;
