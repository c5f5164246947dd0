/**
 * Gives the watch subsystem (server/watch/) access to the key-value store, and converts stored records to
 * watch events.
 */

import type { Event } from "../../codec/index.ts";
import { eventType } from "../../codec/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { Engine, EngineLoader, RecordCursor, VersionedRecord } from "../storage/index.ts";
import type { WatchEvent } from "./types.ts";

/** The part of the key-value store that the watch subsystem uses. Tests supply a fake implementation. */
export interface WatchSource {
  /** The current revision of the key-value store. Watchers can read changes up to this revision. */
  readonly currentRevision: number;
  /** The compact revision, or -1 if the store was never compacted. */
  readonly compactRevision: number;
  /** Returns a cursor over the stored key changes between two revisions. */
  records(fromRevision: number, toRevision: number): RecordCursor;
  /**
   * Returns the version that `key` had at `revision`. With the RocksDB engine, the key must be one of those
   * changed by the write that watchers are currently being notified of.
   */
  at(key: ByteString, revision: number): VersionedRecord | undefined;
  /**
   * Loads key-value records from RocksDB into memory before they are read. Undefined if the store keeps all
   * data in memory.
   */
  readonly loader?: EngineLoader | undefined;
  /** Keeps later compactions from removing any records until the returned function is called. */
  pin(): () => void;
}

export function watchSourceOf(
  store: Pick<WatchSource, "currentRevision" | "compactRevision" | "pin">,
  engine: Engine,
): WatchSource {
  return {
    get currentRevision() {
      return store.currentRevision;
    },
    get compactRevision() {
      return store.compactRevision;
    },
    records: (fromRevision, toRevision) => engine.records(fromRevision, toRevision),
    at: (key, revision) => engine.at(key, revision),
    loader: engine.loader,
    pin: () => store.pin(),
  };
}

/**
 * Converts one stored key change to a watch event on first use, and caches the event so that all watchers
 * share it.
 */
export class RecordEvents {
  readonly record: VersionedRecord;
  #plain: WatchEvent | undefined;
  #withPrevious: WatchEvent | undefined;

  constructor(record: VersionedRecord) {
    this.record = record;
  }

  plain(): WatchEvent {
    this.#plain ??= { event: toEvent(this.record, undefined), encoded: undefined };
    return this.#plain;
  }

  /**
   * Returns the watch event including prev_kv, the key's state before the change. prev_kv is omitted if the
   * key did not exist or, as in etcd, if the previous revision is compacted.
   */
  withPrevious(source: PreviousSource): WatchEvent {
    if (this.#withPrevious === undefined) {
      const previous = hasPrevious(this.record, source)
        ? source.at(this.record.key, this.record.modRevision - 1)
        : undefined;
      this.#withPrevious =
        previous === undefined ? this.plain() : { event: toEvent(this.record, previous), encoded: undefined };
    }
    return this.#withPrevious;
  }
}

/** The part of the store that is needed to look up a key's previous value (prev_kv) for a watch event. */
export type PreviousSource = Pick<WatchSource, "compactRevision" | "at">;

/**
 * Returns whether the watch event for a key change can include the previous value (prev_kv). It can unless
 * the change created the key or the previous revision is compacted.
 */
export function hasPrevious(
  record: VersionedRecord,
  { compactRevision }: Pick<WatchSource, "compactRevision">,
): boolean {
  const isCreation = !record.tombstone && record.createRevision === record.modRevision;
  return !isCreation && record.modRevision - 1 >= compactRevision;
}

function toEvent(record: VersionedRecord, previous: VersionedRecord | undefined): Event {
  return {
    type: record.tombstone ? eventType.delete : eventType.put,
    kv: record,
    prevKv: previous,
  };
}
