/**
 * Writes a member's data as a backup in etcd's bbolt database format. The output is streamed, so that a large
 * backup does not block the event loop.
 */

import { encodeAlarmMember, encodeQuotaRules } from "../../../codec/index.ts";
import type { LeaseView } from "../../lease/index.ts";
import { encodedBytesMax, encodeRecord, FIRST_REVISION } from "../../mvcc/index.ts";
import type { BackupMetadata, StateMeta, StateView } from "../../state/index.ts";
import { contentBytesOf, type SnapshotHeader, type VersionedRecord } from "../../storage/index.ts";
import type { MaybeAsyncIterable } from "../../util/maybe-promise.ts";
import { createDigest, digestBytes } from "../../util/sha256.ts";
import { SortedMap } from "../../util/sorted-map.ts";
import { type AppendixContent, AppendixWriter } from "../appendix/index.ts";
import { type BoltBucket, type BoltEntry, type BoltFile, bytesEntry, encodeBolt } from "../bolt/index.ts";
import { authBuckets } from "./auth.ts";
import {
  bucketName,
  clusterVersionKey,
  encodeRevision,
  encodeUint64,
  leaseKey,
  metaKey,
  type Pair,
  removedValue,
  revisionBytes,
} from "./schema.ts";
import {
  type BackupLayout,
  backupLayoutOf,
  encodeConfState,
  encodeLease,
  encodeMember,
  encodeOrigin,
  leaseBytesMax,
  type StoredLease,
  toStoredLease,
} from "./values.ts";

/** Number of leases in one step. Sorting takes about a microsecond per lease. */
const LEASES_PER_BATCH = 256;
/** Number of bytes that one step adds to the digest. */
const DIGESTED_BYTES = 1 << 16;
const leaseKeyBytes = 8;

export interface BackupContent {
  readonly header: SnapshotHeader;
  readonly state: StateView;
  readonly note: Omit<BackupMetadata, "storageVersion">;
  readonly history: AppendixContent;
}

/**
 * Encodes a member's state as a backup in the format of etcd 3.6's `etcdctl snapshot save`: a bbolt database
 * file followed by its SHA-256. The state is read once, while the caller consumes the output.
 * The returned size excludes the appendix, whose size is known only at the end.
 */
export function encodeBackup(content: BackupContent, yieldControl: () => Promise<void>): BoltFile {
  const { header, state } = content;
  const { meta, leases, pages, stats } = state;
  const layout = backupLayoutOf(meta.clusterVersion);
  const auth = authBuckets(meta.auth);
  const appendix = layout.hasAppendix ? new AppendixWriter(meta, content.history) : undefined;
  const memberKey = (id: bigint): Buffer => Buffer.from(id.toString(16));
  const { sizeBytes, pieces } = encodeBolt([
    bucketOf(
      bucketName.alarm,
      meta.alarms.map((alarm) => [encodeAlarmMember(alarm), noBytes]),
    ),
    bucketOf(bucketName.auth, auth.auth),
    bucketOf(bucketName.authRoles, auth.authRoles),
    bucketOf(bucketName.authUsers, auth.authUsers),
    bucketOf(bucketName.cluster, [[Buffer.from(clusterVersionKey), Buffer.from(layout.etcdVersion)]]),
    leaseBucket(leases, meta.leaseTimeMs, yieldControl),
    bucketOf(
      bucketName.members,
      meta.members.map((member) => [memberKey(member.id), encodeMember(member)]),
    ),
    bucketOf(
      bucketName.membersRemoved,
      meta.removed.map((id) => [memberKey(id), Buffer.from(removedValue)]),
    ),
    bucketOf(bucketName.meta, metaPairs(header, meta, content.note, layout)),
    keyBucket(pages, meta.currentRevision, { ...stats, contentBytes: contentBytesOf(stats) }, (page) => {
      appendix?.add(page);
      return yieldControl();
    }),
  ]);
  async function* withAppendix(): AsyncGenerator<Uint8Array, void> {
    yield* pieces;
    yield* appendix?.pieces() ?? [];
  }
  return { sizeBytes: sizeBytes + digestBytes, pieces: withDigest(withAppendix(), yieldControl) };
}

const noBytes = Buffer.alloc(0);

/**
 * Passes the bytes of a backup through and appends their SHA-256. It yields to the event loop regularly, so
 * that a fast download cannot block other work.
 */
async function* withDigest(
  pieces: AsyncIterable<Uint8Array>,
  yieldControl: () => Promise<void>,
): AsyncGenerator<Uint8Array, void> {
  const digest = createDigest();
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length; at += DIGESTED_BYTES) {
      digest.update(piece.subarray(at, at + DIGESTED_BYTES));
      await yieldControl();
    }
    yield piece;
  }
  yield digest.finish();
}

