/**
 * Copies changes from the store to one file of the change log.
 *
 * The store yields records by revision, and a file has them by key. The records are therefore sorted in memory, and a file ends
 * when that memory is used up. A large compaction produces several files.
 */

import {
  type ChangeDirectory,
  type ChangeFile,
  ChangeFileWriter,
  Exclusions,
  type FileOrigin,
  mayBeInner,
  type Span,
  type StoredChange,
  type Successor,
  successorBefore,
  ThinningPass,
  type Threshold,
  type TimeRow,
  withSizeLimit,
} from "../../history/change-files/index.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import type { ChangeReader, Store } from "../mvcc/index.ts";
import type { VersionedRecord } from "../storage/index.ts";
import { SortedMap } from "../util/sorted-map.ts";

/** Number of records from which a file ends with the current revision. */
const FILE_RECORDS = 16_000;
/** The same limit in bytes. It is lower if the records are copies from disk, and not the store's own objects. */
const FILE_BYTES = { inMemory: 32 * 1024 * 1024, onDisk: 8 * 1024 * 1024 };
/** Multiple of those limits at which the records are written although their revision continues. */
const RUN_FACTOR = 1.25;
/** Number of records that one step reads while nothing is written. That takes less than a time slice. */
const STEP_RECORDS = 64;

export interface SaveOptions {
  /** The revisions to save. The file starts with the first, and may end before the last. */
  readonly span: Span;
  readonly origin: FileOrigin;
  /** The prefixes whose changes are left out. */
  readonly excluded: readonly ByteString[];
  /** The commit time of the revision before the span, or 0. */
  readonly earlierTimeMs: number;
  /** The size of the keys and values from which the file ends, unless the limit on memory is lower. */
  readonly contentBytes: number;
  /** The values that the file leaves out, because the log is above its size limit. */
  readonly threshold: Threshold | undefined;
  /** The size on disk above which the file is abandoned. */
  readonly sizeBytesMax: number;
  /** Lets compactions proceed immediately, even if the disk hangs. `pause` must reject from then on. */
  readonly signal: AbortSignal;
  /** Called between steps, with the uncompressed size of the file so far. It rejects to abandon the file. */
  readonly pause: (fileBytes: number) => Promise<void>;
}

export async function saveFile(
  store: Store,
  directory: ChangeDirectory,
  options: SaveOptions,
): Promise<ChangeFile> {
  const { span, origin, earlierTimeMs, threshold } = options;
  const reader = store.openChanges(span.from - 1, STEP_RECORDS);
  options.signal.addEventListener("abort", reader.close);
  try {
    return await directory.add(async (target) => {
      const writer = new ChangeFileWriter(withSizeLimit(target, options.sizeBytesMax));
      const pause = (): Promise<void> => options.pause(writer.rawBytes);
      const run = new Run(
        Math.min(options.contentBytes, FILE_BYTES[store.isInMemory ? "inMemory" : "onDisk"]),
      );
      const output = { store, reader, writer, pause, pass: threshold && new ThinningPass(threshold) };
      const times: TimeRow[] = earlierTimeMs === 0 ? [] : [[span.from - 1, earlierTimeMs]];
      const exclusions = new Exclusions(options.excluded);
      let lastRevision = 0;
      let isFull = false;
      let to = span.to;
      reading: for await (const page of reader.records(span.from, span.to)) {
        for (const record of page) {
          const { modRevision, stamp } = record;
          if (isFull && modRevision !== lastRevision) {
            to = lastRevision;
            break reading;
          }
          lastRevision = modRevision;
          if (stamp?.timeMs && stamp.timeMs !== times.at(-1)?.[1]) times.push([modRevision, stamp.timeMs]);
          if (!exclusions.drops(record)) run.add(record);
          isFull ||= run.usedShare >= 1 || Math.max(times.length, exclusions.losses.length) >= FILE_RECORDS;
          if (run.usedShare >= RUN_FACTOR) await writeRun(run.take(), output);
        }
        await pause();
      }
      await writeRun(run.take(), output);
      await writer.finish({ from: span.from, to }, origin, times, exclusions.losses);
    });
  } finally {
    options.signal.removeEventListener("abort", reader.close);
    reader.close();
  }
}

/** Consecutive records of the store that are sorted together. */
class Run {
  readonly #sizeBytesMax: number;
  /** The records of each key, oldest first. */
  #records = new SortedMap<VersionedRecord[]>();
  #count = 0;
  #sizeBytes = 0;

  constructor(sizeBytesMax: number) {
    this.#sizeBytesMax = sizeBytesMax;
  }

  get usedShare(): number {
    return Math.max(this.#count / FILE_RECORDS, this.#sizeBytes / this.#sizeBytesMax);
  }

  add(record: VersionedRecord): void {
    const earlier = this.#records.get(record.key);
    if (earlier === undefined) this.#records.set(record.key, [record]);
    else earlier.push(record);
    this.#count++;
    this.#sizeBytes += record.key.length + record.value.length;
  }

  /** Returns the records of each key in the order of the keys, and empties the run. */
  take(): VersionedRecord[][] {
    const groups: VersionedRecord[][] = [];
    for (const cursor = this.#records.seek(EMPTY); !cursor.isDone; cursor.advance())
      groups.push(cursor.value);
    this.#records = new SortedMap();
    this.#count = 0;
    this.#sizeBytes = 0;
    return groups;
  }
}

interface Output {
  readonly store: Store;
  readonly reader: ChangeReader;
  readonly writer: ChangeFileWriter;
  readonly pass: ThinningPass | undefined;
  readonly pause: () => Promise<void>;
}

/** Writes the records of each key. Only the first of them needs a lookup of its previous version. */
async function writeRun(groups: readonly VersionedRecord[][], output: Output): Promise<void> {
  const { reader, writer, pass, pause } = output;
  await pause();
  const successors = pass && (await findSuccessors(groups, output));
  let next = 0;
  for await (const firstChanges of reader.withPrevious(groups.map((records) => records[0]!))) {
    for (const { previous } of firstChanges) {
      const records = groups[next++]!;
      const changes = changesOf(records, previous);
      for (const change of pass?.thinChanges(changes, successors?.get(records.at(-1)!)) ?? changes)
        if (writer.add(change)) await writer.endBlock().then(pause);
    }
    await pause();
  }
  await writer.endSequence();
}

/** Pairs the consecutive records of one key with the versions that they replaced. */
function changesOf(
  records: readonly VersionedRecord[],
  firstPrevious: StoredChange["previous"],
): StoredChange[] {
  let last = records[0]!;
  let previous = firstPrevious;
  return records.map((record) => {
    // If a transaction changes a key twice, both changes replace the version from before that transaction.
    if (record.modRevision > last.modRevision) previous = last.tombstone ? undefined : last;
    last = record;
    return { record, previous: record.createRevision === record.modRevision ? undefined : previous };
  });
}

/**
 * Finds out what has replaced the last record of each key, as far as the key's current version shows that. A job with many keys has
 * only one record per key in a file, and could otherwise not be thinned.
 */
async function findSuccessors(
  groups: readonly VersionedRecord[][],
  { store, reader, pause }: Output,
): Promise<Map<VersionedRecord, Successor | undefined>> {
  const successors = new Map<VersionedRecord, Successor | undefined>();
  const lastRecords = groups.map((records) => records.at(-1)!).filter(mayBeInner);
  for await (const pairs of reader.withLater(lastRecords, store.currentRevision)) {
    for (const [record, later] of pairs) successors.set(record, successorBefore(later, record));
    await pause();
  }
  return successors;
}
