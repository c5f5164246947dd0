/**
 * Reads a past state from an archive, for `export`. The archive has commands instead of their effects, so a chain is replayed with
 * the members' own state machine. That happens in memory only, because the data is decrypted.
 */

import { KeyValue } from "../../client/index.ts";
import { createRangeRequest } from "../../codec/index.ts";
import { type ByteString, fromBytes, fromUtf8, OPEN_END, prefixEnd } from "../../lib/bytes.ts";
import { SystemClock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";
import { type ReplayedState, type ReplayTarget, replayArchive } from "../../server/index.ts";
import {
  ancestryOf,
  type Catalog,
  chainSource,
  chooseChain,
  chooseNewest,
  isRestorable,
  pointText,
  type RestorableChain,
  readCatalog,
} from "../archive/index.ts";
import { identitiesOf, openStore } from "../archive/store/index.ts";
import type { ArchiveLocation } from "../cli/contexts/selection.ts";
import { CommandError, exitCode } from "../cli/errors/exit-codes.ts";
import { shellWord } from "../cli/output/escape.ts";
import type { Output } from "../cli/output/output.ts";
import { byteProgress } from "../cli/terminal/progress.ts";
import type { Point } from "./change.ts";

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

/**
 * Returns the keys in ascending order.
 * @throws CommandError (exit code 8) if the archive does not contain the point.
 */
export async function readArchivedKeys(options: ArchivedKeysOptions) {
  const { location, point, out } = options;
  const identities = await identitiesOf(location);
  const store = await openStore(location.url, { access: "read" });
  const statusHint = `"metastore archive status ${shellWord(store.url)}" shows what it contains`;
  const catalog = relatedPart(await readCatalog(store), options.timelines);
  if (catalog.timelines.length === 0) {
    const subject = options.timelines === undefined ? "" : " of this cluster";
    throw new UsageError(
      `${store.url} contains no archive${subject}`,
      `check --archive and the context; ${statusHint}`,
    );
  }
  const { chain, target, missing } = chooseFor(catalog, point, statusHint);
  const onProgress = byteProgress(out, `reading the archive from ${pointText(chain.restorable.start)}`);
  const source = chainSource({ store, chain, identities, onProgress });
  const namespace = fromUtf8(options.namespace);
  const start = (namespace + fromBytes(options.prefix)) as ByteString;
  const range =
    start === "" ? { key: OPEN_END, rangeEnd: OPEN_END } : { key: start, rangeEnd: prefixEnd(start) };
  const read = async ({ state, point: reached }: ReplayedState) => {
    const revision = missing === undefined ? reached.revision : revisionInBase(state, point);
    if (revision === undefined) throw missing;
    const { kvs } = await state.store.range(createRangeRequest({ ...range, revision }));
    return {
      revision,
      kvs: kvs.map((kv) => new KeyValue({ ...kv, key: kv.key.slice(namespace.length) as ByteString })),
    };
  };
  const replay = { clock: new SystemClock(), scratchParent: undefined, source, target };
  return await replayArchive(replay, read).finally(() => out.progress(undefined));
}

function relatedPart(catalog: Catalog, timelines: readonly TimelineRecord[] | undefined): Catalog {
  if (timelines === undefined) return catalog;
  const ids = timelines.map(({ id }) => id);
  const related = catalog.timelines.filter(([first]) =>
    ancestryOf(catalog, first!.timeline).some(({ id }) => ids.includes(id)),
  );
  return { ...catalog, timelines: related };
}

/**
 * Chooses the chain for a point. If no chain contains it, the next base may, because a base includes the history that had not been
 * compacted. The result then has the error for the case that it does not.
 */
function chooseFor(
  catalog: Catalog,
  { rev, at }: Point,
  hint: string,
): { chain: RestorableChain; target: ReplayTarget; missing?: Error } {
  if (at === undefined && !rev) return chooseNewest(catalog);
  try {
    return chooseChain(
      catalog,
      at ? { kind: "time", timeMs: at.getTime() } : { kind: "revision", revision: rev! },
    );
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    const message = error.message.replace(/^cannot restore/, "cannot read");
    const missing = new CommandError("OUT_OF_RANGE", exitCode.compacted, message, hint);
    const chain = catalog.timelines
      .flat()
      .filter(isRestorable)
      .find(({ restorable: { start } }) => (at ? start.timeMs > at.getTime() : start.revision > rev!));
    if (chain === undefined) throw missing;
    return { chain, target: { kind: "latest", revisionMax: 0 }, missing };
  }
}

/** Returns the revision of a point before a base, or undefined if the cluster had compacted it by then. */
function revisionInBase(
  { store, commitTimes }: ReplayedState["state"],
  { rev, at }: Point,
): number | undefined {
  const revision = at ? (commitTimes.revisionAt(at.getTime()) ?? 0) : rev!;
  return revision >= Math.max(store.compactRevision, 1) ? revision : undefined;
}
