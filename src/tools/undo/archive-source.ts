/**
 * Reads the past from an archive. The log has commands instead of their effects, so each chain is replayed with the members' own state
 * machine. That happens in memory only, because the data is decrypted.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { type KeyRange, KeyValue } from "../../client/index.ts";
import { authorKinds, type JsonStamp, toJsonStamp } from "../../lib/api/stamp.ts";
import { type ByteString, EMPTY, fromUtf8, OPEN_END, prefixEnd, toUtf8 } from "../../lib/bytes.ts";
import { SystemClock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import { describeTimeline, type TimelineRecord, timelineReason } from "../../lib/timeline.ts";
import {
  type RecordStamp,
  type ReplayedState,
  type ReplayTarget,
  replayArchive,
  type VersionedRecord,
} from "../../server/index.ts";
import {
  ancestryOf,
  type Catalog,
  type Point as CatalogPoint,
  chainSource,
  chooseChain,
  chooseNewest,
  isRestorable,
  periodsOf,
  pointText,
  type RestorableChain,
  readCatalog,
} from "../archive/index.ts";
import { identitiesOf, type ObjectStore, openStore } from "../archive/store/index.ts";
import type { ArchiveLocation } from "../cli/contexts/selection.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { shellWord } from "../cli/output/escape.ts";
import type { Output } from "../cli/output/output.ts";
import { byteProgress } from "../cli/terminal/progress.ts";
import {
  type Change,
  type ChangeList,
  type ChangeQuery,
  type ChangeSource,
  type PastKeys,
  type Point,
  type Span,
  toVersion,
} from "./change-source.ts";
import { type Ancestor, lineageOf, newestChainFor, spanAround } from "./lineage.ts";

/** The age up to which the end of an archive may be that of a running archiver, whose default interval is 5 s. */
const LAG_MS_MAX = 15_000;
const POLL_INTERVAL_MS = 1_000;
const PAGE_KEYS = 1_000;

type State = ReplayedState["state"];

export interface ArchiveSourceOptions {
  readonly location: ArchiveLocation;
  /** The prefix that the keys have in the archive and lack in the results. */
  readonly namespace: string;
  /** The cluster's timelines, newest first, or undefined without a cluster. */
  readonly timelines: readonly TimelineRecord[] | undefined;
  readonly out: Output;
}

export class ArchiveSource implements ChangeSource {
  readonly identities: readonly string[];
  readonly #options: ArchiveSourceOptions;
  readonly #store: ObjectStore;
  readonly #namespace: ByteString;
  /** The timelines whose discarded revisions have been reported. */
  readonly #reportedIds = new Set<string>();
  #catalog: Catalog;

  private constructor(
    options: ArchiveSourceOptions,
    store: ObjectStore,
    identities: string[],
    catalog: Catalog,
  ) {
    this.identities = identities;
    this.#options = options;
    this.#store = store;
    this.#namespace = fromUtf8(options.namespace);
    this.#catalog = catalog;
  }

  /** Lists the archive. @throws UsageError if it has neither the cluster's timeline nor one of its ancestors. */
  static async open(options: ArchiveSourceOptions): Promise<ArchiveSource> {
    const identities = await identitiesOf(options.location);
    const store = await openStore(options.location.url, { access: "read" });
    const source = new ArchiveSource(options, store, identities, await readCatalog(store));
    await source.awaitArchiver(() => false);
    if (source.lineage.some(({ chains }) => chains.length > 0)) return source;
    const [own] = options.timelines ?? [];
    throw new UsageError(
      source.#catalog.timelines.length === 0
        ? `${store.url} contains no archive`
        : `${store.url} is the archive of another cluster: it lacks the timeline ${own ? describeTimeline(own) : "of this etcd cluster"} and its ancestors`,
      `check --archive and the context; ${source.#statusHint}`,
    );
  }

