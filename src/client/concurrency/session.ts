/**
 * Implements `client.session()`: keys that share an automatically renewed lease and are written again if that
 * lease is lost.
 */

import { types } from "node:util";
import { type ByteString, fromBytes, toBytes } from "../../lib/bytes.ts";
import { Emitter } from "../emitter.ts";
import type { MetaStoreError } from "../errors.ts";
import { type Bytes, checkKey, toByteString } from "../kv/key.ts";
import type { Compare } from "../kv/messages.ts";
import { compare, op } from "../kv/txn.ts";
import type { Scope } from "../scope.ts";
import { onAbort } from "../transport/abort.ts";
import { checkOptions, describeValue } from "../validate.ts";
import { cancelledError, isLeaseNotFound, LeaseLostError } from "./errors.ts";
import { checkMargin, grantLease, type Lease, type LeaseOptions, leaseOptionKinds } from "./lease.ts";
import { duringElection, retry, withAnySignal } from "./retry.ts";

/**
 * Maximum number of deleted keys that a session remembers. If a restore from a backup brings such a key back, the
 * session deletes it again.
 */
const unregisteredCountMax = 10_000;

/** The value of a key that a session maintains, and the revision at which the session last wrote it. */
interface Registration {
  readonly value: Buffer;
  revision: number;
}

/** The events of a {@link Session}, with the arguments of their listeners. */
export interface SessionEvents {
  /** The lease was lost, so the registered keys are gone or may disappear. The session starts to restore them. */
  lost: [error: LeaseLostError];
  /** All registered keys exist again, attached to a new lease. */
  restored: [];
  /** The session has failed to write its registered keys again. It keeps trying until it is closed. */
  restoreFailed: [error: MetaStoreError];
}

/**
 * A set of keys that exist for as long as the session is open and the process can reach the cluster. Create it
 * with {@link Namespace.session}. Closing the client closes it.
 *
 * The keys share one lease, which the first registration grants. If the lease is lost, the session grants a
 * new one and writes the keys again. After each reconnection, it also writes the keys that are missing and repeats
 * the changes that a restore from a backup has undone. For that, it remembers the last 10,000 unregistered keys.
 * It does not watch the keys, so a key that another client deletes stays missing until the lease is lost or the
 * client reconnects.
 *
 * The object is an `EventEmitter` with the events in {@link SessionEvents}.
 */
export class Session extends Emitter<SessionEvents> implements AsyncDisposable {
  readonly #scope: Scope;
  readonly #options: LeaseOptions;
  readonly #values = new Map<ByteString, Registration>();
  /** The keys that the application has most recently removed from the session, oldest first. */
  readonly #unregistered = new Set<ByteString>();
  readonly #closed = new AbortController();
  /** The ids of the session's earlier leases, which it no longer renews but which may still exist on the server. */
  readonly #formerLeases = new Set<bigint>();
  #lease: Lease | undefined;
  /** True from the loss of the session's lease until its keys have been written again with a new lease. */
  #isLost = false;
  /**
   * Settles when the session's most recently queued operation has ended. Operations run one at a time, so
   * that an old value of a key never replaces a new one.
   */
  #tasks: Promise<unknown> = Promise.resolve();
  #closure: Promise<void> | undefined;

  /** @internal Validates the lease options and creates a session without any keys. */
  constructor(scope: Scope, options: LeaseOptions) {
    super();
    checkOptions("session", options, leaseOptionKinds);
    checkMargin("session", options);
    this.#scope = scope;
    this.#options = { ...options };
  }

