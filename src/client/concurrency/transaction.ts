/** The object that the function passed to `atomic()` receives. It reads from a snapshot and buffers its writes. */

import { type ByteString, toBytes, toUtf8 } from "../../lib/bytes.ts";
import { grpcCode } from "../../lib/errors.ts";
import { MetaStoreError, NotFoundError } from "../errors.ts";
import {
  type Codec,
  decodeEntry,
  type Entry,
  type InvalidValueOptions,
  invalidValueOptionKinds,
} from "../keys/codec.ts";
import { encodeInput, encodeUpdate } from "../keys/conversion.ts";
import { requireRange } from "../keys/list.ts";
import type { UpdateOptions, View } from "../keys/view.ts";
import {
  allKeys,
  type Bytes,
  checkBytes,
  checkKey,
  contains,
  KeyRange,
  toByteString,
  toInterval,
} from "../kv/key.ts";
import { KeyPrefix } from "../kv/key-prefix.ts";
import { KeyValue } from "../kv/key-value.ts";
import type { Compare, RequestOp } from "../kv/messages.ts";
import { checkOneLease, leaseIdOf, type PutLeaseOptions, putLeaseKinds } from "../kv/requests.ts";
import { op, toTxnRequest } from "../kv/txn.ts";
import type { WriteCallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkArgument, checkOptions, type Kind, kinds } from "../validate.ts";
import { type TransactionReads, upTo } from "./transaction-reads.ts";

/** Options of {@link Transaction.list}. */
export interface TransactionListOptions {
  /**
   * Maximum number of keys to return. Changes after the last of that many keys do not affect the transaction.
   *
   * @defaultValue No limit
   */
  readonly limit?: number | undefined;
}

/**
 * The keys of a {@link View} within a transaction. Create it with {@link Transaction.view}. Keys are given and
 * returned without the view's prefix. If the codec rejects a value that is written, `atomic()` fails with an
 * {@link InvalidValueError} and writes nothing.
 *
 * @typeParam T - The type of the values that are read.
 * @typeParam Input - The type of the values that are written.
 */
export interface TransactionView<T, Input = T> {
  /** Reads and decodes a key, like {@link Transaction.get}. Returns undefined if the key does not exist. */
  get(key: Bytes, options?: InvalidValueOptions): Promise<Entry<T> | undefined>;
  /** Reads and decodes all keys of the view, like {@link Transaction.list}. */
  list(options?: TransactionListOptions & InvalidValueOptions): Promise<Entry<T>[]>;
  /** Encodes a value and writes it when the transaction commits, like {@link Transaction.put}. */
  put(key: Bytes, value: Input, options?: PutLeaseOptions): void;
  /**
   * Reads a key and writes the result of a function, like {@link View.update}. Returns the new entry, whose revision is 0
   * because the write is not committed yet.
   */
  update(
    key: Bytes,
    change: (stored: Input, decoded: T) => Input | Promise<Input>,
    options?: Pick<UpdateOptions<Input>, "initial">,
  ): Promise<Entry<T>>;
  /** Deletes a key when the transaction commits. */
  delete(key: Bytes): void;
}

/** A buffered put or deletion. */
interface Write {
  /** The value, which a view is still validating if it is a promise. It is undefined for a deletion. */
  readonly value: ByteString | Promise<ByteString> | undefined;
  /** The lease of the key after the write. It is undefined if the key keeps the lease that it has in the store. */
  readonly lease: bigint | undefined;
}

const viewKind: Kind = {
  description: "a view from client.view()",
  matches: (value) => (value as Partial<View<unknown>> | null | undefined)?.parts?.codec !== undefined,
};

/**
 * Returns the prefix of a view, relative to the namespace of a transaction or a lock.
 *
 * @throws TypeError if the view belongs to another client, lies outside the namespace, or comes from `lock.view()`.
 */
