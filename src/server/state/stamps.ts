/**
 * Derives the stamp (author, time, note and operation) of a command's changes from its log entry. See
 * "Stamps" in state/DESIGN.md.
 */

import type { Origin } from "../../codec/index.ts";
import { authorKinds, operationBytesMax } from "../../lib/api/stamp.ts";
import { type ByteString, EMPTY, fromUtf8 } from "../../lib/bytes.ts";
import { limits } from "../../lib/limits.ts";
import type { Caller } from "../auth/index.ts";
import type { RecordStamp, VersionedRecord } from "../storage/index.ts";
import { BoundedCache } from "../util/bounded-cache.ts";

export type { Origin };

/** The stored number of each kind of author. 0 in an `Origin` means that the command's caller is the author. */
export const authorKind = Object.fromEntries(authorKinds.map((name, index) => [name, index + 1])) as Readonly<
  Record<(typeof authorKinds)[number], number>
>;

/** The origin of a command that a member proposes on its own behalf. */
export const serverOrigin: Origin = { authorKind: authorKind.server, author: EMPTY, note: EMPTY };

/** Memory for the latest stamps of about 4,000 authors, excluding their notes, in bytes. */
const POOL_BYTES_MAX = 1_048_576;

/** Returns a name as the author of a stamp: in UTF-8, and truncated to `limits.authorBytesMax`. */
export function toAuthor(name: string): ByteString {
  return fromUtf8(name.slice(0, limits.authorBytesMax)).slice(0, limits.authorBytesMax) as ByteString;
}

/** Returns whether an origin or a stamp is within the limits that the storage engines rely on. */
export function isStorable({ authorKind: kind, author, note, operation = EMPTY }: Origin): boolean {
  return (
    kind <= authorKinds.length &&
    author.length <= limits.authorBytesMax &&
    note.length <= limits.noteBytesMax &&
    operation.length <= operationBytesMax
  );
}

/**
 * Creates stamps. All changes that one author makes in one second with the same note and operation share one object, so a record
 * usually pays only for a reference.
 */
export class Stamper {
  readonly #users = new StampPool(toAuthor);
  readonly #others = new StampPool((author) => author as ByteString);

  /** Returns the stamp of a command, or undefined if the command names no author. */
  stampOf(caller: Caller | undefined, origin: Origin | undefined, timeMs: number): RecordStamp | undefined {
    const note = origin?.note ?? EMPTY;
    if (caller !== undefined && caller.user !== "")
      return this.#users.share(authorKind.user, caller.user, timeMs, note, origin?.operation);
    if (origin === undefined || origin.authorKind === 0) return undefined;
    return this.#others.share(origin.authorKind, origin.author, timeMs, note, origin.operation);
  }

  /** Makes freshly decoded records share their equal stamps. The records must be in revision order. */
  shareAmong(records: readonly VersionedRecord[]): void {
    for (const record of records as readonly { stamp?: RecordStamp | undefined }[]) {
      const { stamp } = record;
      if (stamp !== undefined)
        record.stamp = this.#others.share(
          stamp.authorKind,
          stamp.author,
          stamp.timeMs,
          stamp.note,
          stamp.operation,
        );
    }
  }
}

/** Remembers the latest stamp of each author. Its contents affect only memory use, and never a result. */
class StampPool {
  readonly #latest = new BoundedCache<{ stamp: RecordStamp }>(POOL_BYTES_MAX);
  readonly #authorOf: (name: string) => ByteString;

  constructor(authorOf: (name: string) => ByteString) {
    this.#authorOf = authorOf;
  }

  share(
    kind: number,
    name: string,
    timeMs: number,
    note: ByteString,
    operation: ByteString | undefined,
  ): RecordStamp {
    const latest = this.#latest.get(name);
    const last = latest?.stamp;
    if (
      last?.timeMs === timeMs &&
      last.note === note &&
      last.authorKind === kind &&
      last.operation === operation
    )
      return last;
    const author = last?.author ?? this.#authorOf(name);
    const stamp = operation
      ? { authorKind: kind, author, timeMs, note, operation }
      : { authorKind: kind, author, timeMs, note };
    if (latest === undefined) this.#latest.set(name, { stamp });
    else latest.stamp = stamp;
    return stamp;
  }
}
