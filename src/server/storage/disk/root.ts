/** Defines the database's root entry, which names the current data and its format. This is an on-disk format. */

import { StorageFailure } from "../../../lib/errors.ts";
import { corruptDatabase, type RecordPosition } from "./layout.ts";

/**
 * The format numbers that are stored in the database's metadata. `whole` is the normal value. `inParts` is stored while
 * a large Raft command is only partly written, and makes crash recovery roll that command back. A migration converts
 * the lower numbers.
 */
export const rootFormat = { whole: 4, inParts: 5 } as const;
export type RootFormat = (typeof rootFormat)[keyof typeof rootFormat];

/**
 * The database's root entry: metadata that describes the database as a whole. It is stored as JSON under a
 * fixed key.
 */
export interface DiskRoot {
  readonly format: RootFormat;
  readonly generation: number;
  readonly records: number;
  readonly sizeBytes: number;
  readonly sizeInUseBytes: number;
  /**
   * Revision and sub-revision of the newest key change in the database. Changes from a Raft log entry that is
   * only partly written do not count.
   */
  readonly last: RecordPosition;
  /** Metadata that the state machine saves in the database along with the key-value data, in base64. */
  readonly side: string;
}

/**
 * The database's metadata as it is stored in JSON. It differs from `DiskRoot` only in one field name:
 * `last.modRevision` is stored as `last.main`.
 */
interface StoredRoot extends Omit<DiskRoot, "last"> {
  readonly last: { readonly main: number; readonly sub: number };
}

export function encodeRoot(root: DiskRoot): Buffer {
  const { modRevision, sub } = root.last;
  const stored: StoredRoot = { ...root, last: { main: modRevision, sub } };
  return Buffer.from(JSON.stringify(stored), "utf8");
}

/**
 * Decodes the database's top-level metadata entry. Throws StorageFailure if it is corrupt or has an unknown
 * format.
 */
export function decodeRoot(bytes: Buffer): DiskRoot {
  const root = parsedRoot(bytes);
  if (root.format !== undefined && !isFormat(root.format)) {
    throw new StorageFailure(
      `the database has format ${String(root.format)}, but this version of MetaStore reads only formats ${Object.values(rootFormat).join(" and ")}`,
      "Start the member with the version of MetaStore that wrote the database.",
    );
  }
  if (!isComplete(root))
    throw corruptDatabase("the database's main metadata record has missing or invalid fields");
  const { main, sub } = root.last;
  return { ...root, last: { modRevision: main, sub } };
}

function parsedRoot(bytes: Buffer): Partial<StoredRoot> {
  try {
    // Valid JSON may be null or a primitive. Object() makes it safe to read properties from the result.
    return Object(JSON.parse(bytes.toString("utf8"))) as Partial<StoredRoot>;
  } catch {
    throw corruptDatabase("the database's main metadata record is not valid JSON");
  }
}

function isFormat(format: unknown): format is RootFormat {
  return Object.values<unknown>(rootFormat).includes(format);
}

function isComplete(root: Partial<StoredRoot>): root is StoredRoot {
  const { format, generation, records, sizeBytes, sizeInUseBytes, last, side } = root;
  const numbers = [generation, records, sizeBytes, sizeInUseBytes, last?.main, last?.sub];
  return isFormat(format) && numbers.every(Number.isSafeInteger) && typeof side === "string";
}
