/**
 * The queue of keys behind the Lock and Election services.
 *
 * Each waiter creates the key `NAME/LEASE_ID` (the id in hexadecimal), attached to its lease. The key with
 * the lowest create revision holds the lock or is the leader. etcd's client/v3/concurrency package uses the
 * same layout, so its clients and the callers of these services share one queue.
 */

import {
  type Compare,
  compareResult,
  compareTarget,
  createRangeRequest,
  eventType,
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type ResponseHeader,
  sortOrder,
  sortTarget,
  type TxnRequest,
  type TxnResponse,
} from "../../../../codec/index.ts";
import { AssertionError } from "../../../../lib/assert.ts";
import { type ByteString, EMPTY, fromUtf8, prefixEnd } from "../../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../../lib/errors.ts";
import { type Caller, memberItself } from "../../../auth/index.ts";
import { completeHeader } from "../../response-header.ts";
import type { CallContext } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { EventReader } from "./event-reader.ts";

/**
 * TTL of the lease that is granted if a Lock or Campaign request supplies none. It equals the default session
 * TTL of etcd's Go client.
 */
const OWN_LEASE_SECONDS = 60;

/** A client's entry in the queue of a lock or election. */
export interface Waiter {
  readonly key: ByteString;
  readonly createRevision: number;
}

interface EnqueuedWaiter extends Waiter {
  /** The revision at which a Lock or Campaign call wrote its key. */
  readonly modRevision: number;
  /** True if no other client was ahead of this one when it joined the queue for the lock or election. */
  readonly isFirst: boolean;
  readonly header: ResponseHeader | undefined;
}

/** The result of waiting for a lock or for leadership. */
export interface Acquisition extends Waiter {
  readonly lease: bigint;
  /** Response header of the transaction that put the client's key in the queue of the lock or election. */
  readonly enqueueHeader: ResponseHeader | undefined;
  /**
   * The etcd response header from the moment at which the client was found to hold the lock or to have won
   * the election.
   */
  readonly header: ResponseHeader | undefined;
}

export interface AcquireRequest {
  readonly name: ByteString;
  /**
   * The lease for the key that represents the client in the lock or election. If 0, the server grants a new
   * lease, and the client must keep it alive.
   */
  readonly lease: bigint;
  /** The value to store in the client's lock or election key. If undefined, an existing key keeps its value. */
  readonly value: ByteString | undefined;
  /**
   * The error message for a Lock or Campaign call whose key is deleted while the call is waiting, for example
   * because its lease expired.
   */
  readonly expiredMessage: string;
}

/**
 * Manages the queues of clients that wait for a lock or for leadership in an election. Each client in a queue
 * is represented by a key in the store.
 */
export class WaitQueue {
  readonly #context: ServiceContext;

  constructor(context: ServiceContext) {
    this.#context = context;
  }

  /** Adds a client to the queue of a lock or election, and waits until the client holds the lock or is the leader. */
  async acquire(request: AcquireRequest, call: CallContext): Promise<Acquisition> {
    // The wait continues even if the client's auth token expires. On failure, this tries to delete the
    // client's key, unless another call with the same lease may be using it.
    const { name, value } = request;
    this.#context.credentials.endOnRevocation(call);
    const caller = await this.#context.credentials.identifyCaller(call);
    const isOwnLease = request.lease === 0n;
    const lease = isOwnLease ? await this.#grant(call) : request.lease;
    let waiter: EnqueuedWaiter | undefined;
    try {
      waiter = await this.#enqueue(name, lease, value, call);
      const header = waiter.isFirst ? waiter.header : await this.#untilFirst(request, waiter, caller, call);
      // Fail if the client has left, so that the lease granted for it is revoked. The client could neither
      // renew nor revoke a lease whose id it never receives.
      if (isOwnLease && call.isAbandoned) throw new RequestError("timeout");
      return {
        key: waiter.key,
        createRevision: waiter.createRevision,
        lease,
        enqueueHeader: waiter.header,
        header,
      };
    } catch (error) {
      if (isOwnLease) await this.#revoke(lease, error);
      // If the transaction that creates the key has an unknown outcome, nothing is deleted, because a retry
      // with the same lease may hold the key by now.
      else if (waiter !== undefined) await this.#remove(name, waiter);
      throw error;
    }
  }

