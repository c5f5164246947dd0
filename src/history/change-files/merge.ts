/**
 * Merges small files, because a query reads an index and a block of every file in its period. A cluster that compacts every
 * five minutes would otherwise have 8,640 files after 30 days.
 */

import { assert } from "../../lib/assert.ts";
import type { ChangeDirectory } from "./directory.ts";
import { type BlockEntry, type ChangeFile, FILE_FORMAT } from "./file-format.ts";
import type { ChangeFileReader } from "./file-reader.ts";
import { ChangeFileWriter } from "./file-writer.ts";
import type { Loss, StoredChange, TimeRow } from "./types.ts";

/** Limits on a merged file. A page of a query without a prefix has to decode a whole file. */
const MERGED_CHANGES_MAX = 48_000;
const MERGED_RAW_BYTES_MAX = 32 * 1024 * 1024;
/** Number of files that a merge waits for, unless the result could not take another one. */
const INPUTS = 8;
const INPUTS_MIN = 4;
/** The share of the retention by which a merge may delay the expiry of a change. */
export const MERGED_PERIOD_SHARE = 1 / 30;

const everything = { hasKey: () => true, keysOnly: false };

type Batches = AsyncIterable<readonly StoredChange[]>;

/** A merge was abandoned, because one of its inputs has been thinned, merged, deleted or forgotten meanwhile. */
export class ReplacedInputError extends Error {}

/**
 * Returns the next files to rewrite as one: a single file of an earlier format, or else consecutive files that are worth merging.
 * Returns undefined if there are none.
 *
 * @param periodMsMax - The longest period that the result may cover. A file expires as a whole.
 * @param sizeBytesMax - The largest size of the inputs on disk. They are deleted only after the result has been added.
 */
export function chooseMerge(
  files: readonly ChangeFile[],
  periodMsMax: number,
  sizeBytesMax = Number.POSITIVE_INFINITY,
): ChangeFile[] | undefined {
  const earlier = files.findLast(({ format }) => format < FILE_FORMAT);
  if (earlier !== undefined) return [earlier];
  for (let start = 0; start < files.length; start++) {
    const inputs: ChangeFile[] = [];
    for (const file of files.slice(start, start + INPUTS)) {
      if (!fitsInOneFile([...inputs, file], periodMsMax, sizeBytesMax)) break;
      inputs.push(file);
    }
    const canGrow = inputs.length < INPUTS && start + inputs.length === files.length;
    if (inputs.length < INPUTS_MIN || canGrow) continue;
    // Every merge at least doubles the file that a change is in, so a change is copied only a few times.
    const weights = inputs.map(({ changeCount, lossCount }) => changeCount + lossCount + 1);
    if (2 * Math.max(...weights) <= sumOf(weights)) return inputs;
  }
  return undefined;
}

function fitsInOneFile(files: readonly ChangeFile[], periodMsMax: number, sizeBytesMax: number): boolean {
  const continues = (file: ChangeFile, before: ChangeFile | undefined): boolean =>
    before === undefined ||
    (file.from > before.from && file.from <= before.to + 1 && file.timelineId === before.timelineId);
  const endsMs = files.map(endTimeMsOf);
  return (
    files.every((file, index) => continues(file, files[index - 1])) &&
    sumOf(files.map(({ changeCount, lossCount }) => changeCount + lossCount)) <= MERGED_CHANGES_MAX &&
    sumOf(files.map(({ rawBytes }) => rawBytes)) <= MERGED_RAW_BYTES_MAX &&
    sumOf(files.map(({ sizeBytes }) => sizeBytes)) <= sizeBytesMax &&
    Math.max(...endsMs) - Math.min(...endsMs) <= periodMsMax
  );
}

/** Returns the time from which the age of a file counts. */
export function endTimeMsOf({ timeMsMax, writtenAtMs }: ChangeFile): number {
  return timeMsMax || writtenAtMs;
}

/**
 * Replaces consecutive files by one that has their changes from revision `from` on. With one input, this cuts off its start.
 *
 * @param pause - Called after each block.
 * @param thin - Rewrites the changes, which it receives by key and then by revision.
 * @throws ReplacedInputError
 */
