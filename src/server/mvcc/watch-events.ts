/** Connects the store to the watch hub (server/watch/), and converts records to watch events. */

import type { Event } from "../../codec/index.ts";
import { eventType } from "../../codec/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { Engine, EngineLoader, RecordCursor, VersionedRecord } from "../storage/index.ts";
import type { WatchEvent } from "./types.ts";

/** What the watch hub needs from the store. Tests implement it with a model. */
export interface WatchSource {
  /** The newest revision whose records are visible. */
  readonly currentRevision: number;
  /** The compact revision, or -1 if the store was never compacted. */
  readonly compactRevision: number;
  /** Returns a cursor over history (see Engine.records). */
  records(fromRevision: number, toRevision: number): RecordCursor;
  /**
   * Returns the record of `key` at `revision`. With the disk engine, this works only for the keys of the
   * commit that is being delivered.
   */
  at(key: ByteString, revision: number): VersionedRecord | undefined;
  /** Prefetches records from disk. Undefined for the memory engine. */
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

/** Creates the watch events for one record lazily, so that all watchers share them. */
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
   * Returns the event with prev_kv, the key's state just before this revision. prev_kv is omitted if the key
   * did not exist, that revision is compacted, or `source` returns no record because of a size limit.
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

/** The source from which prev_kv is read. */
export type PreviousSource = Pick<WatchSource, "compactRevision" | "at">;

/**
 * Returns whether the record's event can have a prev_kv: the record did not create the key, and the previous
 * revision is not compacted.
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
