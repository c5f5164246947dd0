/**
 * Implements `client.session()`: keys that share an automatically renewed lease, and are written again if that
 * lease or a key is lost.
 *
 * A request whose outcome is unknown may be applied at any later time. Each write is therefore conditional on the
 * key's mod revision, which any later write changes. That does not stop the late creation of a key that has been
 * deleted again, so the session replaces its lease after a creation with an unknown outcome.
 */

import { type ByteString, fromBytes, toBytes } from "../../lib/bytes.ts";
import { Emitter } from "../emitter.ts";
import { MetaStoreError } from "../errors.ts";
import { ConflictError } from "../keys/errors.ts";
import { type Bytes, checkBytes, checkKey, toByteString } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { RequestOp } from "../kv/messages.ts";
import { compare, op, toTxnRequest } from "../kv/txn.ts";
import { NO_OPERATION, type RetryOptions, retryOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortWith, onAbort, pause } from "../transport/abort.ts";
import { checkOptions } from "../validate.ts";
import { cancelledError, isLeaseNotFound, LeaseLostError } from "./errors.ts";
import { checkTtl, grantLease, type Lease, type LeaseOptions, leaseOptionKinds } from "./lease.ts";
import { untilChanged } from "./queue-entry.ts";
import { duringElection, retry, whileTemporary, withAnySignal } from "./retry.ts";

/**
 * Maximum number of deleted keys that a session remembers. If a restore from a backup brings such a key back, the
 * session deletes it again.
 */
const unregisteredCountMax = 10_000;

/** Time by which the server may be late in expiring a lease, in milliseconds. It covers the election of a Raft leader. */
const expiryDelayMsMax = 5_000;

/**
 * Time for which a session leaves its keys to other clients after its lease was revoked, in milliseconds. A process
 * that revokes the lease in order to replace the session must be able to register the keys first.
 */
const takeoverMs = 2_000;

/** A key that a session maintains. */
interface Registration {
  value: Buffer;
  /** The revision at which the session last wrote the key. */
  revision: number;
  /** The store's revision at which the session last read or wrote the key. */
  seenRevision: number;
  /** True from the event that reports the loss of this key until the session has the key again. */
  isLost: boolean;
  /** Settles when the current attempts to restore the key have ended. */
  restoring?: Promise<void> | undefined;
  /** Aborted when the key is unregistered or the session is closed. */
  readonly ended: AbortController;
}

/** A key as the session has read it, and the store's revision and Raft term at that time. */
interface KeyState {
  readonly kv: KeyValue | undefined;
  readonly revision: number;
  readonly raftTerm: number;
}

/** Options of {@link Namespace.session}. `onRetry` is called if the session cannot write, delete or watch a key. */
export interface SessionOptions extends LeaseOptions, RetryOptions {}

/** The events of a {@link Session}, with the arguments of their listeners. */
export interface SessionEvents {
  /**
   * With a {@link LeaseLostError}, the lease was lost, so all registered keys are gone or may disappear. With a
   * {@link ConflictError}, another client has deleted or taken the key `error.key`, or the server has rejected
   * moving it to a new lease. The session writes each key again as soon as it can and no other client owns it.
   */
  lost: [error: LeaseLostError | ConflictError];
  /** The session has all of its registered keys again. */
  restored: [];
}

/**
 * A set of keys that exist for as long as the session is open and the process can reach the cluster. Create it
 * with {@link Namespace.session}. Closing the client closes it.
 *
 * The keys share one lease, which the first registration grants. The session watches its keys, and writes them
 * again if the lease is lost or a key is deleted. A key with another lease, or without a lease, belongs to another
 * owner. The session never overwrites or deletes such a key.
 *
 * The session also repeats the changes that a restore from a backup has undone. With etcd, it deletes only the last
 * 10,000 unregistered keys again.
 *
 * The object is an `EventEmitter` with the events in {@link SessionEvents}.
 */
