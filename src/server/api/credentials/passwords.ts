/**
 * Hashes and verifies user passwords for the authentication API. bcrypt is deliberately slow, so the work is
 * queued for a worker thread (password-worker.js).
 */

import { createHmac } from "node:crypto";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { secretBytes } from "../../../lib/secure-random.ts";
import type { BoundedCache } from "../../util/bounded-cache.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import type { CallContext } from "../transport/transport.ts";

/** Maximum length of a new password, in bytes. bcrypt would ignore any further bytes. */
const PASSWORD_BYTES_MAX = 72;
/**
 * Maximum length of a password at login, in characters. It is above bcrypt's limit of 72 bytes, because etcd
 * used to let users set longer passwords.
 */
const PASSWORD_LENGTH_MAX = 1_024;
/** Matches a bcrypt hash with a cost of 4 to 16. With a higher cost, checking a password would take too long. */
const usableHash = /^\$2[aby]\$(0[4-9]|1[0-6])\$[./A-Za-z0-9]{53}$/;
/**
 * Salt and digest of a dummy bcrypt hash. A login by an unknown user is checked against it, so that the login
 * takes as long as one by a real user.
 */
const DUMMY_HASH_SUFFIX = "$2/Q/Uuo/HvFoFSX1CuM4Y./0BTRqmxXXJIPQC24Cic/HGH.CpMts2";

// The worker is in the same directory as this file in src/, and as the bundle that contains this file in
// dist/.
const workerPath = join(dirname(fileURLToPath(import.meta.url)), "password-worker.js");

/** A task for the bcrypt worker thread: compare a password with `hash`, or hash the password with the given `cost`. */
interface PasswordTask {
  readonly password: string;
  readonly hash?: string;
  readonly cost?: number;
}

interface PasswordResult {
  readonly isRight: boolean;
  readonly hash: string;
}

/**
 * The gRPC or HTTP call that supplied a password: the client's address, and whether the call has been
 * cancelled.
 */
export type PasswordCall = Pick<CallContext, "peer" | "isCancelled">;

interface QueuedTask {
  readonly task: PasswordTask;
  /**
   * The cache key for the result of checking this password against a hash. Undefined if the task is to hash a new
   * password.
   */
  readonly digest: string | undefined;
  /**
   * The client host, user and connection that this bcrypt task belongs to. The task queue uses them to serve
   * clients fairly.
   */
  readonly path: readonly string[];
  readonly call: PasswordCall;
  readonly result: PromiseWithResolvers<PasswordResult>;
}

/**
 * Hashes and verifies passwords with bcrypt, one at a time in a worker thread. Waiting clients are served in
 * round-robin order.
 */
export class Passwords {
  // A task takes about 100 ms at the default cost. The memory for connections bounds the length of the queue.

  readonly #cost: number;
  #worker: Worker | undefined;
  readonly #queue = new FairQueue<QueuedTask>();
  #running: QueuedTask | undefined;
  readonly #secret = secretBytes(32);
  /**
   * Cached results of password comparisons (true for a match), keyed by an HMAC of the user name, hash and
   * password.
   */
  readonly #results: BoundedCache<boolean>;

  /** Creates a password hasher. `cost` is the bcrypt cost of new hashes (--bcrypt-cost). */
  constructor(cost: number, memory: ClientMemory) {
    this.#results = memory.createCache();
    this.#cost = cost;
  }

  /** Returns a new hash of the password. Rejects with StatusError if the password is too long or the call is cancelled. */
  async hash(password: string, call: PasswordCall): Promise<string> {
    if (Buffer.byteLength(password, "utf8") > PASSWORD_BYTES_MAX)
      throw new StatusError(grpcCode.unknown, `bcrypt: password length exceeds ${PASSWORD_BYTES_MAX} bytes`);
    const { hash } = await this.#enqueue({ password, cost: this.#cost }, undefined, call);
    return hash;
  }

  /**
   * Returns whether a password matches a user's bcrypt hash. Rejects with StatusError if the call is
   * cancelled while the check is queued.
   */
  async isRight(name: string, password: string, hash: string, call: PasswordCall): Promise<boolean> {
    // An unusable hash, such as "" for an unknown user, matches no password. A dummy hash is compared in its
    // place, so that the response time does not reveal which users exist.
    if (password.length > PASSWORD_LENGTH_MAX) return false;
    const isUsable = usableHash.test(hash);
    const compared = isUsable ? hash : `$2b$${String(this.#cost).padStart(2, "0")}${DUMMY_HASH_SUFFIX}`;
    const digest = createHmac("sha256", this.#secret)
      .update(JSON.stringify([name, compared, password]), "utf8")
      .digest("base64");
    const { isRight } = await this.#enqueue({ password, hash: compared }, digest, call);
    return isUsable && isRight;
  }

  /**
   * Stops the bcrypt worker thread and rejects all pending password operations. No other method may be called
   * afterwards.
   */
  close(): void {
    void this.#worker?.terminate();
    this.#failAll(new RequestError("stopped"));
  }

  #enqueue(task: PasswordTask, digest: string | undefined, call: PasswordCall): Promise<PasswordResult> {
    const path = [call.peer.replace(/:\d+$/, ""), task.hash ?? "", call.peer];
    const result = Promise.withResolvers<PasswordResult>();
    this.#queue.add(path, { task, digest, path, call, result });
    this.#runNext();
    return result.promise;
  }

