/**
 * Encodes and decodes the chunks that make up a snapshot of the state machine. The format is the `StateChunk`
 * message in `proto/metastore.proto`.
 */

import {
  type AlarmMember,
  decoder,
  encoder,
  type Member,
  type Reader,
  readAlarmMember,
  readMember,
  type Writer,
  writeAlarmMember,
  writeMember,
} from "../../codec/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import type { LeaseRecord, LeaseView } from "../lease/index.ts";
import type { VersionedRecord } from "../storage/index.ts";
import type { AppliedSequences } from "./command-dedup.ts";

/**
 * The metadata of a snapshot: everything except the leases and the key-value records. It is stored in the
 * snapshot's first chunk.
 */
export interface StateMeta {
  readonly currentRevision: number;
  readonly compactRevision: number;
  readonly finishedCompactRevision: number;
  readonly leaseTimeMs: number;
  readonly alarms: readonly AlarmMember[];
  readonly members: readonly Member[];
  /** Ids of members that were removed. */
  readonly removed: readonly bigint[];
  readonly clusterVersion: number;
  readonly appliedSequences: readonly AppliedSequences[];
  /**
   * A value that distinguishes this cluster from any other cluster that has the same cluster id and member ids.
   * Empty if it is not set yet.
   */
  readonly clusterFingerprint: string;
  /**
   * Ids of the Raft learners that will be promoted to voters automatically once they have caught up with the
   * leader.
   */
  readonly pendingVoters: readonly bigint[];
  /**
   * The users, roles and authentication settings, encoded as protobuf. Empty if they have never been changed.
   */
  readonly auth: ByteString;
  /**
   * The encoded table of revisions and their commit times. It is omitted if the table is empty or is saved
   * separately.
   */
  readonly commitTimes?: ByteString;
}

/** One chunk of a snapshot. */
export interface StateChunk {
  readonly meta: StateMeta | undefined;
  readonly leases: readonly LeaseRecord[];
  readonly records: readonly VersionedRecord[];
}

export const encodeStateChunk = encoder((writer: Writer, chunk: StateChunk) => {
  writer.messages(0x1a, chunk.records, writeRecord);
  writer.messages(0x12, chunk.leases, writeLease);
  writer.message(0x0a, chunk.meta, writeMeta);
});

/** Decodes one chunk of a snapshot. Throws DecodeError if the data is malformed. */
export const decodeStateChunk = decoder((reader: Reader): StateChunk => {
  let meta: StateMeta | undefined;
  const leases: LeaseRecord[] = [];
  const records: VersionedRecord[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    switch (tag) {
      case 0x0a:
        meta = reader.message(readMeta);
        break;
      case 0x12:
        leases.push(reader.message(readLease));
        break;
      case 0x1a:
        records.push(reader.message(readRecord));
        break;
      default:
        reader.skip(tag);
    }
  }
  return { meta, leases, records };
});

function writeMeta(writer: Writer, meta: StateMeta): void {
  writer.bytes(0x6a, meta.commitTimes ?? EMPTY);
  writer.bytes(0x62, meta.auth);
  writer.packedBigInt64(0x5a, meta.pendingVoters.map(toSigned));
  writer.text(0x52, meta.clusterFingerprint);
  writer.messages(0x4a, meta.appliedSequences, writeAppliedSequences);
  writer.int64(0x40, meta.clusterVersion);
  writer.packedBigInt64(0x3a, meta.removed.map(toSigned));
  writer.messages(0x32, meta.members, writeMember);
  writer.messages(0x2a, meta.alarms, writeAlarmMember);
  writer.int64(0x20, meta.leaseTimeMs);
  writer.int64(0x18, meta.finishedCompactRevision);
  writer.int64(0x10, meta.compactRevision);
  writer.int64(0x08, meta.currentRevision);
}

/** Decodes a snapshot's metadata. */
function readMeta(reader: Reader): StateMeta {
  const meta = {
    currentRevision: 0,
    compactRevision: 0,
    finishedCompactRevision: 0,
    leaseTimeMs: 0,
    alarms: [] as AlarmMember[],
    members: [] as Member[],
    removed: [] as bigint[],
    clusterVersion: 0,
    appliedSequences: [] as AppliedSequences[],
    clusterFingerprint: "",
    pendingVoters: [] as bigint[],
    auth: EMPTY,
  };
  let commitTimes = EMPTY;
  while (reader.hasMore) {
    const tag = reader.tag();
    switch (tag) {
      case 0x08:
        meta.currentRevision = reader.int64();
        break;
      case 0x10:
        meta.compactRevision = reader.int64();
        break;
      case 0x18:
        meta.finishedCompactRevision = reader.int64();
        break;
      case 0x20:
        meta.leaseTimeMs = reader.int64();
        break;
      case 0x2a:
        meta.alarms.push(reader.message(readAlarmMember));
        break;
      case 0x32:
        meta.members.push(reader.message(readMember));
        break;
      case 0x38:
        meta.removed.push(reader.bigUint64());
        break;
      case 0x3a:
        reader.packed(meta.removed, readUint64);
        break;
      case 0x40:
        meta.clusterVersion = reader.int64();
        break;
      case 0x4a:
        meta.appliedSequences.push(reader.message(readAppliedSequences));
        break;
      case 0x52:
        meta.clusterFingerprint = reader.text();
        break;
      case 0x58:
        meta.pendingVoters.push(reader.bigUint64());
        break;
      case 0x5a:
        reader.packed(meta.pendingVoters, readUint64);
        break;
      case 0x62:
        meta.auth = reader.bytes();
        break;
      case 0x6a:
        commitTimes = reader.bytes();
        break;
      default:
        reader.skip(tag);
    }
  }
  return commitTimes === EMPTY ? meta : { ...meta, commitTimes };
}

