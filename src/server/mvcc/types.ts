import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  Event,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
  WatchCreateRequest,
  WatchId,
} from "../../codec/index.ts";
import type { MaybePromise } from "../../lib/async/maybe-promise.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { EngineStats, VersionedRecord } from "../storage/index.ts";

/** A checksum over the history from `compactRevision` to `hashRevision`. */
export interface ContentHash {
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
}

/** What a write needs to know of leases; the lessor implements it (lease is a floor above). */
export interface LeaseDirectory {
  has(id: bigint): boolean;
  attach(id: bigint, key: ByteString): void;
  detach(id: bigint, key: ByteString): void;
}

/**
 * Called once per write transaction that changed something, after its records are visible. `records` undefined: they are
 * not in memory, and to be read in history.
 */
export type CommitListener = (revision: number, records: readonly VersionedRecord[] | undefined) => void;

export interface LastChange {
  readonly revision: number;
  /** Whether it removed the key. */
  readonly isRemoval: boolean;
}

/**
 * Reads: what the services use. Each is of the moment it is asked in, also where its answer is a promise because the
 * disk must be asked. All throw or reject with RequestError; none changes anything.
 */
export interface KvReader {
  /** 1 on an empty store. */
  readonly currentRevision: number;
  /** -1 when never compacted. */
  readonly compactRevision: number;
  /** Whether all records are in memory: a read brings nothing into it that is not there. */
  readonly isInMemory: boolean;
  /**
   * Validated shape assumed (services/validate); header holds the revision only. `isCounted` false: where there is more, nobody
   * looks at the count, for which all keys of the past would be visited. `loadedBytesMax`: rejects with responseTooLarge where
   * more would have to be brought into memory.
   */
  range(request: RangeRequest, isCounted?: boolean, loadedBytesMax?: number): MaybePromise<RangeResponse>;
  /** A transaction of ranges only (isReadOnlyTxn). `loadedBytesMax` as in range(). */
  readTxn(request: TxnRequest, loadedBytesMax?: number): MaybePromise<TxnResponse>;
  /** Throws txnKeysTooMany for a transaction that is certain to look at too many keys: to be asked before it is proposed. */
  assertAffordable(request: TxnRequest): void;
  /** What changed `key` last; undefined when it never was a key, or was removed before the compact revision. */
  lastChange(key: ByteString): MaybePromise<LastChange | undefined>;
  /** HashKV by etcd's algorithm (semantics-kv-mvcc 9.1); revision 0 = current. In bites, yielding between them. */
  hashKv(revision: number): Promise<ContentHash>;
  stats(): EngineStats;
  /** Bytes that the records take where they are kept (Engine.storedBytes). */
  storedBytes(): number;
}

/**
 * Writes: called by apply only, in log order. Deterministic; RequestError = the same answer on every member. One that deletes
 * very many keys answers with a promise and lets others have turns: until it resolves readers see the state before, and
 * nothing else may be written.
 */
export interface KvWriter {
  put(request: PutRequest): PutResponse;
  /** Throws responseTooLarge, and deletes nothing, where the request asks for more than `previousBytesMax` of what it deletes. */
  deleteRange(request: DeleteRangeRequest, previousBytesMax?: number): MaybePromise<DeleteRangeResponse>;
  /**
   * `isAwaited` false: the answer tells what was written, not what ranges have read. `isLoaded` false: what it touches did not
   * fit in memory, and is loaded as it goes on; of an answer that does not fit either, responseLost tells when all is done.
   */
  txn(request: TxnRequest, isAwaited?: boolean, isLoaded?: boolean): MaybePromise<TxnResponse>;
  /** Whether the transaction looks at no more keys than one may: the same on every member. */
  isAffordable(request: TxnRequest): boolean;
  /**
   * Deletes the keys that exist, ascending, in one revision (a lease revoke). True when anything was deleted. `also` is done
   * in the turn in which all of it becomes visible.
   */
  deleteKeys(keys: Iterable<ByteString>, also?: () => void): MaybePromise<boolean>;
  /** Makes `revision` the compact revision at once; removal goes on in the background (compactStep). */
  compact(revision: number): void;
}

/** Where a watch stream's answers go. The hub never waits for it: `send` false means "no more now". */
export interface WatchSink {
  /**
   * One response for one watcher, or for the whole stream (watchId -1: progress). The sink fills the header's
   * cluster, member and term.
   */
  send(delivery: WatchDelivery): boolean;
  /** True for the single watcher of a Lock or Election call. The limit on streams bounds these, so the hub never rejects one. */
  readonly isInternal?: boolean;
}

export interface WatchDelivery {
  readonly watchId: WatchId;
  /** header.revision; 0 for a compaction cancel. */
  readonly revision: number;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly events: readonly WatchEvent[];
  /** The watcher asked for its large responses to be split (create_request.fragment). */
  readonly fragment: boolean;
}

/**
 * An event as the hub hands it out: `event` is shared by all watchers that see it without prev_kv; `encoded` is a
 * place where the sink keeps the encoded form, so that it is made once for all of them.
 */
export interface WatchEvent {
  readonly event: Event;
  encoded: Uint8Array | undefined;
}

/** One gRPC watch stream's watchers. Answers (created, canceled, progress too) come through the sink, in order. */
export interface WatchStream {
  /** Follows semantics-watch-lease A2; a refused creation is answered through the sink too. */
  create(request: WatchCreateRequest): void;
  cancel(watchId: WatchId): void;
  /** Manual progress (A6). */
  requestProgress(): void;
  /** Cancels, with that reason, the watchers of ranges that are not allowed any more. */
  retain(isAllowed: (key: ByteString, rangeEnd: ByteString) => boolean, reason: () => string): void;
  /** The sink can take more after `send` said false. */
  resume(): void;
  close(): void;
}

export interface WatchHubContract {
  openStream(sink: WatchSink): WatchStream;
}