  /** Starts the next queued bcrypt task if the worker thread is idle. */
  #runNext(): void {
    // Comparisons with a cached result wait in the queue like all others. If they skipped it, an attacker
    // could send thousands of guesses and spot a cached password by its faster response. For the same reason,
    // a task that has started runs to its end even if the caller cancels.
    while (this.#running === undefined) {
      const next = this.#queue.take();
      if (next === undefined) return;
      const isRight = next.digest === undefined ? undefined : this.#results.get(next.digest);
      if (isRight !== undefined) {
        next.result.resolve({ isRight, hash: "" });
        continue;
      }
      this.#worker ??= this.#startWorker();
      this.#worker.postMessage(next.task);
      this.#running = next;
    }
  }

  #onResult(outcome: PasswordResult): void {
    const finished = this.#running;
    if (finished === undefined) return;
    this.#running = undefined;
    if (finished.digest !== undefined) this.#results.set(finished.digest, outcome.isRight);
    finished.result.resolve(outcome);
    this.#queue.endTurn(finished.path);
    // Cancellation is polled here because an onCancel listener would also abort the login of an HTTP client
    // that has half-closed its connection but still reads.
    const cancelled = new StatusError(grpcCode.canceled, "context canceled");
    for (const { result } of this.#queue.remove(({ call }) => call.isCancelled)) result.reject(cancelled);
    this.#runNext();
  }

  #startWorker(): Worker {
    // The worker must not inherit Node options such as --import from an application that embeds the server.
    const worker = new Worker(workerPath, { execArgv: [] });
    const end = (error: Error): void => {
      // Ignore events from a worker that has already been replaced.
      if (this.#worker === worker) this.#failAll(error);
    };
    worker.unref();
    worker.on("message", (outcome: PasswordResult) => this.#onResult(outcome));
    worker.on("error", end);
    worker.on("exit", () => end(new RequestError("stopped")));
    return worker;
  }

  #failAll(error: Error): void {
    this.#worker = undefined;
    this.#running?.result.reject(error);
    this.#running = undefined;
    for (const { result } of this.#queue.remove(() => true)) result.reject(error);
  }
}

/**
 * A queue that serves groups of items in round-robin order, so that one busy client cannot starve the others.
 * Groups can be nested, for example by host, then user, then connection.
 */
export class FairQueue<T> {
  /**
   * The groups of queued items (such as one group per client address) in round-robin order, starting with the
   * group to serve next. No group is empty.
   */
  readonly #groups = new Map<string, FairQueue<T>>();
  readonly #items = new Set<T>();

  get isEmpty(): boolean {
    return this.#groups.size === 0 && this.#items.size === 0;
  }

  /**
   * Adds an item to the round-robin queue. The array names the item's group at each level of nesting, such as
   * [address, user, connection]. It must have the same length for all items.
   */
  add([key, ...rest]: readonly string[], item: T): void {
    if (key === undefined) {
      this.#items.add(item);
      return;
    }
    const group = this.#groups.get(key) ?? new FairQueue<T>();
    this.#groups.set(key, group);
    group.add(rest, item);
  }

  /**
   * Removes and returns the next queued item from the group (such as a client) whose turn it is. The turn
   * lasts until that group is empty or `endTurn` is called.
   */
  take(): T | undefined {
    for (const [key, group] of this.#groups) {
      const item = group.take();
      if (group.isEmpty) this.#groups.delete(key);
      return item;
    }
    const [item] = this.#items;
    if (item !== undefined) this.#items.delete(item);
    return item;
  }

  /** Moves a group of queued items, such as those of one client, to the back of the round-robin order. */
  endTurn([key, ...rest]: readonly string[]): void {
    // Groups are nested, such as [address, user, connection], and the move happens at every level.
    const group = key === undefined ? undefined : this.#groups.get(key);
    if (key === undefined || group === undefined) return;
    this.#groups.delete(key);
    this.#groups.set(key, group);
    group.endTurn(rest);
  }

  /**
   * Removes all queued items for which `matches` returns true. Appends them to the `removed` array and
   * returns that array.
   */
  remove(matches: (item: T) => boolean, removed: T[] = []): T[] {
    for (const item of this.#items) {
      if (!matches(item)) continue;
      this.#items.delete(item);
      removed.push(item);
    }
    for (const [key, group] of this.#groups) {
      group.remove(matches, removed);
      if (group.isEmpty) this.#groups.delete(key);
    }
    return removed;
  }
}
