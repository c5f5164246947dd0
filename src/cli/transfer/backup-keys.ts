/** Finds the keys that `export --snapshot` writes. It sorts on disk, so that they need not fit in memory. */

import { type ByteString, fromBytes, toBytes } from "../../lib/bytes.ts";
import type { KeyMessage } from "../framework/output/key-json.ts";
import { type Extent, SortedList, type SpillFile } from "../plans/index.ts";

/** A version of a key in a backup. */
export interface BackupRecord {
  readonly key: ByteString;
  readonly value: ByteString;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
  readonly tombstone: boolean;
}

interface SpilledRecord extends Omit<BackupRecord, "value" | "lease"> {
  readonly value: Extent;
  readonly lease: string;
}

export interface BackupSelection {
  /** The prefix that the keys have in the backup and lack in the result. */
  readonly namespace: string;
  readonly prefix: Buffer;
  /** The revision at which to read, or undefined for that of the backup. */
  readonly revision: number | undefined;
}

/** Receives all records of a backup, oldest first, and then yields the selected keys in byte order. */
export class BackupKeys implements Iterable<KeyMessage> {
  readonly #spillFile: SpillFile;
  readonly #records: SortedList<SpilledRecord>;
  readonly #namespaceBytes: number;
  readonly #start: ByteString;
  readonly #revision: number;

  constructor(spillFile: SpillFile, { namespace, prefix, revision }: BackupSelection) {
    this.#spillFile = spillFile;
    this.#records = new SortedList(spillFile);
    this.#namespaceBytes = Buffer.byteLength(namespace);
    this.#start = fromBytes(Buffer.concat([Buffer.from(namespace), prefix]));
    this.#revision = revision ?? Number.POSITIVE_INFINITY;
  }

  add({ key, value, createRevision, modRevision, version, lease, tombstone }: BackupRecord): void {
    if (modRevision > this.#revision || !key.startsWith(this.#start)) return;
    this.#records.push({
      // A copy, because a slice would keep the whole page of the backup in memory.
      key: fromBytes(toBytes(key).subarray(this.#namespaceBytes)),
      value: this.#spillFile.append(toBytes(value)),
      createRevision,
      modRevision,
      version,
      lease: String(lease),
      tombstone,
    });
  }

  *[Symbol.iterator](): Generator<KeyMessage> {
    // The sort keeps the order of a key's versions, so the last one is the newest.
    let newest: SpilledRecord | undefined;
    for (const record of this.#records) {
      if (newest?.tombstone === false && newest.key !== record.key) yield this.#load(newest);
      newest = record;
    }
    if (newest?.tombstone === false) yield this.#load(newest);
  }

  #load(record: SpilledRecord): KeyMessage {
    return {
      ...record,
      value: fromBytes(this.#spillFile.read(record.value)),
      lease: BigInt(record.lease),
    };
  }
}
