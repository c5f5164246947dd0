/** Joins the two sources of the past: it reads from the cluster, and from the archive what the cluster has compacted. */

import { resolve } from "node:path";
import type { CompactedError, KeyRange, MetaStoreClient, MetaStoreError } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { type ArchiveFlagValues, type ArchiveLocation, resolveCluster } from "../cli/contexts/selection.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { ExplainedError } from "../cli/errors/explained-error.ts";
import type { Connected } from "../cli/index.ts";
import { currentRevision, explainCompacted } from "../cli/input/points.ts";
import type { Output } from "../cli/output/output.ts";
import { ProgressLine } from "../cli/terminal/progress.ts";
import type { PlanSecret } from "../plan/index.ts";
import { namespaceOf } from "../plan/index.ts";
import type { ArchiveSource } from "./archive-source.ts";
import type { ChangeList, ChangeQuery, ChangeSource, Gap, PastKeys, Point, Span } from "./change-source.ts";
import { ClusterSource, isUnavailable } from "./cluster-source.ts";
import type { Period, Selection } from "./selection.ts";

const ARCHIVE_HINT =
  'to read older changes from an archive, add --archive URL --identity FILE, or save them with "metastore context add"';

export interface PastReaderOptions {
  readonly client: MetaStoreClient;
  readonly out: Output;
  readonly archive?: ArchiveLocation | undefined;
  /** The namespace of `client`. */
  readonly namespace?: string;
  /** If true, an unavailable cluster is an error even though there is an archive. */
  readonly needsCluster?: boolean | undefined;
  /** If true, the caller shows its own progress for what is read from the cluster. */
  readonly isSilent?: boolean;
}

export class PastReader implements ChangeSource {
  readonly client: MetaStoreClient;
  readonly cluster: ClusterSource;
  /** Counts what is read from the cluster. Clear it before printing. */
  readonly progress: ProgressLine;
  readonly #options: PastReaderOptions;
  #archive: ArchiveSource | undefined;
  /** False once the cluster has turned out to be unavailable. */
  #hasCluster = true;

  constructor(options: PastReaderOptions) {
    this.client = options.client;
    this.progress = new ProgressLine(options.out, "reading");
    this.cluster = new ClusterSource(
      options.client,
      options.isSilent ? undefined : (count) => this.progress.advance(count),
    );
    this.#options = options;
  }

  /** Returns the reader of a command. The archive of its flags or its context is opened only if it is needed. */
  static async of(
    connected: Connected,
    flags: ArchiveFlagValues,
    options: Pick<PastReaderOptions, "out" | "needsCluster" | "isSilent">,
  ): Promise<PastReader> {
    const { archive } = await resolveCluster(flags, process.env);
    return new PastReader({
      ...options,
      client: connected.client,
      archive,
      namespace: namespaceOf(connected),
    });
  }

  get hasArchive(): boolean {
    return this.#options.archive !== undefined;
  }