export class Session extends Emitter<SessionEvents> implements AsyncDisposable {
  readonly #scope: Scope;
  readonly #options: LeaseOptions;
  readonly #registrations = new Map<ByteString, Registration>();
  /** The keys that the application has most recently removed from the session, oldest first. */
  readonly #unregistered = new Set<ByteString>();
  /** For each key, ends the wait of the latest `register()` for another owner. */
  readonly #waits = new Map<ByteString, AbortController>();
  /** Aborted when the session or the client is closed. */
  readonly #closed = new AbortController();
  /** The session's earlier leases that may still exist on the server. */
  readonly #formerLeases = new Map<bigint, Lease>();
  #lease: Lease | undefined;
  /** True if a failed request may still create a key with the current lease. */
  #hasCreationInDoubt = false;
  /** True from the loss of the session's lease until the keys have been moved to a new lease. */
  #isLeaseLost = false;
  /** True from a `lost` event until the next `restored` event. */
  #isIncomplete = false;
  /** Settles when the session's most recently queued operation has ended. Operations run one at a time. */
  #tasks: Promise<unknown> = Promise.resolve();
  /** Settles when the time in `takeoverMs` has passed. Undefined unless the session is waiting for that. */
  #takeover: Promise<void> | undefined;
  #closure: Promise<void> | undefined;

  readonly #reportFailure: (error: MetaStoreError) => void;

  /** @internal Validates the lease options and creates a session without any keys. */
  constructor(scope: Scope, options: SessionOptions) {
    super();
    checkOptions("session", options, { ...leaseOptionKinds, ...retryOptionKinds });
    checkTtl("session", options);
    this.#scope = scope;
    this.#options = { ...options };
    this.#reportFailure = scope.parts.warnings.retryListener("session", options);
  }

  /** The id of the session's current lease, or undefined before the first registration. The lease can change. */
  get leaseId(): bigint | undefined {
    return this.#lease?.id;
  }