export function prefixOfView<T, Input>(call: string, outer: Scope, view: View<T, Input>): KeyPrefix {
  checkArgument(call, "the argument", view, viewKind);
  const { scope } = view.parts;
  // The caller writes through its own scope, which would drop the view's fence.
  if (scope.isFenced)
    throw new TypeError(
      `${call}: the view comes from lock.view(), and its fence would not apply here; pass the plain view, and use lock.atomic() to fence a transaction`,
    );
  const owner = call === "tx.view" ? "transaction" : "lock";
  if (scope.leases !== outer.leases)
    throw new TypeError(
      `${call}: the view belongs to another client; create it with the client of the ${owner}`,
    );
  if (!scope.prefix.bytes.startsWith(outer.prefix.bytes)) {
    const [inner, own] = [scope, outer].map((each) => JSON.stringify(each.fullKey(allKeys)));
    throw new TypeError(
      `${call}: the view's prefix ${inner} is outside the ${owner}'s namespace ${own}; use a namespace that contains the view`,
    );
  }
  return new KeyPrefix(scope.prefix.bytes.slice(outer.prefix.bytes.length) as ByteString);
}

/**
 * The reads and writes of one attempt of {@link Namespace.atomic}.
 *
 * All reads see the store at the same revision, together with the transaction's own writes. Writes are
 * buffered until the function passed to `atomic()` returns. After that, every read and write fails with a
 * `TypeError`.
 */
export class Transaction {
  readonly #scope: Scope;
  readonly #snapshot: TransactionReads;
  readonly #writes = new Map<ByteString, Write>();
  /** The encodings of the values that were put through views, including values that were replaced later. */
  readonly #encodings: Promise<unknown>[] = [];
  #isEnded = false;

  /** @internal Creates an empty transaction. Only `client.atomic()` calls this. */
  constructor(scope: Scope, snapshot: TransactionReads) {
    this.#scope = scope;
    this.#snapshot = snapshot;
  }

  /**
   * Reads a key.
   *
   * @param key - The key.
   * @returns The key-value pair, or undefined if the key does not exist. If this transaction has written the
   *   key, the revisions and the version of the pair are 0.
   * @throws {@link MetaStoreError} if the read fails.
   */
  async get(key: Bytes): Promise<KeyValue | undefined> {
    const id = this.#checkKey("get", key);
    return this.#visible(id, this.#writes.get(id));
  }

