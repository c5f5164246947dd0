/** A store in memory whose history a test writes as text, and the calls that an adapter makes to the engine. */

import {
  type Change,
  type ConditionalWrite,
  isUnchanged,
  type KeyCondition,
  keySetOf,
  keysIn,
  lastChangeOf,
  NO_LEASE,
  newOperationId,
  type StreakSource,
  streakAfter,
  type UndoStore,
  type WriteLabel,
} from "../../../src/history/index.ts";
import { type ChangeQuery, originTestOf } from "../../../src/lib/api/change-query.ts";
import { type JsonStamp, splitOperation } from "../../../src/lib/api/stamp.ts";
import type { ByteString } from "../../../src/lib/bytes.ts";
import { Journal, listsInMemory, undoIdOf, writesOf } from "../../../src/plan/index.ts";
import {
  apply,
  type ChangeSet,
  ChangeSetReader,
  type Choice,
  type Filter,
  isComplete,
  ofKind,
  type PlanOptions,
  parseIds,
  planUndo,
  selectAll,
} from "../../../src/undo/index.ts";

export const bytes = (...texts: string[]) => texts as ByteString[];

export class MemoryStore implements UndoStore {
  readonly time = { sleep: async (): Promise<void> => undefined };
  readonly changes: Change[] = [];
  revision = 0;
  second = 0;
  /** False for etcd with a recorder. */
  hasAuthors = true;
  timelineId = "t1";
  /** Revisions that cannot be read. */
  gap = { from: 0, to: 0 };
  readCount = 0;
  readonly #sources = new Map<string, StreakSource>();
  readonly failureOf = () => ({ kind: "other", isUnknown: false }) as const;

