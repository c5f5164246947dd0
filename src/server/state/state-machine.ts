import { alarmType } from "../../codec/index.ts";
import { assert } from "../../lib/assert.ts";
import {
  andThen,
  flatMap,
  type MaybeAsyncIterable,
  type MaybePromise,
  tapError,
} from "../../lib/async/maybe-promise.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { Caller } from "../auth/index.ts";
import type { LeaseRecord, LeaseView, Lessor } from "../lease/index.ts";
import {
  alarmCostBytes,
  leaseCostBytes,
  readSetOfDeleteRange,
  readSetOfKeys,
  readSetOfPut,
  readSetOfTxn,
  type Store,
  txnCost,
} from "../mvcc/index.ts";
import { type ConfChange, confChangeType, type SnapshotMetadata } from "../raft/index.ts";
import {
  contentBytesOf,
  type EngineLoader,
  type EngineStats,
  type PrefetchRequest,
  type VersionedRecord,
} from "../storage/index.ts";
import { Alarms } from "./alarms.ts";
import { Authorizer } from "./authorizer.ts";
import { ClusterFingerprint } from "./cluster-fingerprint.ts";
import { assertClusterVersionKnown, clusterVersionBaseline } from "./cluster-version.ts";
import type { Command } from "./command.ts";
import type { CommandId } from "./command-codec.ts";
import { CommandDedup, type DedupVerdict } from "./command-dedup.ts";
import { Membership } from "./membership.ts";
import { decodeStateChunk, encodeStateChunk, type StateChunk, type StateMeta } from "./state-chunk.ts";

const CHUNK_BYTES = 262_144;
const LEASES_PER_CHUNK = 5_000;
/** About what a record takes in a chunk beyond its key and value. */
const RECORD_BYTES = 40;

/**
 * What the chunks of a snapshot hold. Up to a compaction, the records of an earlier snapshot are the first ones of each
 * later one, chunk by chunk: whoever has the earlier one need not have them made again.
 */
export interface StateExtent {
  /** So many chunks come before those with records. */
  readonly headChunks: number;
  /** Of the last record, at most. */
  readonly revision: number;
  readonly compactRevision: number;
}

/** A state as it was at one applied index, to be read at leisure and in this order. */
export interface StateView {
  readonly meta: StateMeta;
  readonly leases: LeaseView;
  /** In ascending (modRevision, sub). */
  readonly pages: MaybeAsyncIterable<readonly VersionedRecord[]>;
  /** Of no fewer records than `pages` has, and of no smaller ones. */
  readonly stats: EngineStats;
  /** Lets compaction go on; to be called once. */
  close(): void;
}

/** The same to be written down. */
export interface StateSnapshot {
  /** Encoded StateChunk messages, the one with `meta` first. */
  readonly chunks: MaybeAsyncIterable<Buffer>;
  /** Lets compaction go on; to be called once. */
  close(): void;
}

/** A snapshot that later ones may go on from. */
export interface ContinuableSnapshot extends StateSnapshot {
  /** Of the whole state, whatever was left out. */
  readonly extent: StateExtent;
  /** The records of the earlier snapshot are left out: they belong behind the first chunks. */
  readonly isContinued: boolean;
}

/** Takes the chunks of a snapshot in their order. */
export interface StateRestore {
  /** Throws DecodeError when the bytes are not a chunk. The next call waits for this one. */
  load(chunk: Uint8Array): MaybePromise<void>;
  /** After the last chunk, before finish(): may take long. */
  prepare(): MaybePromise<void>;
  /** `place`: where the snapshot stands in the log. Throws AssertionError when no chunk held the meta data. */
  finish(position?: LogPosition): void;
}

/** An entry of the log. */
export type LogPosition = Pick<SnapshotMetadata, "index" | "term">;

const beforeLog: LogPosition = { index: 0, term: 0 };

/**
 * Everything that the log determines: keys, leases, alarms, members. Commands are applied one after the other, to
 * the end, without looking at clocks or at the disk: the same log gives the same state and the same answers on every
 * member. Where nobody waits for an answer, parts of it may be left out. It alone knows where in the log it stands and who the members and voters are
 * there: whoever keeps or sends the state asks it for all of that at once.
 */