function toSigned(id: bigint): bigint {
  return BigInt.asIntN(64, id);
}

function readUint64(reader: Reader): bigint {
  return reader.bigUint64();
}

function writeAppliedSequences(writer: Writer, applied: AppliedSequences): void {
  writer.packedBigInt64(0x22, applied.missing.map(BigInt));
  writer.int64(0x18, applied.last);
  writer.int64(0x10, applied.incarnationId);
  writer.bigUint64(0x08, applied.proposer);
}

function readAppliedSequences(reader: Reader): AppliedSequences {
  const applied = { proposer: 0n, incarnationId: 0, last: 0, missing: [] as number[] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) applied.proposer = reader.bigUint64();
    else if (tag === 0x10) applied.incarnationId = reader.int64();
    else if (tag === 0x18) applied.last = reader.int64();
    else if (tag === 0x22) reader.packed(applied.missing, readNumber);
    else reader.skip(tag);
  }
  return applied;
}

function readNumber(reader: Reader): number {
  return reader.int64();
}

function writeLease(writer: Writer, lease: LeaseRecord): void {
  // The deadline is omitted if only the leader tracks it. A deadline of 0 is written explicitly, to keep the
  // two cases distinct.
  if (lease.deadlineMs !== undefined) writer.presentInt64(0x18, lease.deadlineMs);
  writer.int64(0x10, lease.ttlSeconds);
  writer.bigInt64(0x08, lease.id);
}

function readLease(reader: Reader): LeaseRecord {
  const lease = { id: 0n, ttlSeconds: 0, deadlineMs: undefined as number | undefined };
  while (reader.hasMore) {
    const tag = reader.tag();
    switch (tag) {
      case 0x08:
        lease.id = reader.bigInt64();
        break;
      case 0x10:
        lease.ttlSeconds = reader.int64();
        break;
      case 0x18:
        lease.deadlineMs = reader.int64();
        break;
      default:
        reader.skip(tag);
    }
  }
  return lease;
}

function writeRecord(writer: Writer, record: VersionedRecord): void {
  writer.bool(0x40, record.tombstone);
  writer.bigInt64(0x38, record.lease);
  writer.bytes(0x32, record.value);
  writer.int64(0x28, record.version);
  writer.int64(0x20, record.createRevision);
  writer.int64(0x18, record.sub);
  writer.int64(0x10, record.modRevision);
  writer.bytes(0x0a, record.key);
}

function readRecord(reader: Reader): VersionedRecord {
  let key = EMPTY;
  let modRevision = 0;
  let sub = 0;
  let createRevision = 0;
  let version = 0;
  let value = EMPTY;
  let lease = 0n;
  let tombstone = false;
  while (reader.hasMore) {
    const tag = reader.tag();
    switch (tag) {
      case 0x0a:
        key = reader.bytes();
        break;
      case 0x10:
        modRevision = reader.int64();
        break;
      case 0x18:
        sub = reader.int64();
        break;
      case 0x20:
        createRevision = reader.int64();
        break;
      case 0x28:
        version = reader.int64();
        break;
      case 0x32:
        value = reader.bytes();
        break;
      case 0x38:
        lease = reader.bigInt64();
        break;
      case 0x40:
        tombstone = reader.bool();
        break;
      default:
        reader.skip(tag);
    }
  }
  return { key, modRevision, sub, createRevision, version, value, lease, tombstone };
}

const CHUNK_BYTES = 262_144;
const LEASES_PER_CHUNK = 5_000;
/** Approximate size of a record in a snapshot chunk, in bytes, excluding its key and value. */
const RECORD_BYTES = 40;

/** Encodes a state machine snapshot as chunks: first metadata, then leases, then key-value records. */
export class ChunkWriter {
  #head: { readonly meta: StateMeta; readonly leases: Iterable<LeaseRecord> } | undefined;
  #records: VersionedRecord[] = [];
  #recordsBytes = 0;

  /** Number of snapshot chunks (metadata and leases) that precede the key-value records. */
  readonly headChunks: number;

  constructor(meta: StateMeta, { leases, count }: LeaseView) {
    this.#head = { meta, leases };
    this.headChunks = 1 + Math.ceil(count / LEASES_PER_CHUNK);
  }

  /** Adds key-value records to the snapshot and yields the chunks that are now complete. */
  *add(records: readonly VersionedRecord[]): Generator<Buffer> {
    yield* this.#takeHead();
    for (const record of records) {
      this.#records.push(record);
      this.#recordsBytes += record.key.length + record.value.length + RECORD_BYTES;
      if (this.#recordsBytes >= CHUNK_BYTES) yield this.#encode();
    }
  }

  /** Yields the snapshot's remaining chunks. Call this after the last record. */
  *finish(): Generator<Buffer> {
    yield* this.#takeHead();
    if (this.#records.length > 0) yield this.#encode();
  }

  *#takeHead(): Generator<Buffer> {
    if (this.#head === undefined) return;
    const { meta, leases } = this.#head;
    this.#head = undefined;
    yield encodeStateChunk({ meta, leases: [], records: [] });
    let batch: LeaseRecord[] = [];
    for (const lease of leases) {
      batch.push(lease);
      if (batch.length < LEASES_PER_CHUNK) continue;
      yield encodeStateChunk({ meta: undefined, leases: batch, records: [] });
      batch = [];
    }
    if (batch.length > 0) yield encodeStateChunk({ meta: undefined, leases: batch, records: [] });
  }

  #encode(): Buffer {
    const records = this.#records;
    this.#records = [];
    this.#recordsBytes = 0;
    return encodeStateChunk({ meta: undefined, leases: [], records } satisfies StateChunk);
  }
}
