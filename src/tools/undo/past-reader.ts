/** Reads past changes and states for the commands. It is the undo engine's store, with the files of a recorder and a progress line. */

import type { ChangeRecord, Gap } from "../../change-log/index.ts";
import { stampOf, toChanges } from "../../change-log/to-undo.ts";
import {
  allKeys,
  ClientStore,
  type CompactedError,
  type KeyRange,
  type KeyValue,
  type MetaStoreClient,
  type MetaStoreError,
  type Namespace,
} from "../../client/index.ts";
import type { ChangePage, ChangeQuery } from "../../lib/api/change-query.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { assert } from "../../lib/assert.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Change, Filter, KeySet } from "../../undo/index.ts";
import { firstChangeOf, isUnwantedRoutinePrefix, keysIn, Missing, namesIn } from "../../undo/index.ts";
import type { Connected } from "../cli/connected.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { ExplainedError } from "../cli/errors/explained-error.ts";
import { OLDER_HINT } from "../cli/errors/undo-problems.ts";
import { currentRevision, explainCompacted, resolveRevision, revisionSince } from "../cli/input/points.ts";
import { quotedKey } from "../cli/output/escape.ts";
import type { Output } from "../cli/output/output.ts";
import { ProgressLine } from "../cli/terminal/progress.ts";
import { type HistoryEntry, recordedHistory, serverHistory } from "./key-history.ts";
import { RecordedPast } from "./recorded-past.ts";
import { StampReader } from "./stamp-reader.ts";

/** A past state. With neither field, it is the latest state. */
export interface Point {
  readonly rev?: number | undefined;
  readonly at?: Date | undefined;
  /** If true, a time before the cluster was created selects the empty store. */
  readonly mayPrecedeCluster?: boolean;
}

/** The keys of a range at one revision. */
export interface PastKeys {
  readonly revision: number;
  /** The cluster that the keys are read from. */
  readonly origin: { readonly clusterId: bigint; readonly timelineId: string | undefined };
  /** The number of keys, if it is known before they have been read. */
  readonly count: number | undefined;
  /** The keys in ascending order. They can be read only once. */
  readonly pages: AsyncIterable<readonly KeyValue[]>;
}

/** The excluded prefixes that a command has mentioned. One command can use several readers. */
const reportedPrefixes = new WeakMap<Output, Set<ByteString>>();

export class PastReader extends ClientStore {
  readonly client: MetaStoreClient;
  readonly stamps: StampReader;
  /** Counts the keys and changes that are read. Clear it before printing. */
  readonly progress: ProgressLine;
  readonly #out: Output;
  readonly #isSilent: boolean;

  /** The files of a recorder, which then take the place of the server's change log. */
  #recorded: RecordedPast | undefined;
  #reportsLateTimes = true;

  /** Returns a reader that also uses the directory of a recorder, if the command or its context names one. */
  static async open({ client, changesPath }: Connected, out: Output, options = {}): Promise<PastReader> {
    const reader = new PastReader(client, out, options);
    if (changesPath !== undefined) reader.#recorded = await RecordedPast.open(changesPath, client);
    return reader;
  }

  /** The recorder's folder for the cluster's current timeline and the time of its start, if the command uses one. */
  get recording(): Pick<RecordedPast, "path" | "startTimeMs"> | undefined {
    return this.#recorded;
  }

  /** False for recorded changes, because etcd reports no authors or notes. */
  get hasAuthors(): boolean {
    return this.#recorded === undefined;
  }

  /** @param options - With `isSilent`, the caller shows its own progress. */
  constructor(client: MetaStoreClient, out: Output, { isSilent = false } = {}) {
    super(client, client.leases);
    this.client = client;
    this.stamps = new StampReader(client);
    this.progress = new ProgressLine(out, "reading");
    this.#out = out;
    this.#isSilent = isSilent;
  }

