/** The types of the `rocksdb-native` binding, and the conversion of its errors. */

import { StorageFailure } from "../../../../lib/errors.ts";
import { recoveryHint } from "../../recovery-hint.ts";

/** The part of rocksdb-native's API that is used here. The package has no type declarations. */
export interface RocksSession {
  read(options: { capacity: number; autoDestroy: boolean }): RocksReadBatch;
  write(options: { capacity: number }): RocksWriteBatch;
  iterator(range: RocksRange, options: RocksIteratorOptions): RocksStream;
  /** Synchronously creates a RocksDB snapshot, a read-only view of the database at this moment. */
  snapshot(): RocksSession;
  close(): Promise<void>;
}

export interface Rocks extends RocksSession {
  ready(): Promise<void>;
  flush(): Promise<void>;
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>;
  compact(options: {
    readonly exclusive: boolean;
    readonly bottommostLevelCompaction: number;
  }): Promise<void>;
  getProperty(name: string): Promise<string>;
}

export interface RocksReadBatch {
  get(key: Uint8Array): Promise<Buffer | null>;
  flush(): Promise<void>;
}

export interface RocksWriteBatch {
  tryPut(key: Uint8Array, value: Uint8Array): void;
  tryDelete(key: Uint8Array): void;
  tryDeleteRange(start: Uint8Array, end: Uint8Array): void;
  flush(): Promise<void>;
  destroy(): void;
}

export interface RocksRange {
  readonly gt?: Uint8Array;
  readonly gte?: Uint8Array;
  readonly lt: Uint8Array;
}

export interface RocksIteratorOptions {
  readonly reverse: boolean;
  readonly values: boolean;
  readonly limit: number;
  /** Number of key-value pairs that the iterator fetches from RocksDB at a time. */
  readonly capacity: number;
}

/** A readable stream of key-value pairs. It fetches more once the buffered pairs have been read. */
export interface RocksStream {
  /**
   * Returns the next key-value pair that has already been fetched from RocksDB, or null if none is waiting.
   */
  read(): { key: Buffer; value: Buffer | null } | null;
  destroy(): void;
  on(event: "readable", listener: () => void): void;
  on(event: "error", listener: (error: Error) => void): void;
  on(event: "close", listener: () => void): void;
}

export type RocksConstructor = new (path: string, options: Record<string, unknown>) => Rocks;

export function readFailure(path: string, error: unknown): StorageFailure {
  return new StorageFailure(
    `cannot read the database in ${path}: ${reasonOf(error)}`,
    `Check the disk for errors. The database may be corrupt. ${recoveryHint()}`,
    { cause: error },
  );
}

/**
 * Returns the message at the end of an error's `cause` chain. The `rocksdb-native` package wraps RocksDB's
 * own errors, so that message gives the real reason.
 */
export function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause instanceof Error ? reasonOf(error.cause) : error.message;
}