export class StateMachine {
  readonly store: Store;
  readonly lessor: Lessor;
  readonly authorizer: Authorizer;
  readonly alarms = new Alarms();
  readonly membership = new Membership();
  readonly #dedup = new CommandDedup();
  readonly #fingerprint = new ClusterFingerprint();
  #clusterVersion = clusterVersionBaseline;
  /** The last entry, and the one before it, at which the state stands until a command of many turns has ended. */
  #lastEntry = beforeLog;
  #previousEntry = beforeLog;
  #isTorn = false;
  /** The last command of a session. */
  #lastRecordedId: CommandId | undefined;
  readonly #markTornUnlessRejection = (error: unknown): void => {
    if (!(error instanceof RequestError)) this.#isTorn = true;
  };

  constructor(store: Store, lessor: Lessor) {
    this.store = store;
    this.lessor = lessor;
    this.authorizer = new Authorizer(lessor);
  }

  /** Of the last entry that is applied to its end; 0: none. */
  get appliedIndex(): number {
    return this.#appliedEntry.index;
  }

  /** Where the state stands, and who votes there. */
  get position(): SnapshotMetadata {
    const { index, term } = this.#appliedEntry;
    return { index, term, confState: this.membership.confState() };
  }

  get #appliedEntry(): LogPosition {
    return this.store.isWriting ? this.#previousEntry : this.#lastEntry;
  }

  /** A command ended with what is no answer: the state may hold half of it, and must not be kept. */
  get isTorn(): boolean {
    return this.#isTorn;
  }

  /** The cluster version that all members support (see state/cluster-version.ts). */
  get clusterVersion(): number {
    return this.#clusterVersion;
  }

  /** Tells the cluster from another one with the same ids; "": nothing is known. */
  get clusterFingerprint(): string {
    return this.#fingerprint.text;
  }

  /** No command was applied since the cluster began, or was restored. */
  get isBeforeFirstCommand(): boolean {
    return this.#fingerprint.isUnset;
  }

  /** Keys and values with their history. */
  get contentBytes(): number {
    return contentBytesOf(this.store.stats());
  }

  /** What counts against the quota: the records, with their history, and what is kept beside them without a bound of its own. */
  get sizeBytes(): number {
    return (
      this.store.stats().sizeBytes + leaseCostBytes * this.lessor.size + alarmCostBytes * this.alarms.size
    );
  }

  /** Memory that the leases and the keys attached to them take. They stay in memory with every engine. */
  get leaseBytes(): number {
    return leaseCostBytes * this.lessor.size + this.lessor.attachedBytes;
  }

  /** Undefined: commands may be applied as they come. */
  get loader(): EngineLoader | undefined {
    return this.store.loader;
  }

  /**
   * What applying the command will touch: to be loaded before, where there is a loader. To be asked when all commands
   * before it have been applied, but for those whose wants are loaded together with these: a put before a revoke
   * attaches no other key than it wants itself. `isAwaited`: as for apply. Where there are counts among them, isWithinKeyLimit is
   * to be asked as soon as these are loaded: what it says no to needs nothing more.
   */
  prefetchRequests(command: Command, isAwaited = true): readonly PrefetchRequest[] {
    switch (command.kind) {
      case "put":
        return readSetOfPut(command.request);
      case "deleteRange":
        return readSetOfDeleteRange(command.request, this.store.deletesPerSliceMax);
      case "txn": {
        const { compactRevision } = this.store;
        return readSetOfTxn(command.request, {
          compactRevision,
          isAwaited,
          isCounted: true,
        });
      }
      case "leaseRevoke":
        return this.isAppliedInSlices(command)
          ? []
          : readSetOfKeys(this.lessor.keysOf(command.request.id) ?? []);
      default:
        return [];
    }
  }

  /** Whether the command that was proposed under this id is to be applied: it may have been, or come too late. */
  recordCommandId(id: CommandId): DedupVerdict {
    this.#fingerprint.setIfUnset(id);
    // Its session has ended: what comes of it now may have been applied.
    if (this.membership.isRemoved(id.proposer)) return "outdated";
    this.#lastRecordedId = id;
    return this.#dedup.record(id.proposer, id.incarnationId, id.sequence);
  }

  /** The newest run of the member of which a command was applied; 0: none. */
  incarnationOf(proposer: bigint): number {
    return this.#dedup.incarnationOf(proposer);
  }

  /** Returns the highest sequence number of the run that has been applied, or 0. */
  lastSequenceOf(incarnation: Omit<CommandId, "sequence">): number {
    return this.#dedup.lastSequenceOf(incarnation);
  }

  /** The entry at `place` is applied now, in this turn: whatever it changes belongs to it. */
  beginEntry(position: LogPosition): void {
    this.#previousEntry = this.#lastEntry;
    this.#lastEntry = position;
  }

  /** Returns false for a transaction that would read more than `limits.txnKeysMax` keys. */
  isWithinKeyLimit(command: Command): boolean {
    return command.kind !== "txn" || this.store.isAffordable(command.request);
  }

  /**
   * Whether the command is too large to be loaded for at once, and loads what it touches as it goes. It is to be applied
   * alone: what was loaded for others is gone then.
   */
  isAppliedInSlices(command: Command): boolean {
    if (command.kind !== "leaseRevoke") return false;
    return this.store.loadsKeys(this.lessor.keysOf(command.request.id)?.size ?? 0);
  }

  /**
   * Applies one command and returns its answer (ApplyResults of the node, by kind). Throws RequestError: an answer
   * too, and the same on every member. Anything else it throws must stop the member.
   *
   * A promise of the answer where very many keys are deleted, so that others may have turns. Until it resolves the state that
   * is read, and any snapshot of it, is the one before; nothing else may be applied.
   *
   * `isAwaited` false: nobody here waits for the answer, so what it takes work to tell is left out. `isLoaded` false, for a
   * transaction: what it touches did not fit in memory, and is loaded as it goes on. `caller`: as in ProposedCommand.
   */
  apply(command: Command, isAwaited = true, isLoaded = true, caller?: Caller): unknown {
    try {
      this.authorizer.assertCommand(command, caller);
      const result = tapError(this.#apply(command, isAwaited, isLoaded), this.#markTornUnlessRejection);
      this.authorizer.applied();
      return result;
    } catch (error) {
      this.#markTornUnlessRejection(error);
      throw error;
    }
  }

  #apply(command: Command, isAwaited: boolean, isLoaded: boolean): unknown {
    switch (command.kind) {
      case "put":
        this.#assertCorruptAlarmOff();
        this.#assertNoSpaceAlarmOff();
        return this.store.put(command.request);
      case "deleteRange":
        this.#assertCorruptAlarmOff();
        return this.store.deleteRange(command.request, limits.previousBytesMax);
      case "txn":
        this.#assertCorruptAlarmOff();
        return this.#txn(command, isAwaited, isLoaded);
      case "compaction":
        this.#assertCorruptAlarmOff();
        this.store.compact(command.request.revision);
        return { header: this.#header() };
      case "leaseGrant":
        this.#assertCorruptAlarmOff();
        this.#assertNoSpaceAlarmOff();
        this.lessor.grant(command.id, command.ttl, command.leaseTimeMs);
        return { header: this.#header(), id: command.id, ttl: command.ttl, error: "" };
      case "leaseRevoke":
        this.#assertCorruptAlarmOff();
        return this.#revoke(command.request.id);
      case "leaseTick":
        this.lessor.tick(command);
        return undefined;
      case "leaseFloat":
        this.lessor.float(command.ids);
        return undefined;
      case "alarm":
        return this.alarms.apply(command.request);
      case "memberAttributes":
        this.membership.setAttributes(command.memberId, command.name, command.clientUrls);
        return undefined;
      case "auth":
        this.authorizer.users.apply(command.change);
        return { header: this.#header() };
      case "clusterVersion":
        assertClusterVersionKnown(command.version);
        this.#clusterVersion = Math.max(this.#clusterVersion, command.version);
        return undefined;
    }
  }

  applyConfChange(change: ConfChange): void {
    this.membership.applyConfChange(change);
    if (change.type === confChangeType.removeNode) this.#dedup.removeMember(change.nodeId);
  }

  /** Everything but leases and records. */
  meta(): StateMeta {
    const { currentRevision, compactRevision, finishedCompactRevision } = this.store;
    return {
      currentRevision,
      compactRevision,
      finishedCompactRevision,
      leaseTimeMs: this.lessor.leaseTimeMs,
      alarms: this.alarms.list(),
      ...this.membership.state(),
      clusterVersion: this.#clusterVersion,
      appliedSequences: this.#dedup.list(this.store.isWriting ? this.#lastRecordedId : undefined),
      clusterFingerprint: this.#fingerprint.text,
      auth: this.authorizer.users.encoded(),
    };
  }

  /** Becomes the state of which the store's engine has the records already. Before anything is applied. */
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
    this.#clusterVersion = meta.clusterVersion;
    this.#dedup.restore(meta.appliedSequences);
    this.#fingerprint.restore(meta.clusterFingerprint);
    this.authorizer.users.restore(meta.auth);
    this.#lastEntry = position;
    this.store.recover(meta);
  }

  /** Without the records up to `afterRevision`. */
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

  /** `earlier`: what the caller has of this state already, if it can be made use of. */
  openSnapshot(earlier?: StateExtent): ContinuableSnapshot {
    const { compactRevision } = this.store;
    const isContinued = earlier !== undefined && earlier.compactRevision === compactRevision;
    const { meta, leases, pages, close } = this.openView(isContinued ? earlier.revision : 0);
    const { currentRevision: revision } = meta;
    const chunks = new ChunkWriter(meta, leases);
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
   * Begins to take the state of a snapshot in place of this one. Nothing changes until finish(), which changes all
   * at once: readers see the one state or the other. `onChunk` sees each chunk first, and may throw to end the restore.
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
        assert(records !== undefined, "a state snapshot begins with its meta data");
        return records.append(chunk.records);
      },
      prepare: () => records?.prepare(),
      finish: (position = beforeLog) => {
        assert(meta !== undefined && records !== undefined, "a state snapshot holds its meta data");
        this.lessor.restore({ leaseTimeMs: meta.leaseTimeMs, leases });
        this.alarms.restore(meta.alarms);
        this.membership.restore(meta);
        this.#clusterVersion = meta.clusterVersion;
        this.#dedup.restore(meta.appliedSequences);
        this.#fingerprint.restore(meta.clusterFingerprint);
        this.authorizer.users.restore(meta.auth);
        this.#lastEntry = position;
        records.finish();
      },
    };
  }

  /** The lease goes when its keys have gone: a snapshot that is taken meanwhile has both. */
  #revoke(id: bigint): unknown {
    const keys = this.lessor.keysOf(id);
    if (keys === undefined) throw new RequestError("leaseNotFound");
    const deleted = this.store.deleteKeys(keys, () => this.lessor.revoke(id));
    return andThen(deleted, () => ({ header: this.#header() }));
  }

  #txn(command: Command & { kind: "txn" }, isAwaited: boolean, isLoaded: boolean): unknown {
    const { request } = command;
    if (this.alarms.isActive(alarmType.noSpace) && txnCost(request) > 0) throw new RequestError("noSpace");
    if (!this.isWithinKeyLimit(command)) throw new RequestError("txnKeysTooMany");
    return this.store.txn(request, isAwaited, isLoaded);
  }

  #assertNoSpaceAlarmOff(): void {
    if (this.alarms.isActive(alarmType.noSpace)) throw new RequestError("noSpace");
  }

  #assertCorruptAlarmOff(): void {
    if (this.alarms.isActive(alarmType.corrupt)) throw new RequestError("corrupt");
  }

  #header() {
    return { clusterId: 0n, memberId: 0n, revision: this.store.currentRevision, raftTerm: 0 };
  }
}

/** Makes chunks of a bounded size: meta data, leases, then the records as they come. */
class ChunkWriter {
  #head: { readonly meta: StateMeta; readonly leases: Iterable<LeaseRecord> } | undefined;
  #records: VersionedRecord[] = [];
  #recordsBytes = 0;

  /** How many chunks come before those with records. */
  readonly headChunks: number;

  constructor(meta: StateMeta, { leases, count }: LeaseView) {
    this.#head = { meta, leases };
    this.headChunks = 1 + Math.ceil(count / LEASES_PER_CHUNK);
  }

  /** The chunks that are complete with these records. */
  *add(records: readonly VersionedRecord[]): Generator<Buffer> {
    yield* this.#takeHead();
    for (const record of records) {
      this.#records.push(record);
      this.#recordsBytes += record.key.length + record.value.length + RECORD_BYTES;
      if (this.#recordsBytes >= CHUNK_BYTES) yield this.#encode();
    }
  }

  /** The chunks that are left when there are no more records. */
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