  /**
   * Writes a key, and writes it again whenever it has been lost. Registering a key again replaces its value.
   *
   * If the key has another lease, such as that of a crashed predecessor, the call reports that to `onRetry` and waits
   * for that lease to expire. A later call for the same key cancels the wait.
   *
   * @param key - The key. With authentication, the user needs permission to read and write it.
   * @param value - The value, as text or bytes. Use `JSON.stringify()` for an object.
   * @throws {@link ConflictError} if the key has no lease, or if its owner keeps renewing the lease.
   * @throws {@link MetaStoreError} if the call fails. The session does not remember the value then. If the
   *   `outcome` is `"unknown"`, the value may be written, but not after a later call for the key has succeeded.
   * @throws TypeError if the key or the value has the wrong type.
   */
  async register(key: Bytes, value: Bytes): Promise<void> {
    const operation = "session.register";
    checkKey(operation, key);
    checkBytes(operation, "the value", value);
    this.#scope.assertOutsideAtomic(operation);
    const [name, bytes] = [toByteString(key), toBytes(toByteString(value))];
    const wait = new AbortController();
    this.#cancelWait(name);
    this.#waits.set(name, wait);
    const write = (lease: Lease) => this.#register(lease, name, bytes);
    try {
      await this.#scope.run(operation, key, async () => {
        let owned = await this.#call(write);
        while (owned !== undefined) {
          const state = owned;
          const stops = [this.#closed.signal, wait.signal];
          const overdue = await withAnySignal(stops, (signal) => this.#untilFree(name, state, signal));
          wait.signal.throwIfAborted();
          owned = await this.#call(write);
          // A new leader of etcd starts the TTL of every lease again.
          const isRenewed = owned?.kv?.lease === state.kv!.lease && owned.raftTerm === state.raftTerm;
          if (overdue !== undefined && isRenewed) throw overdue;
        }
      });
    } finally {
      if (this.#waits.get(name) === wait) this.#waits.delete(name);
    }
  }

  /**
   * Deletes a registered key and stops restoring it. The key is not deleted if it has another owner.
   *
   * @param key - The key. It is not an error if the key is not registered.
   * @throws {@link MetaStoreError} if the call fails. The session keeps trying to delete the key, unless the
   *   server has rejected the deletion itself.
   * @throws TypeError if the key has the wrong type.
   */
  async unregister(key: Bytes): Promise<void> {
    checkKey("session.unregister", key);
    this.#scope.assertOutsideAtomic("session.unregister");
    const name = toByteString(key);
    this.#cancelWait(name);
    void this.#enqueue(async () => {
      this.#registrations.get(name)?.ended.abort();
      if (this.#registrations.delete(name)) this.#unregistered.add(name);
      const [oldest] = this.#unregistered;
      if (this.#unregistered.size > unregisteredCountMax) this.#unregistered.delete(oldest!);
    });
    let hasStarted = false;
    const deleteKey = (): Promise<void> => {
      hasStarted = true;
      return this.#deleteUnregistered(name);
    };
    await this.#scope.run("session.unregister", key, () =>
      this.#call(deleteKey).catch((error: MetaStoreError) => {
        // A session that has never had a lease has no key to delete.
        if (this.#lease !== undefined && (!hasStarted || whileTemporary(error)))
          void this.#keepTrying(this.#closed.signal, () => this.#deleteUnregistered(name));
        throw error;
      }),
    );
  }

  /**
   * Revokes the lease, which deletes all registered keys. Registrations that have not been sent are rejected.
   * Further calls only wait for the first.
   *
   * @throws {@link MetaStoreError} if the lease was still valid and the server did not confirm the revocation.
   *   The keys then expire with the lease.
   */
  close(): Promise<void> {
    if (this.#closure !== undefined) return this.#closure;
    this.#closed.abort(cancelledError("the session is closed"));
    const closure = this.#enqueue(async () => {
      this.#registrations.clear();
      // The former leases are no longer renewed afterwards, so they expire even if this fails.
      const formers = [...this.#formerLeases.values()].map((lease) => lease.revoke().catch(() => undefined));
      await Promise.all([this.#lease?.revoke(), ...formers]);
    });
    this.#closure = closure.catch(() => undefined);
    return closure;
  }

  /** Closes the session at the end of an `await using` block. See {@link Session.close | close}. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #enqueue<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#tasks.then(task);
    this.#tasks = result.catch(() => undefined);
    return result;
  }

  /**
   * Queues a write that the application has requested, and gives it a valid lease. If the lease turns out to be
   * lost, the session tries once more with a new one.
   */
  #call<T>(write: (lease: Lease) => Promise<T>): Promise<T> {
    const { clock, closing } = this.#scope;
    const attempt = (signal: AbortSignal): Promise<T> =>
      retry(clock, duringElection(clock), signal, () => this.#validLease(), this.#reportFailure).then(
        write,
        (error: MetaStoreError) => {
          // A lease may have been granted, but the application's write has not been sent.
          throw error.outcome === "unknown" ? error.with({ outcome: "not-applied" }) : error;
        },
      );
    return this.#enqueue(() =>
      withAnySignal([this.#closed.signal, closing], async (signal) => {
        const result = await attempt(signal).catch((error) => {
          if (error instanceof LeaseLostError) return attempt(signal);
          throw error;
        });
        this.#reportIfRestored();
        return result;
      }),
    );
  }

  /** Queues `task` with a valid lease, and repeats it after every failure until `signal` is aborted. */
  async #keepTrying(signal: AbortSignal, task?: (lease: Lease) => Promise<void>): Promise<void> {
    const step = async (): Promise<boolean> => {
      if (signal.aborted) return true;
      if (this.#takeover !== undefined) return false;
      const lease = await this.#validLease();
      if (!signal.aborted) await task?.(lease);
      this.#reportIfRestored();
      return true;
    };
    const attempt = async (): Promise<void> => {
      // The wait is outside the queue, so that it does not delay the application's calls.
      while (!(await this.#enqueue(step))) await this.#takeover;
    };
    await retry(this.#scope.clock, () => true, signal, attempt, this.#reportFailure).catch((error) => {
      if (!signal.aborted) throw error;
    });
  }

  /**
   * Returns the session's lease. If it is not usable, first grants a new one and moves the registered keys to
   * it. Call this only from an operation that was queued with `#enqueue`.
   */
  async #validLease(): Promise<Lease> {
    const { signal } = this.#closed;
    signal.throwIfAborted();
    if (this.#lease === undefined || this.#lease.signal.aborted || this.#hasCreationInDoubt)
      this.#adoptLease(await grantLease(this.#scope, this.#options, signal));
    const lease = this.#lease!;
    if (this.#formerLeases.size === 0 && !this.#isLeaseLost) return lease;
    // Moving the keys before the former lease is revoked keeps them from disappearing in between.
    for (const [name, registration] of this.#registrations) {
      await this.#restoreKey(lease, name).catch((error: MetaStoreError) => {
        if (error.code !== "PERMISSION_DENIED" && error.etcdCode !== "quotaExceeded") throw error;
        // The key ends with the former lease. If that lease was lost, its event has covered the key.
        if (this.#isLeaseLost) registration.isLost = true;
        else
          this.#markLost(name, `cannot move the key to a new lease: ${error.message}`, registration.revision);
        // The key is retried separately, so that it does not hold up the other keys.
        void this.#keepRestoring(name, registration);
        this.#reportFailure(error.with({ operation: "session", key: this.#scope.fullKey(toBytes(name)) }));
      });
    }
    for (const [id, former] of this.#formerLeases) {
      await this.#scope.leases.revoke(id, { signal }).catch((error) => {
        // A user may not revoke a lease with a key that it may not write. Such a lease is left to expire.
        if (!isLeaseNotFound(error) && error.code !== "PERMISSION_DENIED") throw error;
      });
      former.abandon("the session has replaced it");
      this.#formerLeases.delete(id);
    }
    lease.signal.throwIfAborted();
    this.#isLeaseLost = false;
    return lease;
  }

  #adoptLease(lease: Lease): void {
    if (this.#lease !== undefined) this.#formerLeases.set(this.#lease.id, this.#lease);
    // The lease alone would stay until the holders of the client's locks have stopped.
    else
      onAbort(
        this.#closed.signal,
        onAbort(this.#scope.closing, () => void this.close()),
      );
    this.#lease = lease;
    this.#hasCreationInDoubt = false;
    onAbort(lease.signal, () => this.#onLeaseLost(lease));
    lease.afterReconnection(() => this.#enqueue(() => this.#deleteReappeared(lease)), this.#reportFailure);
    if (this.#scope.closing.aborted) void this.close();
  }

  #onLeaseLost(lease: Lease): void {
    const { clock, closing } = this.#scope;
    const { signal } = this.#closed;
    if (lease !== this.#lease || this.#isLeaseLost || signal.aborted || closing.aborted) return;
    this.#isLeaseLost = true;
    if (isLeaseNotFound(lease.loss?.cause))
      this.#takeover = pause(clock, takeoverMs, signal).then(() => {
        this.#takeover = undefined;
      });
    this.#reportLoss(lease.signal.reason);
    void this.#keepTrying(signal);
  }

  /** Writes a key and starts to maintain it. Returns the key's state instead if the key has another owner. */
  async #register(lease: Lease, name: ByteString, value: Buffer): Promise<KeyState | undefined> {
    let revision: number | undefined;
    while (revision === undefined) {
      const state = await this.#read(name);
      if (state.kv !== undefined && !this.#owns(state.kv)) return state;
      revision = await this.#put(lease, name, value, state.kv);
    }
    const known = this.#registrations.get(name);
    const written = { value, revision, seenRevision: revision, isLost: false };
    this.#unregistered.delete(name);
    if (known !== undefined) Object.assign(known, written);
    else {
      const registration = Object.assign(written, { ended: new AbortController() });
      abortWith(registration.ended, this.#closed.signal);
      this.#registrations.set(name, registration);
      void this.#maintain(name, registration);
    }
    return undefined;
  }

  /**
   * Waits until a key of another owner may have been deleted.
   *
   * @returns The error to report if the owner still has the key, in case its lease should have expired by now.
   * @throws ConflictError if the key has no lease.
   */
  async #untilFree(
    name: ByteString,
    state: KeyState,
    signal: AbortSignal,
  ): Promise<ConflictError | undefined> {
    const scope = this.#scope;
    const [key, kv] = [toBytes(name), state.kv!];
    const conflict = (advice: string) =>
      new ConflictError(
        "session.register",
        scope.fullKey(key),
        `${describeOwner(kv)}; ${advice}`,
        kv.revision,
      );
    if (kv.lease === 0n) throw conflict("delete it, or register another key");
    signal.throwIfAborted();
    const status = await scope.leases.timeToLive(kv.lease, { signal });
    const ttl = Math.max(status?.ttl ?? 0, 0);
    this.#reportFailure(conflict(`waiting for that lease to expire in ${ttl} s`));
    const ended = new AbortController();
    abortWith(ended, signal);
    const timer = scope.clock.after(ttl * 1_000 + expiryDelayMsMax, () => ended.abort());
    try {
      const options = { startRevision: state.revision + 1, only: "delete", signal: ended.signal } as const;
      await untilChanged(scope, key, options, this.#reportFailure);
      return undefined;
    } catch (error) {
      signal.throwIfAborted();
      if (!ended.signal.aborted) throw error;
      return conflict("its owner is still renewing that lease, so stop the owner or register another key");
    } finally {
      timer.cancel();
    }
  }

  #cancelWait(name: ByteString): void {
    this.#waits.get(name)?.abort(cancelledError("a later call for the same key has replaced this call"));
  }

  /** Watches a registered key until it is unregistered, and restores it after changes by other clients. */
  async #maintain(name: ByteString, registration: Registration): Promise<void> {
    const scope = this.#scope;
    const { signal } = registration.ended;
    while (!signal.aborted) {
      const { seenRevision } = registration;
      const watch = () => untilChanged(scope, toBytes(name), { startRevision: seenRevision + 1, signal });
      const outcome = await retry(scope.clock, () => true, signal, watch, this.#reportFailure).catch(
        () => "ended",
      );
      await this.#tasks;
      // The session's own write needs no check. The next watch reports any later change.
      if (outcome === "changed" && registration.seenRevision !== seenRevision) continue;
      await this.#keepRestoring(name, registration);
    }
  }

  /** Repeats `#restoreKey` until it succeeds or the key is unregistered. Concurrent calls share one loop. */
  #keepRestoring(name: ByteString, registration: Registration): Promise<void> {
    const restore = (lease: Lease) => this.#restoreKey(lease, name).catch(ignoreLeaseLoss);
    registration.restoring ??= this.#keepTrying(registration.ended.signal, restore).finally(() => {
      registration.restoring = undefined;
    });
    return registration.restoring;
  }

  /** Writes a registered key if it is missing, outdated or attached to a former lease, and reports its loss. */
  async #restoreKey(lease: Lease, name: ByteString): Promise<void> {
    const registration = this.#registrations.get(name)!;
    const markLost = (message: string, revision: number): void => this.#markLost(name, message, revision);
    for (;;) {
      const { kv, revision } = await this.#read(name);
      registration.seenRevision = revision;
      if (kv !== undefined && !this.#owns(kv))
        return markLost(`${describeOwner(kv)}; it is registered again when it is deleted`, kv.revision);
      // A lower mod revision means that a restore from a backup has undone the session's write.
      if (kv?.lease === lease.id && kv.revision >= registration.revision) break;
      const written = await this.#put(lease, name, registration.value, kv).finally(() => {
        // Only the write shows whether the key was deleted together with the lease, which has its own event.
        if (kv === undefined && !this.#isLeaseLost) markLost("another client has deleted the key", 0);
      });
      if (written === undefined) continue;
      registration.revision = written;
      registration.seenRevision = written;
      break;
    }
    registration.isLost = false;
  }

  /** Deletes the unregistered keys that a restore from a backup has brought back. */
  async #deleteReappeared({ id, signal }: Lease): Promise<void> {
    if (this.#unregistered.size === 0) return;
    const status = await this.#scope.leases.timeToLive(id, { keys: true, signal });
    const attached = new Set<string>(status?.keys.map((key) => fromBytes(key)));
    for (const name of this.#unregistered)
      if (attached.has(this.#scope.prefix.bytes + name)) await this.#deleteUnregistered(name);
  }

  /** Deletes a key of this session, unless the application has registered it again. */
  async #deleteUnregistered(name: ByteString): Promise<void> {
    while (!this.#registrations.has(name)) {
      const { kv } = await this.#read(name);
      if (kv === undefined || !this.#owns(kv)) return;
      if ((await this.#commitIfUnchanged(name, kv, op.delete(toBytes(name)))) !== undefined) return;
    }
  }

  #owns({ lease }: KeyValue): boolean {
    return lease === this.#lease?.id || this.#formerLeases.has(lease);
  }

  async #read(name: ByteString): Promise<KeyState> {
    // The value is read too, because etcd 3.7 omits the lease from the response to a keys-only read.
    const { kvs, header } = await this.#scope.kv.range(toBytes(name), { signal: this.#closed.signal });
    return { kv: kvs[0], revision: header.revision, raftTerm: header.raftTerm };
  }

  /** Writes a key with `lease` if the key is still as in `seen`. Returns the revision, or undefined if it is not. */
  async #put(
    lease: Lease,
    name: ByteString,
    value: Buffer,
    seen: KeyValue | undefined,
  ): Promise<number | undefined> {
    const key = toBytes(name);
    const commit = () => this.#commitIfUnchanged(name, seen, op.put(key, value, { lease: lease.id }));
    try {
      return await lease.use("session", this.#scope.fullKey(key), commit);
    } catch (error) {
      if (seen === undefined && error instanceof MetaStoreError && error.outcome === "unknown") {
        this.#hasCreationInDoubt = true;
        // While the lease is being replaced, a loop that repeats the attempt is already running.
        if (this.#formerLeases.size === 0) void this.#keepTrying(this.#closed.signal);
      }
      throw error;
    }
  }

  async #commitIfUnchanged(
    name: ByteString,
    seen: KeyValue | undefined,
    change: RequestOp,
  ): Promise<number | undefined> {
    const isUnchanged = compare.revision(toBytes(name)).equals(seen?.revision ?? 0);
    const { succeeded, header } = await this.#scope.kv.commit(
      toTxnRequest({ if: [isUnchanged], then: [change] }),
      { operation: NO_OPERATION },
    );
    return succeeded ? header.revision : undefined;
  }

  /** Reports the loss of a registered key, unless it has already been reported. */
  #markLost(name: ByteString, message: string, revision: number): void {
    const registration = this.#registrations.get(name)!;
    if (registration.isLost) return;
    registration.isLost = true;
    this.#reportLoss(new ConflictError("session", this.#scope.fullKey(toBytes(name)), message, revision));
  }

  #reportLoss(error: LeaseLostError | ConflictError): void {
    if (this.#closed.signal.aborted) return;
    this.#isIncomplete = true;
    this.emitSafely("lost", error);
  }

  #reportIfRestored(): void {
    if (!this.#isIncomplete || this.#isLeaseLost || this.#closed.signal.aborted) return;
    if ([...this.#registrations.values()].some(({ isLost }) => isLost)) return;
    this.#isIncomplete = false;
    this.emitSafely("restored");
  }
}

function describeOwner({ lease }: KeyValue): string {
  return `the key belongs to another owner and has ${lease === 0n ? "no lease" : `the lease ${lease.toString(16)}`}`;
}

function ignoreLeaseLoss(error: unknown): void {
  if (!(error instanceof LeaseLostError)) throw error;
}