  /** Adds a client to the queue of a lock or election by writing a key that is attached to the client's lease. */
  async #enqueue(
    name: ByteString,
    lease: bigint,
    value: ByteString | undefined,
    call: CallContext,
  ): Promise<EnqueuedWaiter> {
    // If an earlier call with the same lease has already created the key, it is written again. The new mod
    // revision keeps the earlier call from deleting the key if that call fails.
    const key = `${prefixOf(name)}${fromUtf8(lease.toString(16))}` as ByteString;
    const put = { key, value: value ?? EMPTY, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
    const rewrite = { ...put, ignoreValue: value === undefined };
    const oldest: RequestOp = { case: "range", request: oldestOf(name) };
    const request: TxnRequest = {
      compare: [isCreatedAt(key, 0)],
      success: [{ case: "put", request: put }, oldest],
      failure: [
        { case: "put", request: rewrite },
        oldest,
        { case: "range", request: createRangeRequest({ key }) },
      ],
    };
    const response = await this.#txn(request, call);
    const found = response.succeeded ? undefined : firstOf(response, 2);
    const modRevision = response.header?.revision ?? 0;
    const createRevision = found?.createRevision ?? modRevision;
    const isFirst = firstOf(response, 1)?.createRevision === createRevision;
    return { key, createRevision, modRevision, isFirst, header: response.header };
  }

  /**
   * Waits until no other client is ahead of this one in the queue for a lock or election. Rejects if the
   * client's own key has been deleted by then, if the call is cancelled, or if a read fails.
   */
  async #untilFirst(
    { name, expiredMessage }: AcquireRequest,
    { key, createRevision }: Waiter,
    caller: Caller | undefined,
    call: CallContext,
  ): Promise<ResponseHeader | undefined> {
    const prefix = prefixOf(name);
    const predecessor = createRangeRequest({
      key: prefix,
      rangeEnd: prefixEnd(prefix),
      maxCreateRevision: createRevision - 1,
      sortOrder: sortOrder.descend,
      sortTarget: sortTarget.create,
      limit: 1,
      keysOnly: true,
    });
    for (;;) {
      // Each waiter watches only its predecessor, so that a release wakes one waiter and not all.
      const { kvs, header } = await this.#read(predecessor, caller);
      if (kvs[0] === undefined) break;
      await this.#untilDeleted(kvs[0].key, header?.revision ?? 0, call);
    }
    // The previous read has passed a read barrier, so this one is at least as recent without another.
    const { kvs, header } = await this.#read(createRangeRequest({ key, serializable: true }), caller);
    if (kvs[0]?.createRevision !== createRevision) throw new StatusError(grpcCode.unknown, expiredMessage);
    return header;
  }

  async #untilDeleted(key: ByteString, revision: number, call: CallContext): Promise<void> {
    const events = new EventReader(this.#context.node.watchHub, { key, startRevision: revision + 1 }, call);
    call.onCancel(events.notifyCancelled);
    try {
      let event = await events.next();
      while (event !== undefined && event.type !== eventType.delete) event = await events.next();
    } finally {
      events.close();
    }
  }

  /**
   * Changes the value of an election key and keeps its lease. Rejects with "election: not leader" if the key
   * does not exist with the given create revision.
   */
  async setValue(
    { key, createRevision }: Waiter,
    value: ByteString,
    call: CallContext,
  ): Promise<TxnResponse> {
    const put = { key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: true };
    // Also require that the key exists. Comparing only the create revision would succeed for revision 0 and a
    // missing key.
    const compare = [
      isCreatedAt(key, createRevision),
      { ...isCreatedAt(key, 0), result: compareResult.greater },
    ];
    const response = await this.#txn(
      { compare, success: [{ case: "put", request: put }], failure: [] },
      call,
    );
    if (!response.succeeded) throw new StatusError(grpcCode.unknown, "election: not leader");
    return response;
  }

  /**
   * Deletes a client's lock or election key, if it still exists with the given create revision. The caller
   * needs permission to write the key.
   */
  async withdraw(waiter: Waiter, call: CallContext): Promise<TxnResponse> {
    const { node, operations } = this.#context;
    return completeHeader(
      await operations.propose<"txn">({ kind: "txn", request: removalOf(waiter) }, call),
      node,
    );
  }

  /**
   * Reads the oldest key of the lock or election `name` at `revision`, or at the current revision if that is
   * 0.
   */
  oldest(name: ByteString, revision: number, caller: Caller | undefined): Promise<RangeResponse> {
    return this.#read({ ...oldestOf(name), revision }, caller);
  }

  /**
   * Reads a range, after checking that the caller still has permission to read it. The read is linearizable
   * unless the request is marked serializable.
   */
  async #read(request: RangeRequest, caller: Caller | undefined): Promise<RangeResponse> {
    const { node } = this.#context;
    if (!request.serializable) await node.reads.waitForReadIndex();
    node.authorizer.assertRead(request, caller);
    return completeHeader(await node.kv.range(request), node);
  }

  async #grant(call: CallContext): Promise<bigint> {
    return (await this.#context.operations.leaseGrant({ id: 0n, ttl: OWN_LEASE_SECONDS }, call)).id;
  }

  /**
   * Deletes the key of a failed Lock or Campaign call. No permission is checked, because the client may have
   * lost its permission by now.
   */
  async #remove(name: ByteString, waiter: EnqueuedWaiter): Promise<void> {
    const { node, log } = this.#context;
    try {
      await node.proposer.propose<"txn">({ kind: "txn", request: cleanupOf(name, waiter) }, memberItself);
    } catch (error) {
      log.warn(
        "could not delete the key of a failed Lock or Campaign call; it may remain until its lease ends",
        { error },
      );
    }
  }

  /**
   * Revokes the lease that the server granted for a Lock or Campaign call, after that call has failed. This
   * also deletes the call's lock or election key, if it was created.
   */
  async #revoke(lease: bigint, error: unknown): Promise<void> {
    try {
      await this.#context.node.proposer.propose<"leaseRevoke">(
        { kind: "leaseRevoke", request: { id: lease } },
        memberItself,
      );
    } catch {
      // The lease may remain, so the client must not get an error which implies that nothing was changed.
      if (error instanceof RequestError) throw new StatusError(error.grpc, error.message);
    }
  }

  async #txn(request: TxnRequest, call: CallContext): Promise<TxnResponse> {
    const { node, operations } = this.#context;
    const neverRead = (): never => {
      throw new AssertionError("the lock or election service built a transaction that contains no write");
    };
    const response = await operations.txn(request, call, neverRead, (result: TxnResponse) => result);
    return completeHeader(response, node);
  }
}

