/** An object store in memory, whose operations a test can count, delay and fail. */

import {
  assertValidKey,
  collect,
  compareKeys,
  type ObjectStore,
  ObjectStoreError,
  type StoredObject,
} from "../../../src/cli/archive/store/index.ts";

export interface StoreOperation {
  readonly kind: "put" | "get" | "list" | "delete";
  /** The object's key, or the prefix of a listing. */
  readonly key: string;
}

/** "unavailable" fails an operation without an effect. "responseLost" fails a put or a delete after its effect. */
export type StoreFault = "unavailable" | "responseLost";

export class MemoryStore implements ObjectStore {
  readonly url = "s3://memory/archive";
  /** The stored objects, which a test may change. */
  readonly objects = new Map<string, Buffer>();
  /** Every operation that has started, in order. */
  readonly operations: StoreOperation[] = [];
  /** Chooses the fault of each operation. The operation waits for a returned promise, or until its signal is aborted. */
  faultOf: (operation: StoreOperation) => StoreFault | undefined | Promise<StoreFault | undefined> = () =>
    undefined;

  async put(key: string, body: Uint8Array | AsyncIterable<Uint8Array>, signal?: AbortSignal): Promise<void> {
    const bytes = body instanceof Uint8Array ? Buffer.from(body) : await collect(body);
    await this.#perform({ kind: "put", key }, signal, () => this.objects.set(key, bytes));
  }

  async *get(key: string, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
    const bytes = await this.#perform({ kind: "get", key }, signal, () => this.objects.get(key));
    if (bytes === undefined) {
      const message = `cannot read ${this.url}/${key}: the object does not exist`;
      throw new ObjectStoreError("objectMissing", message, "Check the URL.");
    }
    yield Buffer.from(bytes);
  }

  async *list(prefix: string, signal?: AbortSignal): AsyncGenerator<StoredObject> {
    yield* await this.#perform({ kind: "list", key: prefix }, signal, () =>
      [...this.objects]
        .filter(([key]) => key.startsWith(prefix))
        .map(([key, bytes]) => ({ key, sizeBytes: bytes.length }))
        .sort((left, right) => compareKeys(left.key, right.key)),
    );
  }

  async delete(key: string, signal?: AbortSignal): Promise<void> {
    await this.#perform({ kind: "delete", key }, signal, () => this.objects.delete(key));
  }

  async #perform<T>(operation: StoreOperation, signal: AbortSignal | undefined, effect: () => T): Promise<T> {
    if (operation.kind !== "list") assertValidKey(this.url, operation.key);
    signal?.throwIfAborted();
    this.operations.push(operation);
    const fault = await new Promise<StoreFault | undefined>((resolve, reject) => {
      const chosen = Promise.resolve(this.faultOf(operation));
      const onAbort = (): void => reject(signal?.reason);
      signal?.addEventListener("abort", onAbort);
      if (signal?.aborted) onAbort();
      chosen.then(resolve, reject).finally(() => signal?.removeEventListener("abort", onAbort));
    });
    if (fault === undefined) return effect();
    if (fault === "responseLost") effect();
    const message = `cannot ${operation.kind} ${this.url}/${operation.key}: injected fault ${fault}`;
    throw new ObjectStoreError("unavailable", message, "Try again.");
  }
}
