/** Groups the selected changes into the revisions that `log` lists. What does not fit in memory waits in an encrypted temporary file. */

import type { MetaStoreError } from "../../client/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { type Extent, SpillFile } from "../plan/index.ts";
import type { Change, ChangeList, Gap } from "./change-source.ts";
import type { PastReader } from "./past-reader.ts";
import type { Period, Selection } from "./selection.ts";

export const changeTypes = ["created", "changed", "deleted"] as const;
export type ChangeType = (typeof changeTypes)[number];

/** How much of each revision `log` prints: a summary, every key, or every key with its values. */
export type Detail = "summary" | "keys" | "patch";

/** A change as `log` prints it. The two states are kept only for a patch. */
export type ListedChange = Pick<Change, "key"> &
  Partial<Pick<Change, "before" | "after">> & { readonly type: ChangeType };

export interface LogEntry {
  readonly revision: number;
  readonly stamp: JsonStamp;
  readonly counts: Record<ChangeType, number>;
  /** The longest prefix of all changed keys. */
  shared: ByteString;
  /** The first changes for a summary. Otherwise the last ones, which follow those in `spilled`. */
  changes: ListedChange[];
  readonly spilled: Extent[];
}

/** Maximum number of keys that the summary of a revision names. */
export const SUMMARY_KEYS_MAX = 5;
/** Approximate memory that a change uses besides its key and values, in bytes. */
const CHANGE_BYTES = 500;

export const logLimits = {
  /** Size of the changes of one revision that are printed together. */
  groupBytes: 1024 * 1024,
  /** Size of the revisions that a list holds in memory. */
  listBytes: 8 * 1024 * 1024,
};

export interface LogQuery {
  readonly selection: Selection;
  readonly period: Period;
  readonly detail: Detail;
}

export class LogReader {
  /** The gaps that the reader has passed, newest first. */
  readonly gaps: Gap[] = [];
  readonly #pastReader: PastReader;
  readonly #query: LogQuery;
  readonly #limits: typeof logLimits;
  /** Created on demand, so that a short log needs no writable directory. */
  #spillFile: SpillFile | undefined;

  constructor(pastReader: PastReader, query: LogQuery, limits = logLimits) {
    this.#pastReader = pastReader;
    this.#query = query;
    this.#limits = limits;
  }

  async *newestFirst(): AsyncGenerator<LogEntry, void> {
    const { keys, isDeletionRequired } = this.#query.selection;
    const onGap = (gap: Gap): void => void this.gaps.push(gap);
    const query = { ...this.#query.period, keys, isDeletionRequired, isPreviousOptional: true, onGap };
    for await (const list of this.#pastReader.readChanges(query, () => this.#newList()))
      yield* list.reversed();
  }

  /** Yields the last `limit` revisions, or all if it is 0, oldest first. Then it calls `onLive`, and yields each new revision. */
  async *follow(
    limit: number,
    listener: { onLive(): void; onInterrupted(error: MetaStoreError): void },
  ): AsyncGenerator<LogEntry, void> {
    const { selection, period } = this.#query;
    const past = this.#newList();
    let count = 0;
    for await (const entry of this.newestFirst()) {
      past.push(
        entry,
        entry.changes.reduce((sum, change) => sum + bytesOf(change), 0),
      );
      if (++count === limit) break;
    }
    yield* past.reversed();
    listener.onLive();
    const from = Math.max(period.from, period.to + 1);
    const lists = this.#pastReader.cluster.follow(
      selection.keys,
      from,
      () => this.#newList(),
      listener.onInterrupted,
    );
    for await (const list of lists) yield* [...list.reversed()].reverse();
  }

  /** Yields the changes of a revision that are printed, in groups of bounded size. */
  *groupsOf({ spilled, changes }: LogEntry): Generator<readonly ListedChange[]> {
    for (const extent of spilled) yield this.#load(extent);
    yield changes;
  }

  close(): void {
    this.#spillFile?.close();
  }

  #newList(): EntryList {
    const { selection, period, detail } = this.#query;
    return new EntryList({
      ...this.#limits,
      detail,
      includes: (change) => selection.includes(change, period),
      save: (items) => {
        this.#spillFile ??= new SpillFile({ isEncrypted: true });
        return this.#spillFile.append(Buffer.from(JSON.stringify(items)));
      },
      load: (extent) => this.#load(extent),
    });
  }

  #load<T>(extent: Extent): T[] {
    return JSON.parse(this.#spillFile!.read(extent).toString());
  }
}

interface ListOptions extends Readonly<typeof logLimits> {
  readonly detail: Detail;
  includes(change: Change): boolean;
  save(items: readonly unknown[]): Extent;
  load(extent: Extent): LogEntry[];
}

/** A list of revisions that is read from its end. */
class EntryList implements ChangeList {
  readonly #options: ListOptions;
  readonly #blocks: Extent[] = [];
  #entries: LogEntry[] = [];
  #bytes = 0;
  /** The size of the last entry's `changes`. */
  #groupBytes = 0;

  constructor(options: ListOptions) {
    this.#options = options;
  }

  add(changes: readonly Change[]): void {
    for (const change of changes) if (this.#options.includes(change)) this.#add(change);
  }

  push(entry: LogEntry, bytes: number): void {
    if (this.#bytes >= this.#options.listBytes) {
      this.#blocks.push(this.#options.save(this.#entries));
      [this.#entries, this.#bytes] = [[], 0];
    }
    this.#entries.push(entry);
    this.#bytes += bytes;
  }

  *reversed(): Generator<LogEntry> {
    yield* this.#entries.toReversed();
    for (const block of this.#blocks.toReversed()) yield* this.#options.load(block).reverse();
  }

  #add({ key, revision, before, after, stamp }: Change): void {
    const { detail, groupBytes, save } = this.#options;
    if (this.#entries.at(-1)?.revision !== revision) {
      const counts = { created: 0, changed: 0, deleted: 0 };
      this.push({ revision, stamp, counts, shared: key, changes: [], spilled: [] }, 0);
      this.#groupBytes = 0;
    }
    const entry = this.#entries.at(-1)!;
    const type = after === undefined ? "deleted" : after.version === 1 ? "created" : "changed";
    entry.counts[type]++;
    if (!key.startsWith(entry.shared)) {
      let length = 0;
      while (key[length] === entry.shared[length]) length++;
      entry.shared = entry.shared.slice(0, length) as ByteString;
    }
    if (detail === "summary" && entry.changes.length === SUMMARY_KEYS_MAX) return;
    if (detail !== "summary" && this.#groupBytes >= groupBytes) {
      entry.spilled.push(save(entry.changes));
      this.#bytes -= this.#groupBytes;
      [entry.changes, this.#groupBytes] = [[], 0];
    }
    const listed: ListedChange = detail === "patch" ? { type, key, before, after } : { type, key };
    entry.changes.push(listed);
    this.#groupBytes += bytesOf(listed);
    this.#bytes += bytesOf(listed);
  }
}

function bytesOf({ key, before, after }: ListedChange): number {
  return CHANGE_BYTES + key.length + (before?.value.length ?? 0) + (after?.value.length ?? 0);
}