function metaPairs(
  { clusterId, memberId, metadata }: SnapshotHeader,
  meta: StateMeta,
  note: BackupContent["note"],
  { format, etcdVersion }: BackupLayout,
): Pair[] {
  const { index, term, confState } = metadata;
  const { currentRevision: revision, compactRevision, finishedCompactRevision, leaseTimeMs } = meta;
  const { memberName, productVersion, takenAtMs } = note;
  const pairs: [string, Uint8Array][] = [
    [metaKey.confState, encodeConfState(confState)],
    [metaKey.index, encodeUint64(BigInt(index))],
    [metaKey.term, encodeUint64(BigInt(term))],
    [metaKey.storageVersion, Buffer.from(etcdVersion)],
    [
      metaKey.origin,
      encodeOrigin(
        {
          clusterId,
          memberId,
          memberName,
          productVersion,
          takenAtMs,
          leaseTimeMs,
          timelines: meta.timeline?.records ?? [],
          index,
          revision,
        },
        format,
      ),
    ],
  ];
  if (meta.quotas !== undefined) pairs.push([metaKey.quotas, encodeQuotaRules(meta.quotas)]);
  if (compactRevision > 0) pairs.push([metaKey.scheduledCompaction, encodeRevision(compactRevision)]);
  if (finishedCompactRevision > 0)
    pairs.push([metaKey.finishedCompaction, encodeRevision(finishedCompactRevision)]);
  return pairs.map(([key, value]) => [Buffer.from(key), value]);
}

/** Builds a small bbolt bucket in memory from key-value pairs given in any order. */
function bucketOf(name: string, pairs: readonly Pair[]): BoltBucket {
  const sorted = [...pairs].sort(([left], [right]) => Buffer.compare(left, right));
  const bytes = pairs.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  const keyBytes = pairs.reduce((most, [key]) => Math.max(most, key.length), 0);
  return {
    name,
    sizeMax: { entries: pairs.length, bytes, keyBytes },
    pages: [sorted.map(([key, value]) => bytesEntry(key, value))],
  };
}

function leaseBucket(leases: LeaseView, leaseTimeMs: number, yieldControl: () => Promise<void>): BoltBucket {
  const { count: entries } = leases;
  return {
    name: bucketName.lease,
    sizeMax: { entries, bytes: entries * (leaseKeyBytes + leaseBytesMax), keyBytes: leaseKeyBytes },
    pages: leasePages(leases, leaseTimeMs, yieldControl),
  };
}

/**
 * Yields the leases sorted by id, for a backup. There can be a million leases, so the sort yields to the
 * event loop regularly.
 */
async function* leasePages(
  leases: LeaseView,
  leaseTimeMs: number,
  yieldControl: () => Promise<void>,
): AsyncGenerator<BoltEntry[]> {
  const sorted = new SortedMap<StoredLease>();
  for (const lease of leases.leases) {
    sorted.set(leaseKey(lease.id), toStoredLease(lease, leaseTimeMs));
    if (sorted.size % LEASES_PER_BATCH === 0) await yieldControl();
  }
  let page: BoltEntry[] = [];
  for (const cursor = sorted.seek(leaseKey(0n)); !cursor.isDone; cursor.advance()) {
    page.push(bytesEntry(Buffer.from(cursor.key, "latin1"), encodeLease(cursor.value)));
    if (page.length < LEASES_PER_BATCH) continue;
    yield page;
    page = [];
    await yieldControl();
  }
  yield page;
}

interface RecordTotals {
  readonly records: number;
  readonly contentBytes: number;
}

function keyBucket(
  pages: MaybeAsyncIterable<readonly VersionedRecord[]>,
  currentRevision: number,
  { records, contentBytes }: RecordTotals,
  afterPage: (page: readonly VersionedRecord[]) => Promise<void>,
): BoltBucket {
  const keyBytes = revisionBytes + 1;
  // Per record: six tags, three varints up to the revision, a lease id, and the first byte of two lengths.
  // The other length bytes add less than 1/128 of the content.
  const fieldsMax = 6 + 3 * varintBytes(currentRevision) + 10 + 2;
  const bytes = records * (keyBytes + fieldsMax) + Math.ceil((contentBytes * 129) / 128);
  return {
    name: bucketName.key,
    sizeMax: { entries: records + 1, bytes: bytes + keyBytes, keyBytes },
    pages: entriesOf(pages, currentRevision, afterPage),
  };
}

/**
 * Yields the entries of the "key" bucket of an etcd backup, one for each stored key version.
 *
 * etcdutl reads a backup's revision from the last entry. An empty entry with the store's current revision is
 * therefore added if that revision is above 1 and no key version has it.
 */
async function* entriesOf(
  pages: MaybeAsyncIterable<readonly VersionedRecord[]>,
  currentRevision: number,
  afterPage: (page: readonly VersionedRecord[]) => Promise<void>,
): AsyncGenerator<BoltEntry[]> {
  let lastRevision = FIRST_REVISION;
  for await (const page of pages) {
    lastRevision = page.at(-1)?.modRevision ?? lastRevision;
    yield page.map((record) => new RecordEntry(record));
    await afterPage(page);
  }
  if (lastRevision < currentRevision) yield [bytesEntry(encodeRevision(currentRevision), noBytes)];
}

class RecordEntry implements BoltEntry {
  readonly #record: VersionedRecord;

  constructor(record: VersionedRecord) {
    this.#record = record;
  }

  get keyBytes(): number {
    return this.#record.tombstone ? revisionBytes + 1 : revisionBytes;
  }

  get bytesMax(): number {
    return encodedBytesMax(this.#record);
  }

  write(into: Buffer, at: number): number {
    return encodeRecord(this.#record, into, at);
  }
}

function varintBytes(value: number): number {
  return value < 0x80 ? 1 : 1 + varintBytes(Math.floor(value / 0x80));
}