  /**
   * Adds revisions of the form `SECOND AUTHOR[:NOTE][#OPERATION] WRITE...`. A write is `-KEY` or `KEY[=VALUE][@LEASE]`. The lease
   * `dead` has ended. The author `server` is the cluster, and one that starts with a digit is an address.
   */
  write(...revisions: string[]): this {
    for (const text of revisions) {
      const [second, origin = "", ...words] = text.split(" ");
      const [, author = "", note = "", operation] = /^([^:#]+)(?::([^#]+))?(?:#(.+))?$/.exec(origin) ?? [];
      this.second = Number(second);
      const writes = words.map((word) => {
        const [, minus, key, value = `v${this.revision + 1}`, lease] =
          /^(-)?([^=@]+)(?:=([^@]+))?(?:@(\w+))?$/.exec(word) ?? [];
        return { key, after: minus ? undefined : value, lease } as ConditionalWrite;
      });
      this.#apply(writes, author, { note: note.replaceAll("_", " "), operation });
    }
    return this;
  }

  /** Adds a revision with a value that {@link write} cannot express. A string is stored as UTF-8. */
  put(author: string, key: string, value: string | Buffer, lease?: string): this {
    this.#apply(
      [{ key, after: Buffer.from(value).toString("latin1"), lease } as ConditionalWrite],
      author,
      {},
    );
    return this;
  }

  newOperation(): string {
    return newOperationId(this)!;
  }

  state(): Record<string, string> {
    const last = new Map(this.changes.map(({ key, after }) => [key, after]));
    return Object.fromEntries([...last].flatMap(([key, after]) => (after ? [[key, after.value]] : [])));
  }

  async list(filter: Filter = {}) {
    const reader = new ChangeSetReader(this, await selectAll(this, filter));
    const sets: ChangeSet[] = [];
    while (!reader.isDone) sets.push(...(await reader.readPage()));
    return {
      sets,
      ids: sets.map(({ id }) => id),
      runs: reader.grouper.busy.runs,
      leasedCount: reader.grouper.leasedCount,
    };
  }

  async undo(
    chosen: string | undefined | Choice,
    options: Partial<PlanOptions> & { acceptsGaps?: boolean } = {},
  ) {
    const choice = typeof chosen === "object" ? chosen : { filter: {}, ids: [...parseIds(chosen!)!] };
    const planned = await planUndo(this, choice, { lists: listsInMemory(2 ** 24), ...options });
    const journal = new Journal(planned.plan);
    const { caveats } = planned;
    await apply(this, journal, {
      ...planned,
      accepted: options.acceptsGaps ? caveats : [],
      controllerManager: "confirmed",
      retryMs: 0,
      time: this.time,
      stop: new AbortController().signal,
    });
    const steps = [...planned.plan];
    const undoId = undoIdOf(writesOf(journal, planned.operation));
    return {
      ...planned,
      steps,
      keys: steps.map(({ key }) => key).sort(),
      isComplete: isComplete(journal.results(), caveats),
      neighbours: ofKind(caveats, "neighbours").flatMap(({ sets }) => sets),
      laterGaps: ofKind(caveats, "laterGap"),
      busyKeys: ofKind(caveats, "busyKeys").flatMap(({ writes }) => writes),
      nearbyBusyKeys: ofKind(caveats, "nearbyBusyKeys").flatMap(({ keys }) => keys),
      redoneSpan: ofKind(caveats, "redone")[0]?.span,
      earlierDeletions: ofKind(caveats, "earlierDeletions"),
      undoId,
      outcomes: Array.from(journal.results(), ([, outcome]) => outcome),
    };
  }

  async now() {
    return {
      clusterId: "1",
      timelineId: this.hasAuthors ? this.timelineId : undefined,
      revision: this.revision,
    };
  }

  async readableRanges() {
    return keySetOf({}).ranges;
  }

  async revisionAt(timeMs: number) {
    return this.changes.findLast(({ stamp }) => Date.parse(stamp.time!) <= timeMs)?.revision;
  }

  /** Yields one page for each revision. */
  async *changePages(query: ChangeQuery) {
    const revisions = Array.from({ length: query.to - query.from + 1 }, (_, index) => query.from + index);
    const passes = ({ key, stamp, after }: Change) =>
      query.ranges.some((range) => keysIn(range).has(key)) &&
      originTestOf(query)(stamp) &&
      query.only !== (after ? "delete" : "put");
    for (const revision of query.isOldestFirst ? revisions : revisions.reverse()) {
      const isMissing = revision >= this.gap.from && revision <= this.gap.to;
      const gap = isMissing
        ? { ...this.gap, fromTimeMs: 0, toTimeMs: 0, isStart: this.gap.from === 1 }
        : undefined;
      const changes = this.changes.filter(
        (change) => !isMissing && change.revision === revision && passes(change),
      );
      this.readCount += changes.length;
      const stripped = (version: Change["after"]) => version && { ...version, value: "" as ByteString };
      const withoutValues = (change: Change) => ({
        ...change,
        before: stripped(change.before),
        after: stripped(change.after),
      });
      yield {
        changes: query.keysOnly ? changes.map(withoutValues) : changes,
        gap,
        endsWithinRevision: false,
        excluded: [],
      };
    }
  }

  async get(keys: readonly ByteString[], revision?: number) {
    return keys.map((key) => this.#lastOf(key, revision)?.after);
  }

  async listKeys(prefix: ByteString) {
    return bytes(...Object.keys(this.state()).filter((key) => key.startsWith(prefix)));
  }

  async isAlive(lease: string) {
    return lease !== "dead";
  }

  async stampOf(key: ByteString) {
    return this.#lastOf(key)?.stamp;
  }

  async commit(writes: readonly ConditionalWrite[], label: WriteLabel, guard?: KeyCondition) {
    const conditions = guard ? [...writes, guard] : writes;
    const found = conditions.map(({ key }) => this.#lastOf(key)?.after?.modRevision ?? 0);
    const isMet = conditions.every(({ modRevision }, index) => modRevision === found[index]);
    if (isMet) this.#apply(writes, "operator", label);
    return { point: await this.now(), foundRevisions: isMet ? undefined : found };
  }

  #lastOf(key: string, revision = this.revision): Change | undefined {
    return this.changes.findLast((change) => change.key === key && change.revision <= revision);
  }

  #apply(writes: readonly ConditionalWrite[], author: string, { note, operation }: WriteLabel): void {
    const revision = ++this.revision;
    const timeMs = timeAt(this.second).getTime();
    const origin: JsonStamp =
      author === "server"
        ? { authorKind: "server" }
        : { authorKind: "user", author, ...(note && { note }), ...splitOperation(operation) };
    const stamp = { time: new Date(timeMs).toISOString(), ...(this.hasAuthors && origin) };
    for (const { key, after: value, lease = NO_LEASE } of writes) {
      const { after: before, stamp: beforeStamp, streak: beforeStreak } = this.#lastOf(key) ?? {};
      const { createRevision = revision, version = 0 } = before ?? {};
      const after =
        value === undefined
          ? undefined
          : { value, lease, createRevision, modRevision: revision, version: version + 1 };
      const put = {
        key,
        value: value ?? "",
        lease: BigInt(`0x${lease}`),
        stamp: { author: "", note: "", ...stamp, timeMs, authorKind: /^\d/.test(author) ? 3 : 1 },
      };
      const source = before && after && this.#sources.get(key);
      const streak = streakAfter(source, put, put.stamp);
      const lastChange = isUnchanged({ streak }) ? lastChangeOf(source!, put.stamp) : undefined;
      this.#sources.set(key, { ...put, streak, lastChange });
      const previous = before && { beforeStamp, beforeStreak };
      this.changes.push({ key, revision, before, after, stamp, streak, ...previous });
    }
  }
}

export function timeAt(second: number): Date {
  return new Date(Date.UTC(2026, 0, 1) + 1_000 * second);
}

/** Returns the same revision `count` times, `step` seconds apart. */
export function repeated(count: number, start: number, step: number, text: string): string[] {
  return Array.from({ length: count }, (_, index) => `${start + index * step} ${text}`);
}