export function prefixOf(name: ByteString): ByteString {
  return `${name}/` as ByteString;
}

function removalOf({ key, createRevision }: Waiter): TxnRequest {
  const success: RequestOp[] = [{ case: "deleteRange", request: { key, rangeEnd: EMPTY, prevKv: false } }];
  return { compare: [isCreatedAt(key, createRevision)], success, failure: [] };
}

/**
 * Builds the transaction that deletes the key of a failed Lock or Campaign call. The transaction keeps the
 * key if another call with the same lease may be using it.
 */
function cleanupOf(name: ByteString, waiter: EnqueuedWaiter): TxnRequest {
  // Calls with the same lease share one key. It is kept if a later call has written it again, or if an
  // earlier call created it and it is first in the queue.
  const { key, createRevision, modRevision } = waiter;
  const union = { case: "modRevision", value: modRevision } as const;
  const isUnchanged = { ...isCreatedAt(key, 0), target: compareTarget.mod, union };
  const removal = { ...removalOf(waiter), compare: [isUnchanged] };
  if (modRevision === createRevision) return removal;
  const prefix = prefixOf(name);
  const isOldest = {
    ...isCreatedAt(prefix, createRevision - 1),
    rangeEnd: prefixEnd(prefix),
    result: compareResult.greater,
  };
  return { compare: [isOldest], success: [], failure: [{ case: "txn", request: removal }] };
}

export function oldestOf(name: ByteString): RangeRequest {
  const key = prefixOf(name);
  const order = { sortOrder: sortOrder.ascend, sortTarget: sortTarget.create, limit: 1 };
  return createRangeRequest({ key, rangeEnd: prefixEnd(key), ...order });
}

/**
 * Returns a comparison of the key's create revision with `revision`. Revision 0 means that the key does not
 * exist.
 */
function isCreatedAt(key: ByteString, revision: number): Compare {
  const union = { case: "createRevision", value: revision } as const;
  return { result: compareResult.equal, target: compareTarget.create, key, rangeEnd: EMPTY, union };
}

function firstOf({ responses }: TxnResponse, at: number): KeyValue | undefined {
  const response = responses[at];
  return response?.case === "range" ? response.response.kvs[0] : undefined;
}