  /** The secret with which to save a plan, if anything has been decrypted. */
  get planSecret(): PlanSecret | undefined {
    const [secret] = this.#archive?.identities ?? [];
    return secret === undefined ? undefined : { secret, file: resolve(this.#options.archive!.identity[0]!) };
  }

  /** @throws UsageError if neither the flags nor the context name an archive. */
  async archive(): Promise<ArchiveSource> {
    const { archive: location, namespace = "", out } = this.#options;
    if (location === undefined) throw new UsageError("no archive is given", ARCHIVE_HINT);
    if (this.#archive === undefined) {
      const { ArchiveSource } = await import("./archive-source.ts");
      const timelines = await this.ifAvailable(() => this.client.maintenance.timelines());
      this.#archive = await ArchiveSource.open({ location, namespace, timelines, out });
      const { end } = this.#archive;
      if (!this.#hasCluster && end !== undefined)
        out.notice(
          `The archive ends with revision ${end.revision} at ${new Date(end.timeMs).toISOString()}.`,
        );
    }
    return this.#archive;
  }

  /** Runs a request. Returns undefined if the cluster is unavailable, and the command can do with the archive alone. */
  async ifAvailable<T>(request: () => Promise<T>): Promise<T | undefined> {
    if (!this.#hasCluster) return undefined;
    return request().catch((error: MetaStoreError) => {
      if (!isUnavailable(error) || !this.hasArchive || this.#options.needsCluster) throw error;
      this.#options.out.notice(
        `Reading only the archive, because the cluster is unavailable: ${error.message}`,
      );
      this.#hasCluster = false;
      return undefined;
    });
  }

  /**
   * Returns the revisions in which a selection can have changes.
   * @throws CommandError if the server is etcd, and the selection needs stamps.
   * @throws UsageError if the first revision does not exist yet, or a time is ambiguous.
   */
  async periodOf(selection: Selection, { mayStartLater = false } = {}): Promise<Period> {
    const { since, at, revisions, stampFlag } = selection;
    const current = await this.ifAvailable(() => currentRevision(this.client, selection.keys.ranges[0]!));
    if (current !== undefined && stampFlag !== undefined && !(await this.cluster.stamps.isSupported())) {
      throw new CommandError(
        "UNIMPLEMENTED",
        exitCode.runtime,
        `cannot use --${stampFlag}: the server does not record times and authors, because it is etcd`,
        `select revisions with --rev A..B instead; the current revision is ${current}`,
      );
    }
    const latest = current ?? (await this.archive()).end!.revision;
    if (revisions !== undefined && revisions.from > latest && !mayStartLater) {
      throw new UsageError(
        `revision ${revisions.from} ${current === undefined ? "is after the end of the archive" : "does not exist yet"}`,
        `specify revision ${latest} or an earlier one`,
      );
    }
    const first = since && (await this.#spanAround(since.getTime() - 1, latest));
    const last = at && (await this.#spanAround(at.getTime(), latest));
    return {
      from: first?.from ?? revisions?.from ?? 1,
      to: Math.min(last?.to ?? revisions?.to ?? latest, latest),
      latest,
      // If the cluster has converted a time, its span is empty. Otherwise the stamps decide.
      sinceMs: first && first.from <= first.to ? since.getTime() : undefined,
      untilMs: last && last.from <= last.to ? at.getTime() : undefined,
    };
  }

  /** Returns the revisions of which it is unknown whether they were committed by `timeMs`. All earlier ones were. */
  async #spanAround(timeMs: number, latest: number): Promise<Span> {
    const revision = await this.ifAvailable(() =>
      this.client.revisionAt(new Date(Math.max(timeMs, 1))),
    ).catch((error: CompactedError) => {
      if (!error.isForTime) throw error;
      return error;
    });
    if (typeof revision === "number") return { from: revision + 1, to: revision };
    const isNeeded = this.hasArchive && revision?.compactRevision !== 1;
    const { from, to } = isNeeded ? (await this.archive()).spanAround(timeMs) : { from: 1, to: latest };
    return { from, to: Math.max(from, Math.min(to, latest)) };
  }

  async *readChanges<List extends ChangeList>(
    query: ChangeQuery,
    newList: () => List,
  ): AsyncGenerator<List, void> {
    if (!this.hasArchive) return yield* this.cluster.readChanges(query, newList);
    let rest: Span | undefined = this.#hasCluster ? undefined : query;
    const onGap = (gap: Gap): void => {
      rest = gap;
    };
    if (this.#hasCluster)
      yield* this.cluster.readChanges({ ...query, isPreviousOptional: false, onGap }, newList);
    if (rest === undefined) return;
    this.progress.clear();
    yield* (await this.archive()).readChanges({ ...query, from: rest.from, to: rest.to }, newList);
  }

  /** With `keysOnly`, the values may be missing. */
  async readKeys(range: KeyRange, point: Point, options?: { keysOnly: boolean }): Promise<PastKeys> {
    return (
      (await this.unlessCompacted(() => this.cluster.readKeys(range, point, options))) ??
      (await this.archive()).readKeys(range, point)
    );
  }

  /** Runs a read of a past state. Returns undefined if the archive has to be read instead. */
  unlessCompacted<T>(read: () => Promise<T>): Promise<T | undefined> {
    return this.ifAvailable(read).catch(async (caught: MetaStoreError | ExplainedError) => {
      const error = caught instanceof ExplainedError ? caught.cause : caught;
      if (error.etcdCode !== "compacted" || (error as CompactedError).isNewTimeline) throw caught;
      if (this.hasArchive) return undefined;
      const explained: unknown = await explainCompacted(this.client, error).catch((each) => each);
      const explanation = explained instanceof ExplainedError ? explained.explanation : {};
      const hint = [explanation.hint, ARCHIVE_HINT].filter(Boolean).join("; ");
      throw new ExplainedError(error, { ...explanation, hint });
    });
  }

  /** Says where the readable history starts. */
  reportStart({ to }: Gap): void {
    const { out } = this.#options;
    if (this.hasArchive) out.notice(`The archive has no changes from before revision ${to + 1}.`);
    else out.notice(`The history before revision ${to + 1} has been compacted; ${ARCHIVE_HINT}.`);
  }

  /** Returns the error for gaps that make a result incomplete. */
  gapError(gaps: readonly Gap[]): CommandError {
    const spans = gaps.map(({ from, to, isStart }) =>
      isStart ? `before revision ${to + 1}` : `of the revisions ${from} to ${to}`,
    );
    return new CommandError(
      "OUT_OF_RANGE",
      exitCode.compacted,
      `the changes ${spans.join(" and ")} have been compacted${this.hasArchive ? ", and the archive lacks them" : ""}`,
      this.hasArchive
        ? `select the later changes with --rev ${gaps[0]!.to + 1}..${gaps[0]!.isStart ? "" : `, or earlier ones with --rev A..${gaps[0]!.from - 1}`}`
        : `${ARCHIVE_HINT}; to select only the later ones, use --rev ${gaps[0]!.to + 1}..`,
    );
  }
}
