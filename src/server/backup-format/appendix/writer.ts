/** Writes the appendix of a backup. */

import { zstdCompressSync } from "node:zlib";
import { decodeAuthRecords, encodeAuthRecords, encodeBackupHistory } from "../../../codec/index.ts";
import { type ByteString, EMPTY, fromBytes, toBytes } from "../../../lib/bytes.ts";
import { encodeStateChunk, type StateMeta } from "../../state/index.ts";
import { recordOf, type VersionedRecord } from "../../storage/index.ts";
import type { MaybeAsyncIterable } from "../../util/maybe-promise.ts";
import { PAGE_BYTES } from "../bolt/index.ts";
import { encodeFrameHeader, frameKind, MAGIC } from "./layout.ts";

/** Number of rows in a frame of stamps. Compressing them takes about a millisecond. */
const FRAME_ROWS = 2_048;

/** What a backup needs besides a view of the state. */
export interface AppendixContent {
  /** The encoded table of commit times, as of the view. */
  readonly commitTimes: Buffer;
  /** The prefixes that the member's change log leaves out. */
  readonly excluded: readonly ByteString[];
  /** The parts of each change file. */
  readonly files: MaybeAsyncIterable<readonly Uint8Array[]>;
}

/** The store is read only once, so the stamps wait in memory, compressed, until the database has been written. */
export class AppendixWriter {
  readonly #meta: StateMeta;
  readonly #content: AppendixContent;
  readonly #stampFrames: Buffer[] = [];
  #rows: VersionedRecord[] = [];
  #last: VersionedRecord | undefined;

  constructor(meta: StateMeta, content: AppendixContent) {
    this.#meta = meta;
    this.#content = content;
  }

  /** Notes the stamps of the next records, which must be in revision order. */
  add(records: readonly VersionedRecord[]): void {
    for (const record of records) {
      if (this.#last !== undefined && hasSameFacts(this.#last, record)) continue;
      const { modRevision, sub, streak, lastChange, stamp } = record;
      const fields = {
        key: EMPTY,
        modRevision,
        sub,
        createRevision: 0,
        version: 0,
        value: EMPTY,
        lease: 0n,
        streak,
        lastChange,
      };
      this.#last = recordOf(fields, false, stamp);
      if (this.#rows.push(this.#last) === FRAME_ROWS) this.#endFrame();
    }
  }

  /** Yields the bytes of the appendix. Call this after the last record. */
  async *pieces(): AsyncGenerator<Uint8Array, void> {
    let sizeBytes = 0;
    for await (const piece of this.#unpadded()) {
      sizeBytes += piece.length;
      yield piece;
    }
    // etcd recognizes the SHA-256 at the end of a backup by the remainder of the file's size.
    yield Buffer.alloc(Math.ceil(sizeBytes / PAGE_BYTES) * PAGE_BYTES - sizeBytes);
  }

  async *#unpadded(): AsyncGenerator<Uint8Array, void> {
    const { auth, forgottenRevision = 0, uncomparedRevision = 0, keyErasures } = this.#meta;
    const { commitTimes, excluded, files } = this.#content;
    const facts = encodeBackupHistory({
      auth: withoutTokens(auth),
      commitTimes: fromBytes(commitTimes),
      forgottenRevision,
      uncomparedRevision,
      keyErasures,
      excludedPrefixes: excluded,
    });
    yield MAGIC;
    yield compressedFrame(frameKind.facts, facts);
    this.#endFrame();
    yield* this.#stampFrames.splice(0);
    for await (const parts of files) {
      yield encodeFrameHeader(
        frameKind.changeFile,
        parts.reduce((sum, { length }) => sum + length, 0),
      );
      yield* parts;
    }
    yield encodeFrameHeader(frameKind.end, 0);
  }

  #endFrame(): void {
    if (this.#rows.length === 0) return;
    const chunk = encodeStateChunk({ meta: undefined, leases: [], records: this.#rows });
    this.#stampFrames.push(compressedFrame(frameKind.stamps, chunk));
    this.#rows = [];
  }
}

function compressedFrame(kind: number, content: Buffer): Buffer {
  const compressed = zstdCompressSync(content);
  return Buffer.concat([encodeFrameHeader(kind, compressed.length), compressed]);
}

function hasSameFacts(left: VersionedRecord, right: VersionedRecord): boolean {
  const [stamp, other] = [left.stamp, right.stamp];
  if (stamp === undefined || other === undefined) return stamp === other;
  return (
    left.streak === right.streak &&
    left.lastChange === right.lastChange &&
    stamp.timeMs === other.timeMs &&
    stamp.authorKind === other.authorKind &&
    stamp.author === other.author &&
    stamp.note === other.note &&
    stamp.operation === other.operation
  );
}

/** Removes the key that signs tokens, and invalidates the tokens of earlier auth revisions instead of listing the revoked ones. */
function withoutTokens(encoded: ByteString): ByteString {
  if (encoded === EMPTY) return EMPTY;
  const { revoked: _, ...records } = decodeAuthRecords(toBytes(encoded));
  const users = records.users.map((user) => ({ ...user, since: records.revision }));
  return fromBytes(encodeAuthRecords({ ...records, users, tokenKey: EMPTY }));
}
