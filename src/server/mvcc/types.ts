/** The interfaces through which the rest of the server reads, writes and watches the key-value store. */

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
import type { ByteString } from "../../lib/bytes.ts";
import type { EngineStats, VersionedRecord } from "../storage/index.ts";
import type { MaybePromise } from "../util/maybe-promise.ts";

/** A checksum over the history up to `hashRevision` of a store that was compacted at `compactRevision`. */
export interface ContentHash {
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
}

/**
 * The lease operations that the key-value store needs. The `Lessor` class implements this interface, so that the
 * store does not have to import the lease code.
 */
export interface LeaseDirectory {
  has(id: bigint): boolean;
  attach(id: bigint, key: ByteString): void;
  detach(id: bigint, key: ByteString): void;
}

/**
 * Called once for each write transaction that changed the store, after readers can see the changes. `records`
 * holds the changes. If it is undefined, the listener must read them from the store's history.
 */
export type CommitListener = (revision: number, records: readonly VersionedRecord[] | undefined) => void;

/** Keeps the changes that compactions remove from the store. The change log implements it. */
export interface ChangeSaver {
  /**
   * Resolves once the changes up to `revision` are saved, or saving them has been given up. That takes a bounded time. It rejects
   * with the RequestError `stopped` if the member stops first, and the changes must then stay in the store.
   */
  save(revision: number): Promise<void>;
}

/** The most recent change to a key. */
export interface LastChange {
  readonly revision: number;
  /** True if the change deleted the key. */
  readonly isRemoval: boolean;
}

/**
 * The read operations of the key-value store, used by the API services. A read of keys sees them as they were
 * when it was called, even if it completes asynchronously. Methods throw or reject with RequestError.
 */
export interface KvReader {
  /** The current revision, which is 1 for an empty store. */
  readonly currentRevision: number;
  /** The compact revision, or -1 if the store was never compacted. */
  readonly compactRevision: number;
  /** True if all records are in memory, so that reads load nothing from disk. */
  readonly isInMemory: boolean;
  /**
   * Executes a validated Range request. Only the revision is set in the response header.
   *
   * @param isCounted - False if the caller does not need the total key count when the result is cut off by
   *   the request's limit. A read at a past revision can then stop early.
   * @param loadedBytesMax - The read is rejected if it would load more than this many bytes from disk.
   */
  range(request: RangeRequest, isCounted?: boolean, loadedBytesMax?: number): MaybePromise<RangeResponse>;
  /**
   * Executes a transaction that contains only Range operations. It is rejected if it would load more than
   * `loadedBytesMax` bytes from disk.
   */
  readTxn(request: TxnRequest, loadedBytesMax?: number): MaybePromise<TxnResponse>;
  /**
   * Throws the RequestError txnKeysTooMany if a quick estimate shows that the transaction exceeds the limit
   * on examined keys. Both branches count. Call this before proposing the transaction.
   */
  assertAffordable(request: TxnRequest): void;
  /**
   * Returns the last change to `key`, or undefined if the key never existed or was deleted before the compact
   * revision.
   */
  lastChange(key: ByteString): MaybePromise<LastChange | undefined>;
  /**
   * Returns the last put or deletion of `key` at or before `revision`. Returns undefined if the key had never
   * existed by then, or was deleted before the compact revision.
   * @throws RequestError if `revision` is compacted or in the future.
   */
  changeAt(key: ByteString, revision: number): MaybePromise<VersionedRecord | undefined>;
  /**
   * Computes the same hash of the store as etcd's HashKV, yielding to the event loop as it goes. Revision 0
   * means the revision that is current when hashing starts.
   */
  hashKv(revision: number): Promise<ContentHash>;
  stats(): EngineStats;
  /** Returns the storage used, in bytes (see Engine.storedBytes). */
  storedBytes(): number;
}

export type RangeReader = Pick<KvReader, "isInMemory" | "range">;

/**
 * The write operations of the key-value store. The state machine calls them in Raft log order. Writes are
 * deterministic: every member makes the same changes and rejects the same requests.
 *
 * A very large write returns a promise and is spread over several event-loop iterations. Until it finishes,
 * readers see the previous state and no other write may start.
 */