  /**
   * Writes a key, and writes it again whenever the lease has been lost. Registering a key again replaces its value.
   *
   * @param key - The key. It should be unique to this process.
   * @param value - The value. A string or `Uint8Array` is stored as it is, and any other value as JSON.
   * @throws {@link MetaStoreError} if the call fails. The session does not remember the value then. If the
   *   `outcome` is `"unknown"`, the value may have been written; register or unregister the key again.
   * @throws TypeError if the key has the wrong type, or the value cannot be represented as JSON.
   */
  async register(key: Bytes, value: unknown): Promise<void> {
    checkKey("session.register", key);
    const [name, bytes] = [toByteString(key), toBytes(toByteString(encode(value)))];
    await this.#call("session.register", key, async (lease) => {
      const put = () => this.#scope.kv.put(toBytes(name), bytes, { lease: lease.id });
      const { header } = await lease.use("session.register", this.#scope.fullKey(key), put);
      this.#values.set(name, { value: bytes, revision: header.revision });
      this.#unregistered.delete(name);
    });
  }

  /**
   * Deletes a registered key and stops restoring it. The key is deleted only if it is still attached to the
   * session's lease.
   *
   * @param key - The key. It is not an error if the key is not registered.
   * @throws {@link MetaStoreError} if the call fails. The key is no longer restored, but may exist until the
   *   lease ends.
   * @throws TypeError if the key has the wrong type.
   */
  async unregister(key: Bytes): Promise<void> {
    checkKey("session.unregister", key);
    const name = toByteString(key);
    void this.#enqueue(async () => {
      if (this.#values.delete(name)) this.#unregistered.add(name);
      const [oldest] = this.#unregistered;
      if (this.#unregistered.size > unregisteredCountMax) this.#unregistered.delete(oldest!);
    });
    await this.#call("session.unregister", key, (lease) => this.#deleteKey(lease, name));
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
    this.#closed.abort();
    const closure = this.#enqueue(async () => {
      this.#values.clear();
      // The former leases are no longer renewed, so they expire even if this fails.
      await Promise.all([this.#lease?.revoke(), this.#revokeFormerLeases().catch(() => undefined)]);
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
   * Runs a write that the application has requested from the session, and gives it a valid lease. If the
   * lease turns out to be lost, the session tries once more with a new one.
   */
  #call(operation: string, key: Bytes, write: (lease: Lease) => Promise<void>): Promise<void> {
    const attempt = async (signal: AbortSignal): Promise<void> =>
      write(
        await retry(this.#scope.clock, duringElection(this.#scope.clock), signal, () =>
          this.#validLease(signal),
        ),
      );
    return this.#scope.run(operation, key, () =>
      this.#enqueue(() =>
        withAnySignal([this.#closed.signal, this.#scope.closing], (signal) =>
          attempt(signal).catch((error) => {
            if (error instanceof LeaseLostError) return attempt(signal);
            throw error;
          }),
        ),
      ),
    );
  }

  /**
   * Returns the session's lease. If there is no valid one, first grants a lease and writes the registered
   * keys with it. Call this only from an operation that was queued with `#enqueue`.
   */
  async #validLease(signal: AbortSignal): Promise<Lease> {
    if (this.#closed.signal.aborted) throw cancelledError("the session is closed");
    if (this.#lease === undefined || this.#lease.signal.aborted) {
      const lease = await grantLease(this.#scope, this.#options, signal);
      if (this.#lease !== undefined) this.#formerLeases.add(this.#lease.id);
      this.#lease = lease;
      onAbort(lease.signal, () => this.#onLost(lease));
      lease.afterReconnection(() => this.#enqueue(() => this.#repeatUndoneChanges(lease)));
    }
    const lease = this.#lease;
    if (!this.#isLost) return lease;
    // Moving the keys before the former lease is revoked keeps them from disappearing in between. Until that
    // lease has ended, a delayed write can move a key back to it, so the keys are checked again afterwards.
    await this.#attachKeys(lease, signal);
    await this.#revokeFormerLeases();
    await this.#attachKeys(lease, signal);
    lease.signal.throwIfAborted();
    this.#isLost = false;
    if (!signal.aborted) this.emitSafely("restored");
    return lease;
  }

  /** Writes each key that is registered with the session and is not yet attached to `lease`. */
  #attachKeys(lease: Lease, signal: AbortSignal): Promise<void> {
    return this.#writeKeys(lease, signal, (key) => compare.lease(key).notEquals(lease.id));
  }

  /**
   * Writes the session's keys again if they are missing or outdated, and deletes unregistered keys that have
   * reappeared. Both can happen after a restore from a backup. Newer writes of other clients are kept.
   */
  async #repeatUndoneChanges(lease: Lease): Promise<void> {
    const { signal } = lease;
    await this.#writeKeys(lease, signal, (key, revision) => compare.modRevision(key).lessThan(revision));
    if (this.#unregistered.size === 0) return;
    const status = await this.#scope.leases.timeToLive(lease.id, { keys: true, signal });
    const attached = new Set<string>(status?.keys.map((key) => fromBytes(key)));
    for (const name of this.#unregistered)
      if (attached.has(this.#scope.prefix.bytes + name)) await this.#deleteKey(lease, name);
  }

  /**
   * Writes each key that is registered with the session, if `condition` holds for it. `condition` receives
   * the key and the revision at which the session last wrote it.
   */
  async #writeKeys(
    lease: Lease,
    signal: AbortSignal,
    condition: (key: Buffer, revision: number) => Compare,
  ): Promise<void> {
    for (const [name, registration] of this.#values) {
      const key = toBytes(name);
      const txn = this.#scope.kv.txn({ signal }).if(condition(key, registration.revision));
      const { succeeded, header } = await lease.use("session", this.#scope.fullKey(key), () =>
        txn.do(op.put(key, registration.value, { lease: lease.id })).commit(),
      );
      if (succeeded) registration.revision = header.revision;
    }
  }

  /** Deletes a key if it is attached to `lease`. */
  async #deleteKey(lease: Lease, name: ByteString): Promise<void> {
    const key = toBytes(name);
    await this.#scope.kv.txn().if(compare.lease(key).equals(lease.id)).do(op.delete(key)).commit();
  }

  async #revokeFormerLeases(): Promise<void> {
    for (const id of this.#formerLeases) {
      await this.#scope.leases.revoke(id).catch((error) => {
        // A user may not revoke a lease with a key that it may not write. Such a lease is left to expire.
        if (!isLeaseNotFound(error) && error.code !== "PERMISSION_DENIED") throw error;
      });
      this.#formerLeases.delete(id);
    }
  }

  #onLost(lease: Lease): void {
    const stops = [this.#closed.signal, this.#scope.closing];
    if (this.#isLost || stops.some(({ aborted }) => aborted)) return;
    this.#isLost = true;
    this.emitSafely("lost", lease.signal.reason);
    const restore = (signal: AbortSignal): Promise<unknown> => {
      const reportAndRetry = (error: MetaStoreError): boolean => {
        if (!signal.aborted) this.emitSafely("restoreFailed", error);
        return true;
      };
      return retry(this.#scope.clock, reportAndRetry, signal, () =>
        this.#enqueue(() => this.#validLease(signal)),
      );
    };
    // Every failure is retried, so this rejects only if the session or the client is closed.
    withAnySignal(stops, restore).catch(() => undefined);
  }
}

/** Returns strings and bytes unchanged, and other values as JSON. */
function encode(value: unknown): Bytes {
  if (typeof value === "string" || types.isUint8Array(value)) return value;
  const text: string | undefined = JSON.stringify(value);
  if (text === undefined)
    throw new TypeError(
      `session.register: the value must be representable as JSON, not ${describeValue(value)}`,
    );
  return text;
}
