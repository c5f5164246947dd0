/**
 * The replicated state machine: it applies committed commands, and creates and restores snapshots of the
 * resulting state.
 */

import { alarmType, type KeyErasure } from "../../codec/index.ts";
import type { Erasure } from "../../history/index.ts";
import { assert } from "../../lib/assert.ts";
import { type ByteString, EMPTY, fromBytes, toBytes } from "../../lib/bytes.ts";
import { RequestError } from "../../lib/errors.ts";
import { type Metrics, noMetrics } from "../../lib/metrics/metrics.ts";
import { type Caller, memberItself } from "../auth/index.ts";
import type { LeaseRecord, LeaseView, Lessor } from "../lease/index.ts";
import { alarmCostBytes, leaseCostBytes, type Store } from "../mvcc/index.ts";
import { type ConfChange, confChangeType, type SnapshotMetadata } from "../raft/index.ts";
import {
  assertClusterVersionKnown,
  clusterVersionBaseline,
  clusterVersionErasure,
  clusterVersionText,
  clusterVersionUnchangedPuts,
} from "../storage/cluster-version.ts";
import {
  contentBytesOf,
  type EngineLoader,
  type EngineStats,
  type PrefetchRequest,
  type VersionedRecord,
} from "../storage/index.ts";
import { flatMap, type MaybeAsyncIterable, type MaybePromise, tapError } from "../util/maybe-promise.ts";
import { Alarms } from "./alarms.ts";
import { Authorizer } from "./authorizer.ts";
import type { Command, CommandId } from "./command.ts";
import { CommandDedup, type DedupVerdict } from "./command-dedup.ts";
import { needsStamp, specOf } from "./commands/command-table.ts";
import { CommitTimes } from "./commit-times.ts";
import { Membership } from "./membership.ts";
import { Quotas } from "./quotas.ts";
import { type Origin, Stamper } from "./stamps.ts";
import { ChunkWriter, decodeStateChunk, type StateChunk, type StateMeta } from "./state-chunk.ts";
import { Timelines } from "./timelines.ts";

/**
 * The information about a snapshot that lets the next snapshot copy its key-value records instead of encoding
 * them again. Copying is possible only if no compaction has happened between the two snapshots.
 */
export interface StateExtent {
  /** Number of snapshot chunks (metadata and leases) that precede the key-value records. */
  readonly headChunks: number;
  /** The store's revision when the snapshot was taken. */
  readonly revision: number;
  readonly compactRevision: number;
}

/**
 * A read-only copy of the state machine at one applied index. Later commands do not change it. Read the
 * metadata (`meta`) first, then the leases, then the key-value records (`pages`).
 */
export interface StateView {
  readonly meta: StateMeta;
  readonly leases: LeaseView;
  /** Batches of key-value records, in ascending order of revision and sub-revision. */
  readonly pages: MaybeAsyncIterable<readonly VersionedRecord[]>;
  /**
   * Upper bounds for the number and total size of the key-value records in this snapshot of the state
   * machine.
   */
  readonly stats: EngineStats;
  /**
   * Closes this point-in-time view of the state machine. While the view is open, compaction cannot remove the
   * key versions in it. Call this exactly once.
   */
  close(): void;
}

/** Metadata that a backup records about its own origin. */
export interface BackupMetadata {
  /** The etcd storage version that the backup reports, as in the output of `etcdutl snapshot status`. */
  readonly storageVersion: string;
  /** The MetaStore version that created the backup. */
  readonly productVersion: string;
  /** The backup's creation time by the member's clock, in milliseconds since the Unix epoch. */
  readonly takenAtMs: number;
  readonly memberName: string;
}

/** The state machine's contents at one applied index, encoded for a snapshot file or for a peer. */
export interface StateSnapshot {
  /** The snapshot's contents as a sequence of encoded chunks. The first chunk contains the metadata. */
  readonly chunks: MaybeAsyncIterable<Buffer>;
  /**
   * Closes the snapshot. While it is open, compaction cannot remove the key versions in it. Call this exactly
   * once.
   */
  close(): void;
}

/**
 * A snapshot that may omit the key-value records of the previous snapshot, so that the caller can copy them
 * from the previous file.
 */