  /** Returns a reader of the same history for times that the user has not given. It prints neither progress nor notices about them. */
  quiet(): PastReader {
    const reader = new PastReader(this.client, this.#out, { isSilent: true });
    reader.#recorded = this.#recorded;
    reader.#reportsLateTimes = false;
    return reader;
  }

  /** @throws UsageError or CommandError if the server is etcd, and the filter needs what etcd does not record. */
  async assertSupports({ since, until, authors: by, note }: Filter): Promise<void> {
    const [stampFlag] =
      Object.entries({ since, until, by, note }).find(([, value]) => value !== undefined) ?? [];
    if (this.#recorded !== undefined) {
      if (by === undefined && note === undefined) return;
      throw new UsageError(
        `cannot use --${by ? "by" : "note"}: recorded changes have no authors or notes, because etcd does not report them`,
        "select the changes with --since, --rev or a prefix instead",
      );
    }
    if (stampFlag === undefined || (await this.stamps.isSupported())) return;
    throw new CommandError(
      "UNIMPLEMENTED",
      exitCode.runtime,
      `cannot use --${stampFlag}: the server does not record times and authors, because it is etcd`,
      'add --changes with the directory of "metastore record", or select revisions with --rev A..B instead; "metastore log" lists them',
    );
  }

  /**
   * Checks a time that decides what a command writes to some keys.
   * @throws CommandError (exit code 8) if their next change has no exact time, and so may have been made earlier.
   */
  async assertCanSplitAt(time: Date | undefined, keys: KeySet): Promise<void> {
    const recorded = this.#recorded;
    if (recorded === undefined || time === undefined || time.getTime() >= Date.now()) return;
    const latest = await currentRevision(this.client, allKeys);
    const findLate = async () => {
      const revision = await recorded.revisionAt(time.getTime());
      if (revision === undefined) return undefined;
      const lateIn = async (keys: KeySet) => {
        const next = await firstChangeOf(
          this.quiet(),
          { keys, from: revision + 1, to: latest },
          new Missing(),
        );
        return next?.stamp.isTimeUpperBound && next;
      };
      // The exact time of any key's change proves that all further changes are later too.
      return (await lateIn(keysIn(allKeys))) && lateIn(keys);
    };
    if (!(await findLate())) return;
    // The changes of the last seconds get their times when they are saved.
    await recorded.waitFor(latest);
    const late = await findLate();
    if (!late) return;
    throw new CommandError(
      "OUT_OF_RANGE",
      exitCode.compacted,
      `cannot tell whether the changes from revision ${late.revision} on precede ${time.toISOString()}, because the recorder was stopped or behind; nothing was written`,
      'find the mistake with "metastore log", and use --rev instead of times: its revisions for undo, or the one before it for rollback',
    );
  }

  override revisionAt(timeMs: number): Promise<number | undefined> {
    return this.#recorded ? this.#recordedRevisionAt(this.#recorded, timeMs) : super.revisionAt(timeMs);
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
    if (this.#reportsLateTimes && next?.changes[0]?.record.stamp?.isTimeUpperBound) {
      this.#out.notice(
        `Revision ${revision + 1} was recorded late or not yet, so it and later ones may be older than ${new Date(timeMs).toISOString()}. They count as newer.`,
      );
    }
    return revision;
  }

  override async *changePages(query: ChangeQuery): AsyncGenerator<ChangePage<Change>, void> {
    for await (const page of (this.#recorded ?? this.client).changePages(query)) {
      this.#advance(page.changes.length);
      yield { ...page, changes: toChanges(page.changes, query) };
    }
  }

  /** @throws ExplainedError (exit code 8) if the history does not reach back to the point. */
  async readKeys(
    range: KeyRange,
    point: Point,
    { keysOnly = false, acceptsThinned = false } = {},
  ): Promise<PastKeys> {
    const wanted = await this.#resolve(range, point).catch((error) => this.#explain(error));
    const start = async (source: Namespace | RecordedPast) => {
      const rest = source.pastPages(range, { revision: wanted ?? 0, keysOnly, acceptsThinned });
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
    const revision = await this.revisionAt(at.getTime());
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
    const { excludedPrefix, thinnedKey } = error as CompactedError;
    if (thinnedKey !== undefined) throw error;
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

  /** Says so if the recorder is stopped or behind. Until etcd compacts, the changes themselves do not show that. */
  async reportRecorder(): Promise<void> {
    const lag = await this.#recorded?.findLag();
    if (lag === undefined) return;
    const { isStopped, recorded, latest, timeMs } = lag;
    this.#out.notice(
      `The recorder is ${isStopped ? "not running on this directory" : "behind"}: its files end at revision ${recorded} (${new Date(timeMs).toISOString()}), and etcd is at ${latest}.`,
    );
    this.#out.notice(
      `Later changes can be undone only until etcd compacts them. ${isStopped ? "Start" : "Check the log of"} "metastore record".`,
    );
  }

  /** Says once that the changes under a prefix are missing. Kubernetes' leases and events count only if the filter names them. */
  reportExcluded(prefix: ByteString, filter: Filter): void {
    if (isUnwantedRoutinePrefix(prefix, namesIn(filter))) return;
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
