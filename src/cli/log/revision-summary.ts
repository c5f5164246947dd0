/** Condenses the events of one revision into counts and its first changes, so that its size does not matter. */

import type { KeyValue, WatchEvent } from "../../client/index.ts";

export const changeTypes = ["created", "changed", "deleted"] as const;
export type ChangeType = (typeof changeTypes)[number];

/** How much of each revision `log` prints: a summary, every key, or every key with its values. */
export type Detail = "summary" | "keys" | "patch";

export interface Change {
  readonly type: ChangeType;
  readonly key: Buffer;
  /** The two states of the key. They are kept only for a patch, and `before` may have been compacted. */
  readonly before?: KeyValue | undefined;
  readonly after?: KeyValue | undefined;
}

/** Maximum number of keys that the summary of a revision names. */
export const summaryKeysMax = 5;
/** Size of the changes of one revision that are held for printing every key, in bytes. */
export const changesBytesMax = 1024 * 1024;
/** Approximate memory that a change uses besides its key and values, in bytes. */
const changeBytes = 500;

export function toChange({ type, kv, previous }: WatchEvent, detail: Detail): Change {
  const change = {
    type: type === "delete" ? "deleted" : kv.version === 1 ? "created" : "changed",
    key: kv.key,
  } as const;
  return detail === "patch"
    ? { ...change, before: previous, after: type === "put" ? kv : undefined }
    : change;
}

/** Returns the approximate memory that a change uses, in bytes. */
export function bytesOf({ key, before, after }: Omit<Change, "type">): number {
  return changeBytes + key.length + (before?.message.value.length ?? 0) + (after?.message.value.length ?? 0);
}

export class RevisionSummary {
  readonly revision: number;
  readonly counts: Record<ChangeType, number> = { created: 0, changed: 0, deleted: 0 };
  /** The first changes of the revision, in the order in which they were applied. */
  readonly changes: Change[] = [];
  /** The number of changes that are not in `changes`. */
  omitted = 0;
  /** Approximate memory that `changes` uses, in bytes. */
  bytes = 0;
  /** True if every changed key had a lease both before and after the change, as far as it existed. */
  isLeased = true;
  readonly #detail: Detail;
  #sharedLength = Number.POSITIVE_INFINITY;

  constructor(revision: number, detail: Detail) {
    this.revision = revision;
    this.#detail = detail;
  }

  /** The longest prefix of all changed keys that ends with a slash. */
  get commonPrefix(): Buffer {
    const shared = this.changes[0]!.key.subarray(0, this.#sharedLength);
    return shared.subarray(0, shared.lastIndexOf("/") + 1);
  }

  add(event: WatchEvent): void {
    const change = toChange(event, this.#detail);
    const { type, key } = change;
    this.counts[type] += 1;
    // If the previous state is compacted, the key may have had no lease.
    if (type !== "created" && !event.previous?.lease) this.isLeased = false;
    if (type !== "deleted" && !event.kv.lease) this.isLeased = false;
    const first = this.changes[0]?.key ?? key;
    const lengthMax = Math.min(this.#sharedLength, key.length);
    let length = 0;
    while (length < lengthMax && first[length] === key[length]) length += 1;
    this.#sharedLength = length;
    const isFull =
      this.#detail === "summary" ? this.changes.length === summaryKeysMax : this.bytes >= changesBytesMax;
    if (isFull) this.omitted += 1;
    else {
      this.changes.push(change);
      this.bytes += bytesOf(change);
    }
  }
}

/** Groups events, which must be in revision order and end with a whole revision, into summaries. */
export async function* summarize(
  events: AsyncIterable<WatchEvent> | Iterable<WatchEvent>,
  detail: Detail,
): AsyncGenerator<RevisionSummary, void, undefined> {
  let summary: RevisionSummary | undefined;
  for await (const event of events) {
    if (summary?.revision !== event.revision) {
      if (summary) yield summary;
      summary = new RevisionSummary(event.revision, detail);
    }
    summary.add(event);
  }
  if (summary) yield summary;
}
