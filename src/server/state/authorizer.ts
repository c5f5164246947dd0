import { alarmAction, type PutRequest, type RequestOp, type TxnRequest } from "../../codec/index.ts";
import type { Steps } from "../../lib/async/time-slicing.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { RequestError } from "../../lib/errors.ts";
import { AuthStore, type Caller, type KeyRange, type KeyRanges } from "../auth/index.ts";
import type { Lessor } from "../lease/index.ts";
import type { Command } from "./command.ts";

/** Leases of which something is known, and what is known of each by grants: beyond so many all is looked up again. */
const CACHED_LEASES_MAX = 10_000;
const WRITERS_PER_LEASE_MAX = 100;
/** Keys that are looked at in one turn: a millisecond or two. */
const KEYS_PER_SLICE = 5_000;

/** Who may write all keys of a lease: it may have a million, and each put and renewal asks. */
interface LeaseCacheEntry {
  readonly authRevision: number;
  /** Lessor.lastAttachmentTo: the keys up to there are looked at. */
  attachment: number;
  /** By what may be written: a key that is not part of it; undefined: there is none. */
  readonly unwritable: Map<KeyRanges, ByteString | undefined>;
}

/**
 * What may be asked for, by whom (semantics-cluster-maintenance-auth C5): users and roles held against commands and reads. While
 * authentication is off it lets all pass. Refusals are RequestErrors userEmpty, userNotFound, permissionDenied and
 * authRevisionOld.
 */
export class Authorizer {
  readonly users = new AuthStore();
  readonly #lessor: Lessor;
  readonly #leaseCache = new Map<bigint, LeaseCacheEntry>();
  /** What the command may attach to leases of which all is known up to there. */
  #attaching: { readonly lease: bigint; readonly key: ByteString; readonly cached: LeaseCacheEntry }[] = [];

  constructor(lessor: Lessor) {
    this.#lessor = lessor;
  }

  /** For a command of the log, just before it is applied. What only members propose is not looked at. */
  assertCommand(command: Command, caller: Caller | undefined): void {
    if (this.#attaching.length > 0) this.#attaching = [];
    // A member asks by itself.
    if (!this.users.isEnabled || caller?.user === "") return;
    switch (command.kind) {
      case "put":
        this.#assertPut(command.request, caller);
        return;
      case "deleteRange":
        this.#assertDelete(command.request, caller);
        return;
      case "txn":
        this.#assertTxn(command.request, caller);
        return;
      case "leaseGrant":
        this.users.assertKnown(caller);
        return;
      case "leaseRevoke":
        this.assertLease(command.request.id, caller);
        return;
      case "alarm":
        if (command.request.action === alarmAction.get) this.users.assertKnown(caller);
        else this.users.assertRoot(caller);
        return;
      case "compaction":
      case "auth":
        this.users.assertRoot(caller);
        return;
    }
  }

  /** The command that was asked for last has been applied: of what it has attached, it is known who may write it. */
  applied(): void {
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

  assertRead(range: KeyRange, caller: Caller | undefined): void {
    if (this.users.isEnabled) this.users.assertReads(caller, range);
  }

  /** Over many turns: there may be a million. */
  *assertReadKeys(keys: Iterable<ByteString>, caller: Caller | undefined): Steps<void> {
    yield* this.#assertReadLists([keys], caller);
  }

  /** Every key of every one of the leases. */
  *assertReadLeases(ids: Iterable<bigint>, caller: Caller | undefined): Steps<void> {
    yield* this.#assertReadLists(this.#keysOfEach(ids), caller);
  }

  *#keysOfEach(ids: Iterable<bigint>): Generator<Iterable<ByteString>> {
    for (const id of ids) yield this.#lessor.keysOf(id) ?? [];
  }

  /** A list counts as a key: they may all be empty. */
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

  /** For one that only reads. */
  assertReadTxn(request: TxnRequest, caller: Caller | undefined): void {
    if (this.users.isEnabled) this.#assertTxn(request, caller);
  }

  /** To keep a lease, to end it and to attach a key to it, one has to be able to write all its keys. */
  assertLease(id: bigint, caller: Caller | undefined): void {
    if (!this.users.isEnabled) return;
    const writable = this.users.writable(caller);
    const keys = this.#lessor.keysOf(id);
    if (writable === undefined || keys === undefined) return;
    const { unwritable } = this.#validCacheEntry(id) ?? this.#newCacheEntry(id);
    let outside = unwritable.get(writable);
    // The key may have been deleted since.
    if (!unwritable.has(writable) || (outside !== undefined && !keys.has(outside))) {
      outside = firstOutside(writable, keys);
      if (unwritable.size >= WRITERS_PER_LEASE_MAX) unwritable.clear();
      unwritable.set(writable, outside);
    }
    if (outside !== undefined) throw new RequestError("permissionDenied");
  }

  /** Undefined: a key has been attached that was not looked at, or users have changed. */
  #validCacheEntry(id: bigint): LeaseCacheEntry | undefined {
    const cached = this.#leaseCache.get(id);
    const isCurrent =
      cached?.authRevision === this.users.revision && cached.attachment === this.#lessor.lastAttachmentTo(id);
    return isCurrent ? cached : undefined;
  }

  #newCacheEntry(id: bigint): LeaseCacheEntry {
    if (this.#leaseCache.size >= CACHED_LEASES_MAX) this.#leaseCache.clear();
    const attachment = this.#lessor.lastAttachmentTo(id);
    const cached = { authRevision: this.users.revision, attachment, unwritable: new Map() };
    this.#leaseCache.set(id, cached);
    return cached;
  }

  #assertPut({ key, lease, prevKv }: PutRequest, caller: Caller | undefined): void {
    this.users.assertWrites(caller, { key, rangeEnd: EMPTY });
    if (prevKv) this.users.assertReads(caller, { key, rangeEnd: EMPTY });
    if (lease === 0n) return;
    this.assertLease(lease, caller);
    const cached = this.#validCacheEntry(lease);
    if (cached !== undefined) this.#attaching.push({ lease, key, cached });
  }

  #assertDelete(request: KeyRange & { readonly prevKv: boolean }, caller: Caller | undefined): void {
    this.users.assertWrites(caller, request);
    if (request.prevKv) this.users.assertReads(caller, request);
  }

  /** Both branches: which of them is taken would tell something too. */
  #assertTxn(request: TxnRequest, caller: Caller | undefined): void {
    this.users.assertKnown(caller);
    for (const condition of request.compare) this.users.assertReads(caller, condition);
    for (const operation of request.success) this.#assertOperation(operation, caller);
    for (const operation of request.failure) this.#assertOperation(operation, caller);
  }

  #assertOperation(operation: RequestOp, caller: Caller | undefined): void {
    if (operation.case === "range") this.users.assertReads(caller, operation.request);
    else if (operation.case === "put") this.#assertPut(operation.request, caller);
    else if (operation.case === "deleteRange") this.#assertDelete(operation.request, caller);
    else if (operation.case === "txn") this.#assertTxn(operation.request, caller);
  }
}

function firstOutside(ranges: KeyRanges, keys: Iterable<ByteString>): ByteString | undefined {
  for (const key of keys) if (!ranges.covers({ key, rangeEnd: EMPTY })) return key;
  return undefined;
}
