/**
 * Enforces role-based access control. It decides whether an authenticated user may perform an operation, both
 * when a write is applied and before a read is served.
 */

import type { PutRequest, RangeRequest, RequestOp, TxnRequest } from "../../codec/index.ts";
import { unreachable } from "../../lib/assert.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { RequestError } from "../../lib/errors.ts";
import { AuthStore, type Caller, type KeyRange, KeyRanges, type ReadGrant } from "../auth/index.ts";
import type { Lessor } from "../lease/index.ts";
import type { Steps } from "../util/time-slicing.ts";
import type { Command } from "./command.ts";
import { specOf } from "./commands/command-table.ts";
import { withholdReads } from "./txn-reach.ts";

/** Maximum number of leases in the permission cache. The cache is cleared when it is full. */
const CACHED_LEASES_MAX = 10_000;
/**
 * Maximum number of cached answers, per lease, to the question "may this user write all keys attached to the
 * lease?".
 */
const WRITERS_PER_LEASE_MAX = 100;
/**
 * Number of keys whose permissions are checked before yielding to the event loop. Checking this many keys
 * takes one or two milliseconds.
 */
const KEYS_PER_SLICE = 5_000;

/** A key range and the revision at which it is read. A revision of 0 or less is the current one. */
type RangeAt = Pick<RangeRequest, "key" | "rangeEnd" | "revision">;

/**
 * Caches the result of checking whether a user may write all keys attached to one lease. The check is
 * expensive, because a lease may have a million keys. For users without the root role, it is needed on every
 * renewal of the lease and every put that uses the lease.
 */
interface LeaseCacheEntry {
  readonly authRevision: number;
  /**
   * The lease's attachment counter at the time of the cached permission check. The counter changes whenever a
   * key is attached to the lease, so a different value means that the cached result is stale.
   */
  attachment: number;
  /**
   * Cached results of checking write permission for all keys of the lease. For each set of key ranges that
   * some user may write, it holds one key of the lease that this user may not write, or undefined if the user
   * may write them all.
   */
  readonly unwritable: Map<KeyRanges, ByteString | undefined>;
}

/**
 * Checks commands and reads against the replicated users and roles, following etcd's permission rules.
 *
 * Everything is allowed while authentication is disabled. A failed check throws RequestError `userEmpty`,
 * `userNotFound`, `permissionDenied` or `authRevisionOld`.
 */
export class Authorizer {
  readonly users = new AuthStore();
  readonly #lessor: Lessor;
  readonly #leaseCache = new Map<bigint, LeaseCacheEntry>();
  /**
   * The keys that the command being applied may attach to leases. They are needed afterwards to update the
   * cache that records which users may write all keys of a lease.
   */
  #attaching: { readonly lease: bigint; readonly key: ByteString; readonly cached: LeaseCacheEntry }[] = [];

  constructor(lessor: Lessor) {
    this.#lessor = lessor;
  }