export async function mergeFiles(
  directory: ChangeDirectory,
  inputs: readonly ChangeFile[],
  from: number,
  pause: () => Promise<void>,
  thin?: (batches: Batches) => Batches,
): Promise<ChangeFile> {
  const last = inputs.at(-1);
  assert(last !== undefined, "a merge has no inputs");
  // A result with the span of its input needs another name, because a reader may still know the input's summary.
  const origin = { ...last, generation: from === last.from ? (last.generation ?? 0) + 1 : undefined };
  const merged = await withReaders(directory, inputs, [], (readers) =>
    directory.add(async (target) => {
      const writer = new ChangeFileWriter(target);
      const cursors: Cursor[] = [];
      const losses: Loss[] = [];
      let times: TimeRow[] = [];
      for (const [index, reader] of readers.entries()) {
        // Where two inputs overlap, the changes come from the older one.
        const firstRevision = Math.max(from, (inputs[index - 1]?.to ?? 0) + 1);
        cursors.push(...(await cursorsOf(reader, firstRevision)));
        for (const loss of await reader.losses())
          if (loss.to >= firstRevision) losses.push({ ...loss, from: Math.max(loss.from, firstRevision) });
        const rows = await reader.times();
        const earlier = index === 0 ? rows.findLast(([revision]) => revision < from) : undefined;
        times = times.concat(
          earlier ? [earlier] : [],
          rows.filter(([revision]) => revision >= firstRevision),
        );
      }
      const batches = inKeyOrder(cursors, directory);
      await writeBatches(writer, thin?.(batches) ?? batches, async () => {
        await pause();
        if (!inputs.every((file) => directory.files.includes(file))) throw new ReplacedInputError();
      });
      await writer.finish({ from, to: last.to }, origin, times, losses);
    }),
  );
  await directory.remove(inputs);
  return merged;
}

/** Opens the rest of `files`, and calls `use` with the readers of all of them. */
function withReaders<T>(
  directory: ChangeDirectory,
  files: readonly ChangeFile[],
  readers: readonly ChangeFileReader[],
  use: (readers: readonly ChangeFileReader[]) => Promise<T>,
): Promise<T> {
  const file = files[readers.length];
  if (file === undefined) return use(readers);
  return directory.read(file, (reader) => withReaders(directory, files, [...readers, reader], use));
}

async function writeBatches(
  writer: ChangeFileWriter,
  batches: Batches,
  pause: () => Promise<void>,
): Promise<void> {
  for await (const changes of batches) {
    for (const change of changes) if (writer.add(change)) await writer.endBlock();
    await pause();
  }
}

/** A batch ends with a block of an input. */
async function* inKeyOrder(cursors: readonly Cursor[], { mask }: ChangeDirectory): Batches {
  let batch: StoredChange[] = [];
  for (const cursor of cursors) await cursor.refill();
  for (;;) {
    let lowest: { cursor: Cursor; change: StoredChange } | undefined;
    for (const cursor of cursors) {
      const change = cursor.current;
      if (change !== undefined && (lowest === undefined || precedes(change, lowest.change)))
        lowest = { cursor, change };
    }
    if (lowest === undefined) return;
    batch.push(lowest.change);
    if (lowest.cursor.advance()) continue;
    yield await mask(batch);
    batch = [];
    await lowest.cursor.refill();
  }
}

function precedes({ record }: StoredChange, { record: other }: StoredChange): boolean {
  return record.key === other.key ? record.modRevision < other.modRevision : record.key < other.key;
}

/** Returns cursors for the changes from revision `from` on. Each kind of block is sorted separately. */
async function cursorsOf(reader: ChangeFileReader, from: number): Promise<Cursor[]> {
  const entries = (await reader.index()).filter(({ revisionMax }) => revisionMax >= from);
  const kinds = Map.groupBy(entries, ({ isInterior, isUnchanged }) => `${isInterior} ${isUnchanged}`);
  return [...kinds.values()].map((blocks) => new Cursor(changesOf(reader, blocks, from)));
}

async function* changesOf(
  reader: ChangeFileReader,
  entries: readonly BlockEntry[],
  from: number,
): AsyncGenerator<readonly StoredChange[], void> {
  for (const entry of entries) {
    yield (await reader.block(entry, everything)).filter(({ record }) => record.modRevision >= from);
  }
}

/** A position in a file. It needs an `await` only at the end of a block. */
class Cursor {
  readonly #blocks: AsyncGenerator<readonly StoredChange[], void>;
  #block: readonly StoredChange[] = [];
  #index = 0;

  constructor(blocks: AsyncGenerator<readonly StoredChange[], void>) {
    this.#blocks = blocks;
  }

  get current(): StoredChange | undefined {
    return this.#block[this.#index];
  }

  /** Returns false if the caller must await `refill` before it reads `current`. */
  advance(): boolean {
    return ++this.#index < this.#block.length;
  }

  async refill(): Promise<void> {
    this.#block = (await this.#blocks.next()).value ?? [];
    this.#index = 0;
  }
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number, 0);
}
