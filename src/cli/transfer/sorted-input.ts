/** Collects the input of an import on disk and returns it in key order. */

import { type KeySet, keySetOf } from "../../history/index.ts";
import { type ByteString, fromBytes, toBytes } from "../../lib/bytes.ts";
import { quotedKey } from "../framework/output/escape.ts";
import {
  type Extent,
  inputError,
  type Origin,
  originText,
  SortedList,
  type SpillFile,
} from "../plans/index.ts";
import type { Entry, EntrySink } from "./formats/entry.ts";
import { exportTestOf, omissionTestOf, type PlacedFilter } from "./formats/placed-filter.ts";
import { isBackup, type Source } from "./formats/source.ts";

/**
 * A key that `import` has read. Its value is kept in a temporary file, and `value` is the position in that
 * file.
 */
export interface InputKey extends Source {
  readonly key: ByteString;
  readonly value: Extent;
  readonly lease?: string | undefined;
  readonly origin: Origin;
}

export class SortedInput implements EntrySink, Iterable<InputKey> {
  readonly prefix: Buffer;
  readonly spillFile: SpillFile;
  isPartial = false;
  hasContainer: boolean | undefined;
  source: Source | undefined;
  readonly warnings: string[] = [];
  /** Number of keys that `import` has read from its input, including duplicates. */
  count = 0;
  /** Number of those that `--match` and `--exclude` select. Only they are kept. */
  selectedCount = 0;
  /**
   * The oldest export in the input, for each cluster and timeline. A key that is missing from the input may have been
   * created after that export.
   */
  readonly #exports = new Map<string, Source>();
  /** The filters of the exports in the input, by their JSON. */
  readonly #filters = new Map<string, PlacedFilter>();
  readonly #selection: KeySet;
  readonly #onEntry: () => void;
  readonly #keys: SortedList<InputKey>;

  constructor(
    spillFile: SpillFile,
    prefix: Buffer,
    onEntry: () => void = () => undefined,
    selection = keySetOf({}),
  ) {
    this.#selection = selection;
    this.spillFile = spillFile;
    this.prefix = prefix;
    this.#keys = new SortedList(spillFile);
    this.#onEntry = onEntry;
  }

  /**
   * Stores a key and value that `import` has read.
   * @throws UsageError if the key is empty or does not start with `--prefix`.
   */
  add({ filter, ...entry }: Entry): void {
    const { key, origin, clusterId, timelineId, exportRevision } = entry;
    if (key.length === 0) throw inputError(origin, "the key is empty");
    if (!key.subarray(0, this.prefix.length).equals(this.prefix)) {
      throw inputError(
        origin,
        `key ${quotedKey(key)} does not start with --prefix ${quotedKey(this.prefix)}`,
        "to put the prefix in front of every key, add --replace-prefix ''",
      );
    }
    if (filter !== undefined) this.addFilter(filter);
    if (this.isSelected(key)) {
      this.#keys.push({ ...entry, key: fromBytes(key), value: this.spillFile.append(entry.value) });
      this.selectedCount++;
    }
    if (clusterId !== undefined && exportRevision !== undefined) {
      const name = `${clusterId} ${timelineId}`;
      const oldest = Math.min(this.#exports.get(name)?.exportRevision ?? exportRevision, exportRevision);
      this.#exports.set(name, { clusterId, timelineId, exportRevision: oldest });
    }
    this.count++;
    this.#onEntry();
  }

  isSelected(key: Buffer): boolean {
    return this.#selection.has(fromBytes(key));
  }

  addFilter(filter: PlacedFilter): void {
    this.#filters.set(JSON.stringify(filter), filter);
  }

  /** Returns a test for whether the input speaks for a key that it lacks. It does not if any patterns leave that key out. */
  coverageTest(): (key: ByteString) => boolean {
    const filters = [...this.#filters.values(), ...(this.source?.filter ? [this.source.filter] : [])];
    const omissionTests = filters.map(omissionTestOf);
    return (key) => this.#selection.has(key) && !omissionTests.some((isOmitted) => isOmitted(key));
  }

  /** Returns a test for whether the revision of a directory's export applies to a key. */
  exportTest(): (key: ByteString) => boolean {
    return exportTestOf([...this.#filters.values()]);
  }

  /** The oldest export of each cluster and timeline in the input. */
  get exports(): Source[] {
    return [...this.#exports.values(), ...(this.source ? [this.source] : [])];
  }

  /** True if a part of the input was exported from a backup. */
  get isFromBackup(): boolean {
    return this.exports.some(({ clusterId }) => isBackup(clusterId));
  }

  /**
   * Yields each key once, in ascending order.
   * @throws UsageError if the input has a key twice, with different values or leases.
   */
  *[Symbol.iterator](): Generator<InputKey> {
    let previous: InputKey | undefined;
    for (const each of this.#keys) {
      if (each.key !== previous?.key)
        yield this.source && !each.clusterId ? { ...each, ...this.source } : each;
      else if (
        each.lease !== previous.lease ||
        !this.spillFile.read(each.value).equals(this.spillFile.read(previous.value))
      ) {
        const other = originText(previous.origin);
        throw inputError(
          each.origin,
          `key ${quotedKey(toBytes(each.key))} appears twice in the input with different values or leases; the other occurrence is in ${other}`,
          "remove one of them",
        );
      }
      previous = each;
    }
  }
}