  /** Checks the caller's permission for a command, both before it is proposed and just before it is applied. */
  assertCommand(command: Command, caller: Caller | undefined): void {
    if (this.#attaching.length > 0) this.#attaching = [];
    // An empty user name means that a member proposed the command on its own behalf.
    if (!this.users.isEnabled || caller?.user === "") return;
    const { authorize } = specOf(command);
    if (authorize === "membersOnly") throw new RequestError("permissionDenied");
    authorize(command, this, caller);
  }

  /**
   * Updates the cache that records which users may write all keys of a lease. Call this after a command has
   * been authorized and applied, because the command may have attached keys to leases.
   */
  recordAttachedKeys(): void {
    if (this.#attaching.length === 0) return;
    for (const { lease, key, cached } of this.#attaching) {
      cached.attachment = this.#lessor.lastAttachmentTo(lease);
      if (this.#lessor.keysOf(lease)?.has(key) !== true) continue;
      for (const [writable, outside] of cached.unwritable)
        if (outside === undefined && !writable.covers({ key, rangeEnd: EMPTY }))
          cached.unwritable.set(writable, key);
    }
    this.#attaching = [];
  }

  assertRoot(caller: Caller | undefined): void {
    if (this.users.isEnabled) this.users.assertRoot(caller);
  }

  assertKnown(caller: Caller | undefined): void {
    if (this.users.isEnabled) this.users.assertKnown(caller);
  }

  /**
   * Checks that the caller has valid credentials. As in etcd, a client certificate is enough even if its name is
   * not a user, which health probes rely on.
   */
  assertAuthenticated(caller: Caller | undefined): void {
    if (!this.isWithoutAccount(caller)) this.assertKnown(caller);
  }

  /**
   * Returns true if the caller was identified by a client certificate, but no user with the certificate's
   * name exists.
   */
  isWithoutAccount(caller: Caller | undefined): boolean {
    return caller?.checkedAt === Number.MAX_SAFE_INTEGER && this.users.user(caller.user) === undefined;
  }

  assertRead(range: KeyRange, caller: Caller | undefined): void {
    if (this.users.isEnabled) this.users.assertReads(caller, range);
  }

  /** Returns whether a known caller may read the whole range. */
  mayRead(range: KeyRange, caller: Caller | undefined): boolean {
    return !this.users.isEnabled || this.users.mayRead(caller, range);
  }

  /** Returns the parts of a range that a known caller may read, in ascending order. */
  readablePartsOf(range: KeyRange, caller: Caller | undefined): KeyRange[] {
    const readable = this.users.isEnabled ? this.users.readable(caller) : undefined;
    return (readable ?? new KeyRanges([range])).partsOf(range);
  }

  /** Divides a range into parts, each with the revision since which the caller may read it. Throws as `assertRead` does. */
  readGrantsIn(range: KeyRange, caller: Caller | undefined): ReadGrant[] {
    return this.users.isEnabled ? this.users.readGrantsIn(caller, range) : [{ ...range, revision: 0 }];
  }

  /** Returns the revision since which the caller may read all of a range, or 0 for all history. Throws as `assertRead` does. */
  grantRevisionOf(range: KeyRange, caller: Caller | undefined): number {
    return this.readGrantsIn(range, caller).reduce((latest, { revision }) => Math.max(latest, revision), 0);
  }

  /** Checks the permission for a read at a revision. Throws RequestError `compacted` if that revision precedes the caller's grant. */
  assertReadAt(range: RangeAt, caller: Caller | undefined): void {
    this.assertRead(range, caller);
    if (this.#isBeforeGrant(range, caller)) throw new RequestError("compacted");
  }

  /** Returns the form of an authorized transaction in which every read from before the caller's grant fails as compacted. */
  txnWithinReach(request: TxnRequest, caller: Caller | undefined): TxnRequest {
    if (!this.users.isEnabled || this.users.isRoot(caller)) return request;
    return withholdReads(request, (range) => this.#isBeforeGrant(range, caller));
  }

  #isBeforeGrant(range: RangeAt, caller: Caller | undefined): boolean {
    return range.revision > 0 && range.revision < this.grantRevisionOf(range, caller);
  }

  /** Checks read permission for each key. Yields periodically, because there may be a million keys. */
  *assertReadKeys(keys: Iterable<ByteString>, caller: Caller | undefined): Steps<void> {
    yield* this.#assertReadLists([keys], caller);
  }

  /** Checks read permission for every key of the given leases. */
  *assertReadLeases(ids: Iterable<bigint>, caller: Caller | undefined): Steps<void> {
    yield* this.#assertReadLists(this.#keysOfEach(ids), caller);
  }

  /**
   * Returns the leases whose keys the caller may all read. A lease without keys may be anyone's, and whoever knows its id can
   * revoke it. It is therefore included only if the caller may read every other lease, as `assertReadLeases` demands.
   */
  *readableLeases(ids: readonly bigint[], caller: Caller | undefined): Steps<readonly bigint[]> {
    if (!this.users.isEnabled || this.users.isRoot(caller)) return ids;
    const readable: bigint[] = [];
    let isAnyHidden = false;
    let count = 0;
    for (const id of ids) {
      if (++count % KEYS_PER_SLICE === 0) yield;
      let isReadable = false;
      for (const key of this.#lessor.keysOf(id) ?? []) {
        if (++count % KEYS_PER_SLICE === 0) yield;
        isReadable = this.mayRead({ key, rangeEnd: EMPTY }, caller);
        isAnyHidden ||= !isReadable;
        if (!isReadable) break;
      }
      if (isReadable) readable.push(id);
    }
    return isAnyHidden ? readable : ids;
  }

  *#keysOfEach(ids: Iterable<bigint>): Generator<Iterable<ByteString>> {
    for (const id of ids) yield this.#lessor.keysOf(id) ?? [];
  }

  /**
   * Checks read permission for every key in the given lists, and pauses periodically so that other work can
   * run. Empty lists also count towards the next pause, because there may be very many.
   */
  *#assertReadLists(lists: Iterable<Iterable<ByteString>>, caller: Caller | undefined): Steps<void> {
    if (!this.users.isEnabled || this.users.isRoot(caller)) return;
    let count = 0;
    for (const keys of lists) {
      if (++count % KEYS_PER_SLICE === 0) yield;
      for (const key of keys) {
        this.assertRead({ key, rangeEnd: EMPTY }, caller);
        if (++count % KEYS_PER_SLICE === 0) yield;
      }
    }
  }

  /** Checks the caller's permissions for a read-only transaction. */
  assertReadTxn(request: TxnRequest, caller: Caller | undefined): void {
    if (this.users.isEnabled) this.assertTxn(request, caller);
  }

  /**
   * Checks that the caller may write all keys of a lease. This is required to renew or revoke the lease, or
   * to attach a key to it.
   */
  assertLease(id: bigint, caller: Caller | undefined): void {
    if (!this.users.isEnabled) return;
    const writable = this.users.writable(caller);
    if (writable === undefined) return;
    const keys = this.#lessor.keysOf(id);
    if (keys === undefined) return;
    const { unwritable } = this.#validCacheEntry(id) ?? this.#newCacheEntry(id);
    let outside = unwritable.get(writable);
    // The cached key may have been deleted since.
    if (!unwritable.has(writable) || (outside !== undefined && !keys.has(outside))) {
      outside = firstOutside(writable, keys);
      if (unwritable.size >= WRITERS_PER_LEASE_MAX) unwritable.clear();
      unwritable.set(writable, outside);
    }
    if (outside !== undefined) throw new RequestError("permissionDenied");
  }

  /**
   * Returns the cached results of checking write permission for all keys of a lease. Returns undefined if
   * there are none, or if users, roles or the lease's keys have changed in a way that the cache does not
   * reflect.
   */
  #validCacheEntry(id: bigint): LeaseCacheEntry | undefined {
    const cached = this.#leaseCache.get(id);
    const isCurrent =
      cached?.authRevision === this.users.revision && cached.attachment === this.#lessor.lastAttachmentTo(id);
    return isCurrent ? cached : undefined;
  }

  #newCacheEntry(id: bigint): LeaseCacheEntry {
    // At least half of the entries then belong to leases that have ended, which pays for the sweep.
    if (this.#leaseCache.size > 2 * this.#lessor.size) {
      for (const cachedId of this.#leaseCache.keys())
        if (!this.#lessor.has(cachedId)) this.#leaseCache.delete(cachedId);
    }
    if (this.#leaseCache.size >= CACHED_LEASES_MAX) this.#leaseCache.clear();
    const attachment = this.#lessor.lastAttachmentTo(id);
    const cached = { authRevision: this.users.revision, attachment, unwritable: new Map() };
    this.#leaseCache.set(id, cached);
    return cached;
  }

  // ---- The checks of the table of commands. Call these only while authentication is enabled.

  assertPut({ key, lease, prevKv }: PutRequest, caller: Caller | undefined): void {
    this.users.assertWrites(caller, { key, rangeEnd: EMPTY });
    if (prevKv) this.users.assertReads(caller, { key, rangeEnd: EMPTY });
    if (lease === 0n) return;
    this.assertLease(lease, caller);
    const cached = this.#validCacheEntry(lease);
    if (cached !== undefined) this.#attaching.push({ lease, key, cached });
  }

  assertDelete(request: KeyRange & { readonly prevKv: boolean }, caller: Caller | undefined): void {
    this.users.assertWrites(caller, request);
    if (request.prevKv) this.users.assertReads(caller, request);
  }

  /**
   * Checks permissions for a transaction's comparisons and both of its branches. Checking only the branch
   * that is taken would reveal the outcome of the comparisons.
   */
  assertTxn(request: TxnRequest, caller: Caller | undefined): void {
    this.users.assertKnown(caller);
    for (const condition of request.compare) this.users.assertReads(caller, condition);
    for (const operation of request.success) this.#assertOperation(operation, caller);
    for (const operation of request.failure) this.#assertOperation(operation, caller);
  }

  #assertOperation(operation: RequestOp, caller: Caller | undefined): void {
    switch (operation.case) {
      case "range":
        this.users.assertReads(caller, operation.request);
        break;
      case "put":
        this.assertPut(operation.request, caller);
        break;
      case "deleteRange":
        this.assertDelete(operation.request, caller);
        break;
      case "txn":
        this.assertTxn(operation.request, caller);
        break;
      case undefined:
        // An empty operation accesses nothing, and validation rejects it.
        break;
      default:
        unreachable(operation);
    }
  }
}

function firstOutside(ranges: KeyRanges, keys: Iterable<ByteString>): ByteString | undefined {
  for (const key of keys) if (!ranges.covers({ key, rangeEnd: EMPTY })) return key;
  return undefined;
}