export interface KvWriter {
  put(request: PutRequest): PutResponse;
  /**
   * Deletes a range of keys. If the request sets prev_kv and the key-value pairs to return exceed
   * `previousBytesMax` bytes, throws a RequestError and deletes nothing.
   */
  deleteRange(request: DeleteRangeRequest, previousBytesMax?: number): MaybePromise<DeleteRangeResponse>;
  /**
   * Executes a transaction.
   *
   * @param isAwaited - Whether a client is waiting for the response. If false, the response omits the results
   *   of Range operations.
   * @param isLoaded - Whether the data that the transaction reads was prefetched from disk. If false, each
   *   operation loads its own data, and a response that is too large causes a RequestError after the writes
   *   have been applied.
   */
  txn(request: TxnRequest, isAwaited?: boolean, isLoaded?: boolean): MaybePromise<TxnResponse>;
  /**
   * Returns whether the transaction stays within the limit on how many keys one transaction may examine. The
   * result is the same on every member.
   */
  isAffordable(request: TxnRequest): boolean;
  /**
   * Deletes those of the given keys that exist, in ascending order and in a single revision. Returns true if
   * any key was deleted. `onCommit` is called synchronously when the deletion becomes visible to readers.
   */
  deleteKeys(keys: Iterable<ByteString>, onCommit?: () => void): MaybePromise<boolean>;
  /** Sets the compact revision immediately. The records are removed in the background. */
  compact(revision: number): void;
}

/**
 * Receives the responses of a watch stream, to send them to the client. `send` never blocks the caller; it
 * returns false to signal backpressure.
 */
export interface WatchSink {
  /**
   * Sends one watch response to the client, adding the cluster id, member id and term to its header. The
   * watch id is -1 if the response rejects a new watcher or reports the progress of the whole stream.
   */
  send(delivery: WatchDelivery): boolean;
  /**
   * True if the server opened this watch stream itself, to serve a Lock or Election call. Such streams are
   * exempt from the memory limit for watchers, because the limit on concurrent gRPC calls already bounds
   * their number.
   */
  readonly isInternal?: boolean;
}

/** One watch response, as it is passed to the code that sends it to the client. */
export interface WatchDelivery {
  readonly watchId: WatchId;
  /**
   * The revision to put in the header of the watch response. It is 0 if the watcher is canceled because the
   * revisions that it needs were compacted.
   */
  readonly revision: number;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly events: readonly WatchEvent[];
  /** True if the watcher asked for large responses to be split (create_request.fragment). */
  readonly fragment: boolean;
}

/**
 * A watch event, shared by all watchers that receive it. `encoded` caches its protobuf bytes, so that the
 * event is encoded only once.
 */
export interface WatchEvent {
  readonly event: Event;
  encoded: Uint8Array | undefined;
}

/**
 * Manages the watchers of one gRPC watch stream. All of the stream's responses are sent in order, including
 * acknowledgements and progress notifications.
 */
export interface WatchStream {
  /**
   * Creates a watcher on this stream. Success or failure is reported to the client in a watch response.
   *
   * @param grantRevision - The revision since which the user may read the range. For this watcher, the history looks compacted there.
   */
  create(request: WatchCreateRequest, grantRevision?: number): void;
  cancel(watchId: WatchId): void;
  /** Handles a client's request for a progress notification on this watch stream. */
  requestProgress(): void;
  /**
   * Sends a progress notification for each watcher that is up to date. If the stream then ends, the client can
   * resume an idle watch although the revision of its last event has been compacted.
   */
  reportProgress(): void;
  /**
   * Cancels every watcher on this stream for whose key range `isAllowed` returns false. `reason` supplies the
   * cancellation message.
   */
  retain(isAllowed: (key: ByteString, rangeEnd: ByteString) => boolean, reason: () => string): void;
  /** Resumes sending watch responses once the client's stream no longer applies backpressure. */
  resume(): void;
  close(): void;
}