  get lineage(): Ancestor[] {
    return lineageOf(this.#catalog, this.#options.timelines);
  }

  /** The last point of the current timeline, if that has been archived. */
  get end(): CatalogPoint | undefined {
    const ends = this.lineage[0]?.chains.map(({ points }) => points.at(-1)!);
    return ends?.sort((left, right) => left.index - right.index || left.timeMs - right.timeMs).at(-1);
  }

  /** Waits while a running archiver has not stored a point yet. The cluster may have compacted that point a moment ago. */
  async awaitArchiver(isBehind: (end: CatalogPoint) => boolean): Promise<void> {
    const [own] = this.#options.timelines ?? [];
    for (let waitedMs = 0; own !== undefined && waitedMs < LAG_MS_MAX; waitedMs += POLL_INTERVAL_MS) {
      // A new base can be stored before the last segment of the previous chain, so every period can still grow.
      const ends = periodsOf(this.lineage[0]!.chains).map(({ end }) => end);
      const awaited = ends.length === 0 ? [own] : ends.filter(isBehind);
      if (awaited.every(({ timeMs }) => Date.now() - timeMs > LAG_MS_MAX)) break;
      this.#options.out.progress("waiting for the archiver");
      await sleep(POLL_INTERVAL_MS);
      this.#catalog = await readCatalog(this.#store);
    }
    this.#options.out.progress(undefined);
  }

  spanAround(timeMs: number): Span {
    return spanAround(this.lineage, timeMs);
  }

  async *readChanges<List extends ChangeList>(
    query: ChangeQuery,
    newList: () => List,
  ): AsyncGenerator<List, void> {
    await this.awaitArchiver(({ revision }) => revision < query.to);
    const { lineage } = this;
    const oldest = Math.min(
      ...lineage.flatMap(({ chains, to }) =>
        chains.map(({ points }) => points[0]!.revision).filter((first) => first <= to),
      ),
    );
    const reportGap = (from: number, to: number): boolean => {
      const isStart = to <= oldest;
      query.onGap({ from: isStart ? query.from : from, to, isStart });
      return isStart;
    };
    for (const ancestor of lineage) {
      if (ancestor.to < query.to) this.#reportDiscarded(ancestor, query.from);
      if (ancestor.to < query.from) return;
      const from = Math.max(query.from, ancestor.from);
      let to = Math.min(query.to, ancestor.to);
      for (let { chains } = ancestor; to >= from; ) {
        const next = newestChainFor(chains, { from, to });
        if (next === undefined) break;
        const list = newList();
        const read = await this.#readChain(next.chain, { ...query, from: next.from, to }, list);
        if (read.to < to) reportGap(Math.max(read.to + 1, from), to);
        yield list;
        if (read.isBeforeSince) return;
        to = Math.min(to, read.to, read.from - 1);
        chains = chains.slice(0, chains.indexOf(next.chain));
      }
      if (to >= from && reportGap(from, to)) return;
    }
    const { parentId, forkRevision } = lineage.at(-1)!.record;
    const to = Math.min(query.to, lineage.at(-1)!.to, forkRevision);
    if (parentId !== "" && to >= query.from) query.onGap({ from: query.from, to, isStart: true });
  }

  async readKeys(range: KeyRange, point: Point): Promise<PastKeys> {
    const { rev, at } = point;
    await this.awaitArchiver(({ revision, timeMs }) => (at ? timeMs < at.getTime() : revision < (rev ?? 0)));
    const { chain, target, missing } = this.#chooseFor(point);
    const { revision, records } = await this.replay(chain, target, async ({ state, point: reached }) => {
      const revision = missing === undefined ? reached.revision : revisionInBase(state, chain, point);
      if (revision === undefined) throw missing;
      const key = this.#namespace + (range.key === OPEN_END && this.#namespace !== EMPTY ? "" : range.key);
      const rangeEnd =
        range.rangeEnd === OPEN_END && this.#namespace !== EMPTY
          ? prefixEnd(this.#namespace)
          : this.#namespace + range.rangeEnd;
      const { kvs } = await state.store.range({
        ...wholeRange,
        key: key as ByteString,
        rangeEnd: rangeEnd as ByteString,
        revision,
      });
      return { revision, records: kvs };
    });
    const namespaceLength = this.#namespace.length;
    function* pages(): Generator<KeyValue[]> {
      for (let start = 0; start < records.length; start += PAGE_KEYS) {
        yield records
          .slice(start, start + PAGE_KEYS)
          .map((record) => new KeyValue({ ...record, key: record.key.slice(namespaceLength) as ByteString }));
      }
    }
    // The store returns its own records, which have the stamps.
    const stampsOf = async (kvs: readonly KeyValue[]) =>
      kvs.map(({ message }) => stampOf((message as VersionedRecord).stamp));
    return { revision, origin: undefined, count: records.length, pages: pages(), stampsOf };
  }

  /** Replays a chain in memory, and shows the progress. `onApplied` and `use` are those of `replayArchive`. */
  replay<Result>(
    chain: RestorableChain,
    target: ReplayTarget,
    use: (replayed: ReplayedState) => Promise<Result>,
    onApplied?: (state: State) => Promise<void>,
  ): Promise<Result> {
    const { out } = this.#options;
    const onProgress = byteProgress(out, `reading the archive from ${pointText(chain.restorable.start)}`);
    const source = chainSource({ store: this.#store, chain, identities: this.identities, onProgress });
    const options = { clock: new SystemClock(), scratchParent: undefined, source, target, onApplied };
    return replayArchive(options, use).finally(() => out.progress(undefined));
  }

  /** Adds the changes of the query that a chain has to `list`, and returns the revisions that it could read. */
  async #readChain(chain: RestorableChain, query: ChangeQuery, list: ChangeList) {
    let from: number | undefined;
    let isBeforeSince = false;
    let next = query.from;
    const onApplied = async (state: State): Promise<void> => {
      const { compactRevision, currentRevision, watchSource } = state.store;
      if (from === undefined) {
        from = next = Math.max(query.from, compactRevision + 1);
        const compactedMs = state.commitTimes.timeOf(compactRevision) ?? Number.POSITIVE_INFINITY;
        isBeforeSince = from > query.from && compactedMs < (query.sinceMs ?? 0);
      }
      const to = Math.min(query.to, currentRevision);
      if (to < next) return;
      const cursor = watchSource.records(next, to);
      for (let page = await cursor.next(PAGE_KEYS); page.length > 0; page = await cursor.next(PAGE_KEYS))
        list.add(this.#changesIn(page, query, watchSource));
      cursor.close();
      next = to + 1;
    };
    const target = { kind: "latest", revisionMax: query.to } as const;
    const reached = await this.replay(chain, target, async ({ point }) => point.revision, onApplied);
    return { from: from!, to: Math.min(query.to, reached), isBeforeSince };
  }

  #changesIn(
    records: readonly VersionedRecord[],
    { keys, isDeletionRequired }: ChangeQuery,
    store: State["store"]["watchSource"],
  ): Change[] {
    const changes: Change[] = [];
    for (const record of records) {
      if ((isDeletionRequired && !record.tombstone) || !record.key.startsWith(this.#namespace)) continue;
      const key = record.key.slice(this.#namespace.length) as ByteString;
      if (!keys.has(key)) continue;
      const revision = record.modRevision;
      const before = toVersion(store.at(record.key, revision - 1));
      const after = record.tombstone ? undefined : toVersion(record);
      changes.push({ key, revision, before, after, stamp: stampOf(record.stamp) });
    }
    return changes;
  }

  /**
   * Chooses the chain for a past state. The cluster's own lineage comes first, but a state that a restore has discarded can be read too.
   * If no chain contains the state, the next base may: the result then has the error for the case that it does not.
   */
  #chooseFor({ rev, at }: Point): { chain: RestorableChain; target: ReplayTarget; missing?: Error } {
    const catalog = this.#catalog;
    if (at === undefined && !rev) return chooseNewest(catalog);
    const target = at
      ? ({ kind: "time", timeMs: at.getTime() } as const)
      : ({ kind: "revision", revision: rev! } as const);
    const own = this.lineage.map(({ chains }) => chains).reverse();
    // A cluster that was created again repeats the revisions of the earlier one, but not its times.
    const ownIds = this.lineage.map(({ record }) => record.id);
    const others = catalog.timelines.filter(
      ([first]) =>
        at !== undefined || ancestryOf(catalog, first!.timeline).some(({ id }) => ownIds.includes(id)),
    );
    let message = "";
    for (const timelines of [own, others]) {
      try {
        return chooseChain({ ...catalog, timelines }, target);
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        message = error.message.replace(/^cannot restore/, "cannot read");
      }
    }
    const missing = new CommandError("OUT_OF_RANGE", exitCode.compacted, message, this.#statusHint);
    const chain = own
      .flat()
      .filter(isRestorable)
      .find(({ restorable: { start } }) => (at ? start.timeMs > at.getTime() : start.revision > rev!));
    if (chain === undefined) throw missing;
    return { chain, target: { kind: "latest", revisionMax: 0 }, missing };
  }

  #reportDiscarded({ record, chains, to }: Ancestor, from: number): void {
    const last = Math.max(0, ...chains.map(({ points }) => points.at(-1)!.revision));
    if (last <= to || last < from || this.#reportedIds.has(record.id)) return;
    this.#reportedIds.add(record.id);
    this.#options.out.notice(
      `A recovery has discarded the revisions ${to + 1} to ${last} of timeline ${record.id}, so they are left out. "diff --rev ${to}..${last}" shows what they changed.`,
    );
  }

  get #statusHint(): string {
    return `"metastore archive status ${shellWord(this.#store.url)}" shows what it contains`;
  }
}

const wholeRange = {
  limit: 0,
  sortOrder: 0,
  sortTarget: 0,
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
};

/** Returns the revision of a point before a base, or undefined if the cluster had compacted it by then. */
function revisionInBase(state: State, { timeline }: RestorableChain, { rev, at, mayPrecedeCluster }: Point) {
  const { compactRevision } = state.store;
  const isWhole = timeline.reason === timelineReason.bootstrap && compactRevision <= 1;
  const revision = at
    ? (state.commitTimes.revisionAt(at.getTime()) ?? (isWhole && mayPrecedeCluster ? 1 : 0))
    : rev!;
  return revision >= Math.max(compactRevision, 1) ? revision : undefined;
}

/** Records share their stamps, so each is converted once. */
const converted = new WeakMap<RecordStamp, JsonStamp>();

export function stampOf(stamp: RecordStamp | undefined): JsonStamp {
  if (stamp === undefined) return {};
  if (!converted.has(stamp)) {
    const { author, authorKind, timeMs, note } = stamp;
    const fields = { author: toUtf8(author), authorKind: authorKinds[authorKind - 1]!, note: toUtf8(note) };
    converted.set(stamp, toJsonStamp({ ...fields, time: timeMs === 0 ? undefined : new Date(timeMs) }));
  }
  return converted.get(stamp)!;
}