export interface ContinuableSnapshot extends StateSnapshot {
  /**
   * This snapshot's revision, compact revision and chunk layout. Pass them in when taking the next snapshot,
   * so that it can reuse this snapshot's key-value data.
   */
  readonly extent: StateExtent;
  /**
   * True if this snapshot leaves out the key-value records that the previous snapshot already contains. The
   * caller must then copy them from the previous snapshot, and insert them after the metadata and lease
   * chunks.
   */
  readonly isContinued: boolean;
}

/** Restores the state machine from a snapshot. The caller passes in the snapshot's chunks in order. */
export interface StateRestore {
  /**
   * Loads one chunk of the snapshot. Wait for the result before the next call. Throws DecodeError if the
   * bytes are not a chunk, and UsageError if this build does not support the snapshot's cluster version.
   */
  load(chunk: Uint8Array): MaybePromise<void>;
  /**
   * Does the slow work of restoring a snapshot in advance, so that `finish` can replace the state in one
   * synchronous step. Call this after loading the last chunk.
   */
  prepare(): MaybePromise<void>;
  /**
   * Atomically replaces the state machine's contents with the loaded snapshot. `position` is the index and
   * term of the last log entry that the snapshot includes. Throws AssertionError if the snapshot had no
   * metadata.
   */
  finish(position?: LogPosition): void;
}

/** The index and term of a log entry. */
export type LogPosition = Pick<SnapshotMetadata, "index" | "term">;

const beforeLog: LogPosition = { index: 0, term: 0 };

const alarmNames = new Map<number, string>([
  [alarmType.noSpace, "NOSPACE"],
  [alarmType.corrupt, "CORRUPT"],
]);

/**
 * The Raft state machine. It holds the replicated data: keys, leases, alarms, users and members.
 *
 * Commands are applied one at a time, without reading a clock, so the same log gives the same state on every
 * member. The state machine also tracks its applied index, so that a snapshot's index always matches its
 * contents.
 */
