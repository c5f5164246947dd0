/** Reads past changes and states for the commands, and says what is missing from them. */

import type { ChangeRecord, Gap } from "../../change-log/index.ts";
import {
  allKeys,
  type CompactedError,
  type KeyRange,
  type KeyValue,
  type MetaStoreClient,
  type MetaStoreError,
  type Namespace,
} from "../../client/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { assert } from "../../lib/assert.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Connected } from "../cli/base-command.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { ExplainedError } from "../cli/errors/explained-error.ts";
import { currentRevision, explainCompacted, resolveRevision, revisionSince } from "../cli/input/points.ts";
import { quotedKey } from "../cli/output/escape.ts";
import type { Output } from "../cli/output/output.ts";
import { ProgressLine } from "../cli/terminal/progress.ts";
import { type Change, type PastKeys, type Point, stampOf, toVersion } from "./change.ts";
import { type HistoryEntry, recordedHistory, serverHistory } from "./key-history.ts";
import type { KeySet } from "./key-set.ts";
import { OLDER_HINT } from "./omissions.ts";
import { RecordedPast } from "./recorded-past.ts";
import type { Period, Selection } from "./selection.ts";
import { StampReader } from "./stamp-reader.ts";

export type ChangeQuery = Omit<Parameters<Namespace["changePages"]>[0], "ranges"> & {
  readonly keys: KeySet;
};

export interface ChangePage {
  readonly changes: readonly Change[];
  /** True if the next page may continue the last revision of this one. */
  readonly endsWithinRevision: boolean;
  /** Revisions that follow the changes of this page, and that cannot be read. */
  readonly gap: Gap | undefined;
  /** The prefixes that may have selected keys, and whose changes the change log has left out of this page. */
  readonly excluded: readonly ByteString[];
}

/** The excluded prefixes that a command has mentioned. One command can use several readers. */
const reportedPrefixes = new WeakMap<Output, Set<ByteString>>();

export class PastReader {
  readonly client: MetaStoreClient;
  readonly stamps: StampReader;
  /** Counts the keys and changes that are read. Clear it before printing. */
  readonly progress: ProgressLine;
  readonly #out: Output;
  readonly #isSilent: boolean;

  /** The files of a recorder, which then take the place of the server's change log. */
  #recorded: RecordedPast | undefined;

  /** Returns a reader that also uses the directory of a recorder, if the command or its context names one. */
  static async open({ client, changesPath }: Connected, out: Output, options = {}): Promise<PastReader> {
    const reader = new PastReader(client, out, options);
    if (changesPath !== undefined) reader.#recorded = await RecordedPast.open(changesPath, client);
    return reader;
  }

  /** False for recorded changes, because etcd reports no authors or notes. */
  get hasAuthors(): boolean {
    return this.#recorded === undefined;
  }

  /** @param options - With `isSilent`, the caller shows its own progress. */
  constructor(client: MetaStoreClient, out: Output, { isSilent = false } = {}) {
    this.client = client;
    this.stamps = new StampReader(client);
    this.progress = new ProgressLine(out, "reading");
    this.#out = out;
    this.#isSilent = isSilent;
  }