  /**
   * Reads a range. The function runs again if another client creates, changes or deletes a key in the range before
   * the commit. If the transaction writes, each stored key counts as a read towards the server's `--max-txn-ops`.
   *
   * @param target - A prefix such as `"jobs/"`, or a range.
   * @param options - The maximum number of keys.
   * @returns The key-value pairs in ascending key order, as {@link Transaction.get | get} would return them.
   * @throws {@link MetaStoreError} if the read fails.
   * @throws TypeError if `target` is one key, or an option is invalid.
   *
   * @example Never give out more than three seats
   * ```ts
   * const isSeated = await client.atomic(async (tx) => {
   *   if ((await tx.list("seats/")).length >= 3) return false;
   *   tx.put("seats/alice", "");
   *   return true;
   * });
   * console.log(isSeated); // => true
   * ```
   */
  async list(target: KeyRange | string, options: TransactionListOptions = {}): Promise<KeyValue[]> {
    this.#checkActive("list");
    const range = requireRange("tx.list", target);
    checkOptions("tx.list", options, { limit: kinds.count });
    const { limit = Number.POSITIVE_INFINITY } = options;
    const writes = new Map([...this.#writes].filter(([key]) => contains(range, key)));
    // Each write may delete one of the stored keys.
    const stored = await this.#snapshot.read(range, limit + writes.size);
    const keys = new Set([...stored.map(({ message }) => message.key), ...writes.keys()]);
    const remaining = [...keys].filter((key) => !writes.has(key) || writes.get(key)!.value !== undefined);
    const listed = remaining.sort().slice(0, limit);
    this.#snapshot.protect(listed.length < limit ? range : upTo(range, listed.at(-1)!), stored);
    return Promise.all(listed.map(async (key) => (await this.#visible(key, writes.get(key)))!));
  }

  /**
   * Writes a key when the transaction commits. Without `lease` or `keepLease`, the key does not expire, even
   * if it had a lease before. With `keepLease`, `atomic()` fails with a {@link NotFoundError} if the key does not exist.
   *
   * @param key - The key.
   * @param value - The value.
   * @param options - The lease to attach or keep.
   * @throws TypeError if an argument has the wrong type or an option is unknown.
   */
  put(key: Bytes, value: Bytes, options: PutLeaseOptions = {}): void {
    checkBytes("tx.put", "the value", value);
    this.#put("put", key, options, () => toByteString(value));
  }

  /**
   * Deletes a key when the transaction commits.
   *
   * @param key - The key.
   * @throws TypeError if `key` is not a single key.
   */
  delete(key: Bytes): void {
    this.#writes.set(this.#checkKey("delete", key), { value: undefined, lease: 0n });
  }

  /**
   * Reads and writes the keys of a view, with its codec, as part of this transaction.
   *
   * @typeParam T - The type of the values that are read.
   * @typeParam Input - The type of the values that are written.
   * @param view - A view of the same client, whose prefix is inside the namespace of the transaction.
   * @returns The view's methods for this transaction.
   * @throws TypeError if the view belongs to another client, lies outside the namespace, or comes from `lock.view()`.
   *
   * @example
   * ```ts
   * import { z } from "zod";
   *
   * const stock = client.view("stock/", json(z.number()));
   * await stock.put("apples", 10);
   * await client.atomic(async (tx) => {
   *   await tx.view(stock).update("apples", (count) => count - 3);
   *   tx.put("orders/8", "3 apples");
   * });
   * console.log((await stock.get("apples"))?.value); // => 7
   * ```
   */
  view<T, Input>(view: View<T, Input>): TransactionView<T, Input> {
    this.#checkActive("view");
    const prefix = prefixOfView("tx.view", this.#scope, view);
    return this.#typed(view.parts.scope, view.parts.codec, prefix);
  }

  /**
   * Runs a function whose calls through the client are not part of the transaction. Its reads do not see the snapshot, and
   * nothing checks that their results are still current at the commit. Its writes take effect immediately, are not
   * undone, and are repeated whenever the transaction runs again.
   *
   * @typeParam T - The type of the function's result.
   * @param work - The function. It may be asynchronous.
   * @returns The function's result.
   * @throws TypeError if `work` is not a function.
   *
   * @example Use a busy key without conflicting with its writers
   * ```ts
   * await client.atomic(async (tx) => {
   *   const load = await tx.outside(() => client.get("metrics/load"));
   *   tx.put("reports/load", load?.string() ?? "unknown");
   * });
   * ```
   */
  outside<T>(work: () => T): T {
    checkArgument("tx.outside", "the argument", work, kinds.callback);
    return this.#scope.outsideAtomic(work);
  }

  /** @internal Runs the function passed to `atomic()`, and waits until the values that it has put are validated. */
  async run<T>(body: (tx: Transaction) => T | Promise<T>): Promise<T> {
    let result: T;
    try {
      result = await body(this);
    } finally {
      this.end();
    }
    await Promise.all(this.#encodings);
    return result;
  }

  /** @internal Makes all further calls fail. */
  end(): void {
    this.#isEnded = true;
  }

  /** @internal True if there is something to commit. */
  get hasWrites(): boolean {
    return this.#writes.size > 0;
  }

  /** @internal Sends the writes, and returns false if `guards` do not hold or what the function read has changed. */
  async commit(guards: readonly Compare[], options: WriteCallOptions): Promise<boolean> {
    const operations = await Promise.all(
      [...this.#writes].map(async ([key, { value, lease }]): Promise<RequestOp> => {
        if (value === undefined) return op.delete(toBytes(key));
        return op.put(
          toBytes(key),
          toBytes(await value),
          lease === undefined ? { keepLease: true } : { lease },
        );
      }),
    );
    const conditions = [...guards, ...this.#snapshot.conditions()];
    try {
      return (await this.#scope.kv.commit(toTxnRequest({ if: conditions, then: operations }), options))
        .succeeded;
    } catch (error) {
      if (!(error instanceof MetaStoreError) || error.etcdCode !== "tooManyOps") throw error;
      // The advice is appended afterwards, because `etcdCode` is derived from the server's exact text.
      const explained = error.with({ operation: "atomic", key: this.#scope.fullKey(allKeys) });
      explained.message += `: the commit depends on ${conditions.length} keys and writes ${operations.length}, and each count must be within the server's --max-txn-ops (default 128); it depends on each key that was read or listed; split the transaction, list with a limit, or raise --max-txn-ops`;
      throw explained;
    }
  }

  /** Implements `view()`. `scope` is the view's, and `prefix` is the view's prefix within the transaction's scope. */
  #typed<T, Input>(scope: Scope, codec: Codec<T, Input>, prefix: KeyPrefix): TransactionView<T, Input> {
    const outerKey = (method: string, key: Bytes): Buffer => {
      this.#checkActive(`view().${method}`);
      scope.checkKey(`tx.view().${method}`, key);
      return toBytes((prefix.bytes + toByteString(key)) as ByteString);
    };
    const decode = ({ message }: KeyValue, { onInvalid }: InvalidValueOptions) => {
      const key = message.key.slice(prefix.bytes.length) as ByteString;
      return decodeEntry(scope, codec, "atomic", new KeyValue({ ...message, key }), onInvalid);
    };
    const destination = (key: Bytes) => ({ scope, codec, operation: "atomic", key });
    return {
      get: async (key, options = {}) => {
        checkOptions("tx.view().get", options, invalidValueOptionKinds);
        const kv = await this.get(outerKey("get", key));
        return kv && decode(kv, options);
      },
      list: async (options = {}) => {
        checkOptions("tx.view().list", options, { limit: kinds.count, ...invalidValueOptionKinds });
        const { key, rangeEnd } = prefix.addTo(toInterval(allKeys));
        const kvs = await this.list(new KeyRange(key, rangeEnd), { limit: options.limit });
        const entries = await Promise.all(kvs.map((kv) => decode(kv, options)));
        return entries.filter((entry) => entry !== undefined);
      },
      put: (key, value, options = {}) =>
        this.#put("view().put", outerKey("put", key), options, () => {
          const encoding = encodeInput(destination(key), value).then(toByteString);
          // The error is reported when the function returns, or when it reads the key.
          encoding.catch(() => undefined);
          this.#encodings.push(encoding);
          return encoding;
        }),
      update: async (key, change, options = {}) => {
        checkArgument("tx.view().update", "the second argument", change, kinds.callback);
        checkOptions("tx.view().update", options, { initial: kinds.any });
        const id = this.#checkKey("view().update", outerKey("update", key));
        // Another update of this transaction may write the key while this one waits.
        for (;;) {
          const write = this.#writes.get(id);
          const kv = await this.#visible(id, write);
          const { bytes, value } = await encodeUpdate(destination(key), kv, change, options.initial);
          if (this.#writes.get(id) !== write) continue;
          this.#put("view().update", toBytes(id), { keepLease: kv !== undefined }, () => toByteString(bytes));
          return { key: toUtf8(toByteString(key)), value, revision: 0 };
        }
      },
      delete: (key) => {
        this.delete(outerKey("delete", key));
      },
    };
  }

  /** Buffers a put. `encode` is called once the arguments are checked. */
  #put(
    method: string,
    key: Bytes,
    options: PutLeaseOptions,
    encode: () => ByteString | Promise<ByteString>,
  ): void {
    const id = this.#checkKey(method, key);
    checkOptions(`tx.${method}`, options, putLeaseKinds);
    checkOneLease(`tx.${method}`, options);
    const previous = this.#writes.get(id);
    if (options.keepLease && previous !== undefined && previous.value === undefined) {
      throw new NotFoundError({
        grpc: grpcCode.notFound,
        message: "the transaction has deleted the key, so it has no lease to keep; omit keepLease",
        endpoint: "",
        operation: `tx.${method}`,
        key: this.#scope.fullKey(key),
      });
    }
    const lease = options.keepLease ? previous?.lease : leaseIdOf(options.lease);
    this.#writes.set(id, { value: encode(), lease });
  }

  /** Returns the pair that a key has after `write`, or in the snapshot if there is no write. */
  async #visible(key: ByteString, write: Write | undefined): Promise<KeyValue | undefined> {
    if (write === undefined) return this.#snapshot.get(key);
    const value = await write.value;
    if (value === undefined) return undefined;
    const lease = write.lease ?? (await this.#snapshot.get(key))?.lease ?? 0n;
    return new KeyValue({ key, value, lease, createRevision: 0, modRevision: 0, version: 0 });
  }

  /** Returns the key as a byte string. Throws a TypeError if the key is invalid or the transaction has ended. */
  #checkKey(method: string, key: Bytes): ByteString {
    this.#checkActive(method);
    checkKey(`tx.${method}`, key);
    return toByteString(key);
  }

  #checkActive(method: string): void {
    if (this.#isEnded)
      throw new TypeError(
        `tx.${method}: the transaction has ended; use tx only until the function passed to atomic() returns`,
      );
  }
}