export class StateMachine {
  readonly store: Store;
  readonly lessor: Lessor;
  readonly authorizer: Authorizer;
  readonly commitTimes: CommitTimes;
  readonly quotas: Quotas;
  readonly alarms = new Alarms();
  readonly membership = new Membership();
  readonly timelines = new Timelines();
  readonly #dedup = new CommandDedup();
  readonly #stamper = new Stamper();
  #clusterVersion = clusterVersionBaseline;
  #forgottenRevision = 0;
  /** Number of erasures that `forget` commands have asked for. Two commands can have the same revision. */
  erasureCount = 0;
  #keyErasures: readonly KeyErasure[] = [];
  /** The index and term of the log entry being applied, or of the last applied entry if there is none. */
  #lastEntry = beforeLog;
  #previousEntry = beforeLog;
  #isTorn = false;
  #isReleased = false;
  /**
   * The id of the latest command that was checked for being a duplicate. If that command is still being
   * applied, a snapshot must list it as not applied yet.
   */
  #lastRecordedId: CommandId | undefined;
  readonly #markTornUnlessRejection = (error: unknown): void => {
    if (!(error instanceof RequestError)) this.#isTorn = true;
  };

  constructor(store: Store, lessor: Lessor, metrics = noMetrics) {
    this.store = store;
    this.lessor = lessor;
    this.authorizer = new Authorizer(lessor);
    this.commitTimes = new CommitTimes(store);
    this.quotas = new Quotas(store.usage);
    this.#declareGauges(metrics);
  }

  #declareGauges(metrics: Metrics): void {
    const { store } = this;
    metrics.gaugeFrom(
      "etcd_debugging_mvcc_current_revision",
      "Current revision of the key-value store.",
      () => store.currentRevision,
    );
    metrics.gaugeFrom(
      "etcd_debugging_mvcc_compact_revision",
      "Revision of the latest compaction, or -1 if the store has never been compacted.",
      () => store.compactRevision,
    );
    metrics.gaugeFrom(
      "etcd_debugging_mvcc_keys_total",
      "Number of keys at the current revision.",
      () => store.stats().liveKeys,
    );
    metrics.gaugeFrom(
      "metastore_mvcc_records",
      "Number of stored key versions, including history that has not been compacted.",
      () => store.stats().records,
    );
    metrics.gaugeFrom(
      "metastore_mvcc_stored_bytes",
      "Size of the database files with RocksDB, or of all records with the memory engine, in bytes.",
      () => store.storedBytes(),
    );
    metrics.gaugeFrom(
      "metastore_mvcc_live_bytes",
      "Size of the existing keys and their current values as the quota counts it, in bytes. A compaction cannot free it.",
      () => store.stats().sizeInUseBytes,
    );
    metrics.gaugeFrom(
      "etcd_debugging_auth_revision",
      "Current revision of the authentication store (users, roles and permissions).",
      () => this.authorizer.users.revision,
    );
    metrics.gaugeFrom(
      "etcd_cluster_version",
      "Always 1. The label is the cluster version.",
      () => {
        const [major, minor] = clusterVersionText(this.clusterVersion).split(".");
        return [{ labels: { cluster_version: `${major}.${minor}` }, value: 1 }];
      },
      ["cluster_version"],
    );
    metrics.gaugeFrom(
      "metastore_cluster_level",
      "Level of the cluster version. It rises when the last member has been upgraded.",
      () => this.clusterVersion,
    );
    metrics.gaugeFrom(
      "etcd_debugging_server_alarms",
      "1 for each active alarm, by member and alarm type.",
      () =>
        this.alarms.list().map(({ memberId, alarm }) => ({
          labels: { server_id: memberId.toString(16), alarm_type: alarmNames.get(alarm) ?? "UNKNOWN" },
          value: 1,
        })),
      ["server_id", "alarm_type"],
    );
  }

  /** Index of the last completely applied entry, or 0 if there is none. */
  get appliedIndex(): number {
    return this.#appliedEntry.index;
  }

  /** The applied index and term, with the Raft configuration at that index. */
  get position(): SnapshotMetadata {
    const { index, term } = this.#appliedEntry;
    return { index, term, confState: this.membership.confState() };
  }

  get #appliedEntry(): LogPosition {
    return this.store.isWriting ? this.#previousEntry : this.#lastEntry;
  }

  /**
   * Whether a command has thrown an unexpected error. The state may then contain half of that command, and
   * must not be persisted.
   */
  get isTorn(): boolean {
    return this.#isTorn;
  }

  /**
   * The cluster version: a number that selects the rules for applying log entries, and that all members
   * support.
   */
  get clusterVersion(): number {
    return this.#clusterVersion;
  }

  /** The revision up to which no member may keep or return changes, or 0. It is never above the compact revision. */
  get forgottenRevision(): number {
    return this.#forgottenRevision;
  }

  /** The erasures that have a pattern, oldest first. The list is replaced whenever it changes. No revision in it is above the compact revision. */
  get keyErasures(): readonly KeyErasure[] {
    return this.#keyErasures;
  }

  /** All erasures that are in effect. */
  get erasures(): readonly Erasure[] {
    const revision = this.#forgottenRevision;
    return revision > 0 ? [{ revision }, ...this.#keyErasures] : this.#keyErasures;
  }

  /** Total size of the stored keys and values, including old versions, in bytes. */
  get contentBytes(): number {
    return contentBytesOf(this.store.stats());
  }

  /** Bytes that count against the storage quota: all stored versions of keys, plus leases and alarms. */
  get sizeBytes(): number {
    return (
      this.store.stats().sizeBytes + leaseCostBytes * this.lessor.size + alarmCostBytes * this.alarms.size
    );
  }

  /** Estimated memory that the leases and their attached keys take. Every engine keeps them in memory. */
  get leaseBytes(): number {
    return leaseCostBytes * this.lessor.size + this.lessor.attachedBytes;
  }

  /**
   * The object that loads the keys that a command needs from disk before the command is applied. Undefined
   * with the in-memory storage engine.
   */
  get loader(): EngineLoader | undefined {
    return this.store.loader;
  }

  /**
   * Returns the keys and key ranges that must be loaded from RocksDB into memory before a command can be
   * applied. Earlier commands must already be applied, or have their data loaded at the same time.
   *
   * For a transaction, the list can also request the number of keys in a range. Load these counts first,
   * because a transaction that accesses too many keys is rejected and needs no other data.
   * @param isAwaited - False if no caller on this member waits for the command's result.
   */
  prefetchRequests(command: Command, isAwaited = true): readonly PrefetchRequest[] {
    return specOf(command).readSet(command, this, isAwaited);
  }

  /**
   * Records a command's id, and decides whether to apply the command. A command is skipped if it is a
   * duplicate or its proposer was removed from the cluster. It is also skipped if its proposer has restarted
   * and a command from after the restart has already been applied.
   */
  recordCommandId(id: CommandId): DedupVerdict {
    // A removed member has no deduplication entry any more, so its command might be a duplicate.
    if (this.membership.isRemoved(id.proposer)) return "outdated";
    this.#lastRecordedId = id;
    return this.#dedup.record(id.proposer, id.incarnationId, id.sequence);
  }

  /**
   * Returns the highest incarnation id among the given member's applied commands, or 0 if there are none or
   * the member was removed. An incarnation id is a number that increases each time a member restarts.
   */
  incarnationOf(proposer: bigint): number {
    return this.#dedup.incarnationOf(proposer);
  }

  /**
   * Returns the highest sequence number among the applied commands that a member proposed in one run of its
   * process. Returns 0 if there is none, if a command from a later run has been applied, or if the member was
   * removed.
   */
  lastSequenceOf(incarnation: Omit<CommandId, "sequence">): number {
    return this.#dedup.lastSequenceOf(incarnation);
  }

  /**
   * Records the index and term of the log entry that is about to be applied. The caller must start to apply
   * it synchronously after this call.
   */
  beginEntry(position: LogPosition): void {
    this.#previousEntry = this.#lastEntry;
    this.#lastEntry = position;
  }

  /** Returns false for a command that could visit more than `limits.txnKeysMax` keys. */
  isWithinKeyLimit(command: Command): boolean {
    return specOf(command).isWithinKeyLimit(command, this);
  }

  /** Returns whether the disk engine must not load the keys of other commands together with this one. */
  isAppliedAlone(command: Command): boolean {
    return specOf(command).isAppliedAlone(command, this);
  }

  /**
   * Applies one log command to the state machine and returns its result.
   *
   * A command that deletes very many keys returns a promise. Until it resolves, reads and snapshots see the
   * previous state, and no other command may be applied.
   * @param isAwaited - Whether a request on this member needs the result. If not, the result may be
   *   incomplete.
   * @param isLoaded - Whether the keys that the command accesses are already in memory.
   * @param caller - The user whose permissions are checked.
   * @param origin - The note of the command's changes, and their author unless that is `caller`.
   * @param writtenBytesMax - The bound on the values that the command copies. See `WriteTotals.bytesMax`.
   * @throws RequestError if the command is rejected, or if its response is too large. In the second case, a
   *   transaction's writes may already be applied. Any other exception must stop the member.
   */
  apply(
    command: Command,
    isAwaited = true,
    isLoaded = true,
    caller?: Caller,
    origin?: Origin,
    writtenBytesMax = 0n,
  ): unknown {
    try {
      const spec = specOf(command);
      // The log entries of commands that only members may propose have no caller.
      this.authorizer.assertCommand(command, spec.authorize === "membersOnly" ? memberItself : caller);
      if (spec.isRejectedIfCorrupt && this.alarms.isActive(alarmType.corrupt))
        throw new RequestError("corrupt");
      if (this.alarms.isActive(alarmType.noSpace) && spec.needsSpace(command))
        throw new RequestError("noSpace");
      if (!spec.isWithinKeyLimit(command, this)) throw new RequestError("txnKeysTooMany");
      this.store.stamp = needsStamp(command)
        ? this.#stamper.stampOf(caller, origin, this.commitTimes.latestTimeMs ?? 0)
        : undefined;
      this.store.written.bytesMax = writtenBytesMax;
      const result = tapError(spec.apply(command, this, isAwaited, isLoaded), this.#markTornUnlessRejection);
      this.authorizer.recordAttachedKeys();
      return result;
    } catch (error) {
      this.#markTornUnlessRejection(error);
      throw error;
    }
  }

  /** Compacts the key history at `revision`, and drops the commit times that precede it. Throws as `Store.compact` does. */
  compact(revision: number): void {
    this.store.compact(revision);
    this.commitTimes.compact();
  }

  /**
   * Forgets the changes up to a compacted revision, including those to users and roles. Each member then deletes them from its
   * change log.
   *
   * @param timeMs - A further time up to which changes to users and roles are known to be missing.
   */
  forget(revision: number, timeMs = 0): void {
    this.#forgottenRevision = Math.max(this.#forgottenRevision, revision);
    this.authorizer.users.forgetHistory(revision, timeMs);
  }

  /** Compacts the store unless that has happened, and asks every member to erase values from its disk. Throws as `compact` does. */
  erase({ revision, pattern }: Erasure): void {
    if (revision > this.store.compactRevision) this.compact(revision);
    if (this.#clusterVersion >= clusterVersionErasure) this.erasureCount++;
    if (pattern === undefined) {
      this.forget(revision);
      return;
    }
    const earlier = this.#keyErasures.find((each) => each.pattern === pattern);
    this.#keyErasures = [
      ...this.#keyErasures.filter((each) => each !== earlier),
      { pattern, revision: Math.max(revision, earlier?.revision ?? 0), count: this.erasureCount },
    ];
  }

  /** Applies a `clusterVersion` command. Throws UsageError if this build does not support the version. */
  raiseClusterVersion(version: number): void {
    assertClusterVersionKnown(version);
    if (version >= clusterVersionUnchangedPuts) this.store.uncomparedRevision ??= this.store.currentRevision;
    this.#clusterVersion = Math.max(this.#clusterVersion, version);
  }

  /** A restored backup without history has no streaks, so it names no uncompared revision. */
  #restoreClusterVersion({ clusterVersion, uncomparedRevision = 0 }: StateMeta): void {
    this.#clusterVersion = clusterVersion;
    this.store.uncomparedRevision =
      clusterVersion >= clusterVersionUnchangedPuts ? uncomparedRevision : undefined;
  }

  /** A restored backup has no count of erasures. */
  #restoreErasures({ forgottenRevision = 0, keyErasures, erasureCount = 0 }: StateMeta): void {
    this.#forgottenRevision = forgottenRevision;
    this.#keyErasures = keyErasures;
    this.erasureCount = Math.max(erasureCount, keyErasures.at(-1)?.count ?? 0);
  }

  applyConfChange(change: ConfChange): void {
    this.membership.applyConfChange(change);
    if (change.type === confChangeType.removeNode) this.#dedup.removeMember(change.nodeId);
  }

  /** Returns the metadata for a snapshot: all state except the leases, the commit times and the key-value records. */
  meta(): StateMeta {
    const { currentRevision, compactRevision, finishedCompactRevision, intactRevision, written } = this.store;
    // A snapshot of the memory engine omits what the latest compaction removes, even before that compaction has started.
    const hasUnsavedChanges = !this.store.isInMemory && intactRevision < compactRevision;
    return {
      currentRevision,
      compactRevision,
      finishedCompactRevision,
      leaseTimeMs: this.lessor.leaseTimeMs,
      alarms: this.alarms.list(),
      ...this.membership.state(),
      clusterVersion: this.#clusterVersion,
      appliedSequences: this.#dedup.list(this.store.isWriting ? this.#lastRecordedId : undefined),
      timeline: this.timelines.stored,
      auth: this.authorizer.users.encoded(),
      ...(this.quotas.stored && { quotas: this.quotas.stored }),
      ...(written.bytes > 0n && { writtenBytes: written.bytes }),
      ...(hasUnsavedChanges && { intactRevision }),
      ...(this.#forgottenRevision > 0 && { forgottenRevision: this.#forgottenRevision }),
      uncomparedRevision: this.store.uncomparedRevision || undefined,
      erasureCount: this.erasureCount || undefined,
      keyErasures: this.#keyErasures,
      excluded: undefined,
    };
  }

  /**
   * Restores the leases, users, members and other metadata at startup, when the disk engine already holds the
   * key-value records. Call this before applying any entry.
   */
  recover(
    position: LogPosition,
    meta: StateMeta,
    leases: readonly LeaseRecord[],
    attachments: readonly { readonly lease: bigint; readonly key: ByteString }[],
  ): void {
    assertClusterVersionKnown(meta.clusterVersion);
    this.lessor.restore({ leaseTimeMs: meta.leaseTimeMs, leases });
    for (const { lease, key } of attachments) this.lessor.attach(lease, key);
    this.alarms.restore(meta.alarms);
    this.membership.restore(meta);
    this.#restoreClusterVersion(meta);
    this.#restoreErasures(meta);
    this.#dedup.restore(meta.appliedSequences);
    this.timelines.restore(meta.timeline);
    this.authorizer.users.restore(meta.auth);
    this.quotas.restore(meta.quotas);
    this.#lastEntry = position;
    this.store.written.bytes = meta.writtenBytes ?? 0n;
    this.store.recover(meta);
  }

  /**
   * Opens a point-in-time view of the state machine. It includes only the key-value records with a revision
   * above `afterRevision`.
   */
  openView(afterRevision = 0): StateView {
    const { pages, close } = this.store.openSnapshot(afterRevision);
    const leases = this.lessor.openSnapshot();
    return {
      meta: this.meta(),
      leases,
      pages,
      stats: this.store.stats(),
      close: () => {
        close();
        leases.close();
      },
    };
  }

  /**
   * Returns a snapshot of the state machine, encoded in chunks. `earlier` describes the previous snapshot. If
   * there has been no compaction since then, only newer key-value records are included, and the caller must
   * copy the rest from the previous snapshot.
   */
  openSnapshot(earlier?: StateExtent): ContinuableSnapshot {
    const { compactRevision } = this.store;
    const isContinued = earlier !== undefined && earlier.compactRevision === compactRevision;
    const { meta, leases, pages, close } = this.openView(isContinued ? earlier.revision : 0);
    const { currentRevision: revision } = meta;
    const chunks = new ChunkWriter({ ...meta, commitTimes: fromBytes(this.commitTimes.encode()) }, leases);
    return {
      extent: { headChunks: chunks.headChunks, revision, compactRevision },
      isContinued,
      chunks: flatMap(
        pages,
        (page) => chunks.add(page),
        () => chunks.finish(),
      ),
      close,
    };
  }

  /**
   * Frees the keys and values, so that a snapshot can be loaded without a second copy in memory. Until a restore has
   * finished, whatever reads them throws the RequestError `leaderChanged`, which clients retry. The rest of the state
   * stays as it is. No command may be applied meanwhile.
   */
  release(): void {
    this.#isReleased = true;
    this.store.release();
    this.lessor.releaseKeys();
  }

  /** Whether the keys and values are released, and the snapshot that replaces them is still being loaded. */
  get isReleased(): boolean {
    return this.#isReleased;
  }

  /**
   * Starts to restore the state machine from a snapshot. The current state stays visible until `finish()` is
   * called on the returned object, which switches to the new state atomically.
   * @param onChunk - Called with each chunk before it is loaded. It may throw to abort the restore.
   */
  beginRestore(onChunk?: (chunk: StateChunk) => void): StateRestore {
    let meta: StateMeta | undefined;
    let records: ReturnType<Store["restore"]> | undefined;
    const leases: LeaseRecord[] = [];
    return {
      load: (bytes) => {
        const chunk = decodeStateChunk(bytes);
        onChunk?.(chunk);
        if (chunk.meta !== undefined) {
          assertClusterVersionKnown(chunk.meta.clusterVersion);
          meta = chunk.meta;
          records = this.store.restore(chunk.meta);
        }
        for (const lease of chunk.leases) leases.push(lease);
        if (chunk.records.length === 0) return undefined;
        assert(records !== undefined, "a snapshot must begin with its metadata");
        this.#stamper.shareAmong(chunk.records);
        return records.append(chunk.records);
      },
      prepare: () => records?.prepare(),
      finish: (position = beforeLog) => {
        assert(meta !== undefined && records !== undefined, "a snapshot must contain its metadata");
        this.lessor.restore({ leaseTimeMs: meta.leaseTimeMs, leases });
        this.alarms.restore(meta.alarms);
        this.membership.restore(meta);
        this.#restoreClusterVersion(meta);
        this.#restoreErasures(meta);
        this.#dedup.restore(meta.appliedSequences);
        this.timelines.restore(meta.timeline);
        this.authorizer.users.restore(meta.auth);
        this.quotas.restore(meta.quotas);
        this.store.written.bytes = meta.writtenBytes ?? 0n;
        this.commitTimes.restore(toBytes(meta.commitTimes ?? EMPTY));
        this.#lastEntry = position;
        this.#isReleased = false;
        records.finish();
      },
    };
  }
}