  /**
   * Returns the revisions in which a selection can have changes.
   * @throws CommandError if the server is etcd, and the selection needs stamps.
   * @throws UsageError if the first revision does not exist yet.
   */
  async periodOf(selection: Selection, { mayStartLater = false } = {}): Promise<Period> {
    const { since, at, revisions } = selection;
    const latest = await currentRevision(this.client, selection.keys.ranges[0]);
    await this.#assertStampsExist(selection, latest);
    const { from = 1, to = latest } = revisions ?? {};
    if (from > latest && !mayStartLater)
      throw new UsageError(
        `revision ${from} does not exist yet`,
        `specify revision ${latest} or an earlier one`,
      );

    // A time that cannot be converted leaves that end of the period open, and the stamps decide instead.
    const before = since && (await this.#revisionAt(since.getTime() - 1));
    const last = at && (await this.#revisionAt(at.getTime()));
    const start =
      before === undefined
        ? { from, sinceMs: since?.getTime() }
        : { from: Math.max(from, before + 1), sinceMs: undefined };
    const end =
      last === undefined ? { to, untilMs: at?.getTime() } : { to: Math.min(to, last), untilMs: undefined };
    return { ...start, ...end, to: Math.min(end.to, latest), latest };
  }

  async #assertStampsExist({ stampFlag, filters }: Selection, latest: number): Promise<void> {
    if (this.#recorded !== undefined) {
      if (filters.authors === undefined && filters.note === undefined) return;
      throw new UsageError(
        `cannot use --${filters.authors ? "by" : "note"}: recorded changes have no authors or notes, because etcd does not report them`,
        "select the changes with --since, --rev or a prefix instead",
      );
    }
    if (stampFlag === undefined || (await this.stamps.isSupported())) return;
    throw new CommandError(
      "UNIMPLEMENTED",
      exitCode.runtime,
      `cannot use --${stampFlag}: the server does not record times and authors, because it is etcd`,
      `select revisions with --rev A..B instead; the current revision is ${latest}`,
    );
  }

  /** Returns undefined if the time is before the history, or in a gap. */
  #revisionAt(timeMs: number): Promise<number | undefined> {
    if (this.#recorded !== undefined) return this.#recordedRevisionAt(this.#recorded, timeMs);
    return this.client.revisionAt(new Date(Math.max(timeMs, 1))).catch((error: CompactedError) => {
      if (!error.isForTime) throw error;
      return undefined;
    });
  }

  /** The revision is certain only if the change after it was recorded on time. */
  async #recordedRevisionAt(recorded: RecordedPast, timeMs: number): Promise<number | undefined> {
    const latest = await currentRevision(this.client, allKeys);
    const revision = timeMs >= Date.now() ? latest : await recorded.revisionAt(timeMs);
    if (revision === undefined) return undefined;
    const query = {
      ranges: [allKeys],
      from: revision + 1,
      to: Math.min(revision + 1, latest),
      keysOnly: true,
    };
    const { value: next } = await recorded.changePages(query).next();
    if (next?.gap !== undefined) return undefined;
    if (next?.changes[0]?.record.stamp?.isTimeUpperBound) {
      this.#out.notice(
        `Revision ${revision + 1} was recorded late or not yet, so it and later ones may be older than ${new Date(timeMs).toISOString()}. They count as newer.`,
      );
    }
    return revision;
  }

  /** Yields the changes of a query, newest first unless it says otherwise. */
  async *readChanges({ keys, ...query }: ChangeQuery): AsyncGenerator<ChangePage, void> {
    for await (const page of (this.#recorded ?? this.client).changePages({
      ...query,
      ranges: keys.ranges,
    })) {
      this.#advance(page.changes.length);
      const changes = page.changes
        .filter(({ record }) => keys.has(record.key))
        .map(({ record, previous }) => ({
          key: record.key,
          revision: record.modRevision,
          before: toVersion(previous),
          after: record.tombstone ? undefined : toVersion(record),
          stamp: stampOf(record.stamp),
          beforeStamp: previous?.stamp && stampOf(previous.stamp),
        }));
      yield { ...page, changes, excluded: page.excluded.filter((prefix) => !keys.leavesOut(prefix)) };
    }
  }

  /** @throws ExplainedError (exit code 8) if the history does not reach back to the point. */
  async readKeys(range: KeyRange, point: Point, { keysOnly = false } = {}): Promise<PastKeys> {
    const wanted = await this.#resolve(range, point).catch((error) => this.#explain(error));
    const start = async (source: Namespace | RecordedPast) => {
      const rest = source.pastPages(range, { revision: wanted ?? 0, keysOnly });
      // The first page shows whether the revision can be read.
      const { done, value: first } = await rest.next();
      assert(!done, "a read of past keys has returned no page");
      return { first, rest };
    };
    const { first, rest } = await start(this.client).catch((error) =>
      this.#recorded && isCompacted(error) ? start(this.#recorded) : this.#explain(error),
    );
    const advance = (count: number): void => this.#advance(count);
    async function* pages(): AsyncGenerator<readonly KeyValue[]> {
      yield first.kvs;
      for await (const { kvs } of rest) {
        advance(kvs.length);
        yield kvs;
      }
    }
    const { revision, count, clusterId, timelineId } = first;
    return {
      revision,
      count: count < 0 ? undefined : count,
      origin: { clusterId, timelineId },
      pages: pages(),
    };
  }

  /** Returns the revision of a point, or undefined for the present. */
  async #resolve(range: KeyRange, point: Point): Promise<number | undefined> {
    const { at, mayPrecedeCluster } = point;
    if (at === undefined || this.#recorded === undefined)
      return at && mayPrecedeCluster
        ? revisionSince(this.client, range, at)
        : resolveRevision(this.client, point);
    const revision = await this.#revisionAt(at.getTime());
    if (revision !== undefined) return revision;
    const message = `${at.toISOString()} is before the recorded changes, or in a gap`;
    throw new CommandError(
      "OUT_OF_RANGE",
      exitCode.compacted,
      message,
      "specify a later time, or a revision",
    );
  }

  /** Yields the changes of one key, newest first, and the gaps between them. */
  async *readHistory(key: Buffer): AsyncGenerator<Gap | HistoryEntry, void> {
    yield* this.#recorded
      ? recordedHistory(this.#recorded, this.client, key)
      : serverHistory(this.client, key);
  }

  /** Returns the stamps of keys from {@link readKeys}. Those from the change log already have them. */
  async stampsOf(kvs: readonly KeyValue[]): Promise<JsonStamp[]> {
    const recorded = kvs.map(({ message }) => (message as ChangeRecord).stamp);
    const unknown = kvs.filter((_, index) => recorded[index] === undefined);
    const lookedUp = (
      await this.stamps.read(unknown.map(({ key, revision }) => ({ key, revision })))
    ).values();
    return recorded.map((stamp) => (stamp ? stampOf(stamp) : (lookedUp.next().value ?? {})));
  }

  async #explain(caught: MetaStoreError | ExplainedError): Promise<never> {
    if (!isCompacted(caught)) throw caught;
    const error = caught instanceof ExplainedError ? caught.cause : caught;
    const { excludedPrefix } = error as CompactedError;
    if (excludedPrefix !== undefined) {
      throw new ExplainedError(error, {
        why: `the server's --change-log-exclude leaves ${JSON.stringify(excludedPrefix)} out of the change log`,
        hint: `select keys that do not include that prefix; ${OLDER_HINT}`,
      });
    }
    const explained: unknown = await explainCompacted(this.client, error).catch((each) => each);
    const explanation = explained instanceof ExplainedError ? explained.explanation : {};
    const hint = [explanation.hint, OLDER_HINT].filter(Boolean).join("; ");
    throw new ExplainedError(error, { ...explanation, hint });
  }

  #advance(count: number): void {
    if (!this.#isSilent) this.progress.advance(count);
  }

  /** Says once that the changes under a prefix are missing. */
  reportExcluded(prefix: ByteString): void {
    const reported = reportedPrefixes.get(this.#out) ?? new Set();
    if (reported.has(prefix)) return;
    reportedPrefixes.set(this.#out, reported.add(prefix));
    this.progress.clear();
    const [kind, owner] = this.#recorded ? ["recorded", "recorder"] : ["compacted", "server"];
    this.#out.notice(
      `The ${kind} changes under ${quotedKey(toBytes(prefix))} are left out, because of the ${owner}'s --change-log-exclude.`,
    );
  }
}

/** Returns true if a read has failed because the history does not reach back far enough. */
export function isCompacted(caught: MetaStoreError | ExplainedError): boolean {
  const error = caught instanceof ExplainedError ? caught.cause : caught;
  return error.etcdCode === "compacted" && !(error as CompactedError).isNewTimeline;
}
