/**
 * Reads a past state from an archive, for `export`. The archive has commands instead of their effects, so a chain is replayed with
 * the members' own state machine. That happens in memory only, because the data is decrypted.
 */

import { KeyValue } from "../../client/index.ts";
import { createRangeRequest } from "../../codec/index.ts";
import { type ByteString, fromBytes, fromUtf8, OPEN_END, prefixEnd } from "../../lib/bytes.ts";
import { SystemClock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";
import { type ReplayedState, type ReplayTarget, replayArchive } from "../../server/index.ts";
import {
  ancestryOf,
  type Catalog,
  chainSource,
  chooseChain,
  chooseNewest,
  concurrentWith,
  findTimeline,
  isRestorable,
  pointText,
  type RestorableChain,
  readCatalog,
  unreadableChainError,
} from "../archive/index.ts";
import { identitiesOf, openStore } from "../archive/store/index.ts";
import type { ArchiveLocation } from "../framework/contexts/selection.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import type { Output } from "../framework/output/output.ts";
import { byteProgress } from "../framework/terminal/progress.ts";
import type { Point } from "../past/index.ts";

export interface ArchivedKeysOptions {
  readonly location: ArchiveLocation;
  /** The prefix that the keys have in the archive and lack in the result. */
  readonly namespace: string;
  readonly prefix: Buffer;
  readonly point: Point;
  /** If set, only the timelines that share an ancestor with these are read. Another cluster has the same revisions. */
  readonly timelines?: readonly TimelineRecord[] | undefined;
  readonly out: Output;
}

/** A point other than the latest state. */
type PastPoint =
  | { readonly kind: "time"; readonly timeMs: number }
  | { readonly kind: "revision"; readonly revision: number };

/** The chain to replay, and how far. */
interface Choice {
  readonly chain: RestorableChain;
  readonly target: ReplayTarget;
  /** Set if the point precedes the chain. It has the error for the case that the chain's base does not contain the point either. */
  readonly beforeBase?: { readonly point: PastPoint; readonly error: Error };
}

/**
 * Returns the keys in ascending order.
 * @throws CommandError (exit code 8) if the archive does not contain the point.
 */
export async function readArchivedKeys(options: ArchivedKeysOptions) {
  const { location, point, out } = options;
  const identities = await identitiesOf(location);
  const store = await openStore(location.url, { access: "read" });
  const statusHint = `"${commandText("archive status", store.url)}" shows what it contains`;
  const catalog = relatedPart(await readCatalog(store), options.timelines);
  const unreadable = unreadableChainError(catalog);
  if (unreadable !== undefined) throw unreadable;
  if (catalog.timelines.length === 0) {
    const subject = options.timelines === undefined ? "" : " of this cluster";
    throw new UsageError(
      `${store.url} contains no archive${subject}`,
      `check --archive and the context; ${statusHint}`,
    );
  }
  const { chain, target, beforeBase } = chooseFor(catalog, pastPointOf(point), statusHint);
  const onProgress = byteProgress(out, `reading the archive from ${pointText(chain.restorable.start)}`);
  const source = chainSource({ store, chain, identities, onProgress });
  const read = async ({ state, point: reached }: ReplayedState) => {
    const revision = beforeBase === undefined ? reached.revision : revisionInBase(state, beforeBase);
    return { revision, kvs: await readPrefix(state, revision, options) };
  };
  const replay = { clock: new SystemClock(), scratchParent: undefined, source, target };
  return await replayArchive(replay, read).finally(() => out.progress(undefined));
}

/** Returns the catalog without the timelines of other clusters. */
function relatedPart(catalog: Catalog, timelines: readonly TimelineRecord[] | undefined): Catalog {
  if (timelines === undefined) return catalog;
  // The archive can show an ancestor that the cluster has no record of.
  const ids = timelines.flatMap((own) =>
    ancestryOf(catalog, findTimeline(catalog, own.id)?.[0]?.timeline ?? own).map(({ id }) => id),
  );
  const related = catalog.timelines.filter(
    ([first]) =>
      first !== undefined && ancestryOf(catalog, first.timeline).some(({ id }) => ids.includes(id)),
  );
  return { ...catalog, timelines: related };
}

/** Returns undefined for the latest state, which revision 0 also means. */
function pastPointOf({ rev, at }: Point): PastPoint | undefined {
  if (at !== undefined) return { kind: "time", timeMs: at.getTime() };
  return rev ? { kind: "revision", revision: rev } : undefined;
}

/**
 * Chooses the chain for a point. If no chain contains it, the next base may, because a base includes the history that had not been
 * compacted.
 */
function chooseFor(catalog: Catalog, point: PastPoint | undefined, hint: string): Choice {
  const { timelines } = catalog;
  const isShared = timelines.slice(-1).some((newest) => concurrentWith(timelines, newest).length > 0);
  if (point === undefined && !isShared) return chooseNewest(catalog);
  try {
    return chooseChain(catalog, point ?? { kind: "latest" });
  } catch (cause) {
    if (cause instanceof UsageError && cause.hint?.includes("--chain"))
      throw new UsageError(
        cause.message,
        `Use "${commandText("archive restore", ["--output", "FILE"])}", and then export with --snapshot FILE. ${cause.hint}`,
      );
    if (point === undefined || !(cause instanceof CommandError)) throw cause;
    const message = cause.message.replace(/^cannot restore/, "cannot read");
    const error = new CommandError("OUT_OF_RANGE", exitCode.compacted, message, hint);
    const chain = catalog.timelines
      .flat()
      .filter(isRestorable)
      .find((each) => startsAfter(each, point));
    if (chain === undefined) throw error;
    // This target loads the base, and replays none of the later changes.
    return { chain, target: { kind: "latest", revisionMax: 0 }, beforeBase: { point, error } };
  }
}

function startsAfter({ restorable: { start } }: RestorableChain, point: PastPoint): boolean {
  return point.kind === "time" ? start.timeMs > point.timeMs : start.revision > point.revision;
}

/**
 * Returns the revision of a point before a base.
 * @throws The given error if the cluster had compacted that revision when the base was taken.
 */
function revisionInBase(
  { store, commitTimes }: ReplayedState["state"],
  { point, error }: NonNullable<Choice["beforeBase"]>,
): number {
  const revision = point.kind === "time" ? commitTimes.revisionAt(point.timeMs) : point.revision;
  if (revision === undefined || revision < Math.max(store.compactRevision, 1)) throw error;
  return revision;
}

/** Returns the keys under the prefix at a revision, without their namespace. */
async function readPrefix(
  { store }: ReplayedState["state"],
  revision: number,
  options: ArchivedKeysOptions,
): Promise<KeyValue[]> {
  const namespace = fromUtf8(options.namespace);
  const start = (namespace + fromBytes(options.prefix)) as ByteString;
  const range =
    start === "" ? { key: OPEN_END, rangeEnd: OPEN_END } : { key: start, rangeEnd: prefixEnd(start) };
  const { kvs } = await store.range(createRangeRequest({ ...range, revision }));
  return kvs.map((kv) => new KeyValue({ ...kv, key: kv.key.slice(namespace.length) as ByteString }));
}
