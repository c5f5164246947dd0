/** The interface of the places that hold archives and backups: a directory, or a prefix in an S3 bucket. */

import { UsageError } from "../../../lib/errors.ts";

/**
 * A set of objects with keys such as `chain/segment.gz.age`. Every method throws {@link ObjectStoreError} if the store
 * fails, and the signal's reason once `signal` is aborted.
 */
export interface ObjectStore {
  /** The store's location for messages, without a trailing slash. The location of an object is `${url}/${key}`. */
  readonly url: string;
  /**
   * Stores an object durably, replacing any with the same key. Readers see the whole object or none of it. If `body`
   * throws, nothing is stored and the error propagates. After any other failure, the object may have been stored.
   * In a bucket that forbids overwrites, it succeeds if the object already has this content.
   *
   * @param isKeyUnique - Whether the key is never used for another content. The size in a listing then identifies the object.
   */
  put(
    key: string,
    body: Uint8Array | AsyncIterable<Uint8Array>,
    signal?: AbortSignal,
    isKeyUnique?: boolean,
  ): Promise<void>;
  /** Yields the bytes of an object. If the object does not exist, the error's reason is "objectMissing". */
  get(key: string, signal?: AbortSignal): AsyncIterable<Uint8Array>;
  /**
   * Yields the objects whose keys start with `prefix`, at any depth, in byte order of their keys. A missing directory or
   * bucket is an error with the reason "storeMissing".
   */
  list(prefix: string, signal?: AbortSignal): AsyncIterable<StoredObject>;
  /** Removes an object. Succeeds if the object does not exist. */
  delete(key: string, signal?: AbortSignal): Promise<void>;
}

export interface StoredObject {
  readonly key: string;
  readonly sizeBytes: number;
}

/** Why an operation failed. Only "unavailable" is likely to end without an operator's help. */
export type StoreFailureReason = "objectMissing" | "storeMissing" | "denied" | "unavailable" | "failed";

/** A failed operation on an object store. The message names the operation and the location, and never a secret. */
export class ObjectStoreError extends Error {
  override readonly name = "ObjectStoreError";
  readonly reason: StoreFailureReason;
  /** Advice for the operator. */
  readonly hint: string;

  constructor(reason: StoreFailureReason, message: string, hint: string) {
    super(message);
    this.reason = reason;
    this.hint = hint;
  }
}

export function isObjectMissing(error: unknown): boolean {
  return error instanceof ObjectStoreError && error.reason === "objectMissing";
}

export function isUnavailable(error: unknown): boolean {
  return error instanceof ObjectStoreError && error.reason === "unavailable";
}

/** Returns false for a key that a file system or an HTTP server would resolve to another key, such as `a/../b`. */
export function isValidKey(key: string): boolean {
  return key.split("/").every((part) => part !== "" && part !== "." && part !== "..");
}

/** Throws UsageError unless `key` is valid in the store at `url`. */
export function assertValidKey(url: string, key: string): void {
  if (isValidKey(key)) return;
  throw new UsageError(
    `${url}/${key} is not a valid location`,
    'Remove the parts between slashes that are empty, "." or "..".',
  );
}

/** Compares keys by their UTF-8 bytes, which is the order of an S3 listing. */
export function compareKeys(left: string, right: string): number {
  return Buffer.compare(Buffer.from(left), Buffer.from(right));
}
