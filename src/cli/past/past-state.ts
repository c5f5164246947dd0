/** Reads the keys of a past state, their stamps, and the history of one key. */

import {
  type CompactedError,
  type KeyRange,
  type KeyValue,
  type MetaStoreError,
  type Namespace,
  thinnedError,
} from "../../client/index.ts";
import type { ChangeRecord, Gap } from "../../history/change-files/index.ts";
import { stampOf } from "../../history/change-files/to-change.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import { assert } from "../../lib/assert.ts";
import { beforeGrantError, isBeforeGrant } from "../framework/errors/before-grant.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { ExplainedError } from "../framework/errors/explained-error.ts";
import { olderStateHint } from "../framework/errors/undo-problems.ts";
import { explainCompacted, resolveRevision, revisionSince } from "../framework/input/points.ts";
import { type HistoryEntry, recordedHistory, serverHistory } from "./key-history.ts";
import type { PastStore } from "./past-store.ts";
import type { RecordedPast } from "./recorded-past.ts";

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

export interface ReadKeysOptions {
  readonly keysOnly?: boolean;
  /** If true, an erased value is no error. The caller must not use its empty value, and has to report the key. See `ErasedKeys`. */
  readonly acceptsErased?: boolean;
  /** If true, the same holds for a thinned value too. */
  readonly acceptsThinned?: boolean;
}

/** @throws ExplainedError (exit code 8) if the history does not reach back to the point. */
export async function readKeys(
  store: PastStore,
  range: KeyRange,
  point: Point,
  { keysOnly = false, acceptsErased = false, acceptsThinned = false }: ReadKeysOptions = {},
): Promise<PastKeys> {
  const wanted = await resolve(store, range, point).catch((error) => explain(store, error));
  const assertAccepted = (kvs: readonly KeyValue[]): void => {
    if (!acceptsErased || acceptsThinned || keysOnly) return;
    for (const { message } of kvs) {
      const { isThinned, isErased } = message as ChangeRecord;
      if (isThinned && !isErased) throw thinnedError(message);
    }
  };
  const start = async (source: Namespace | RecordedPast) => {
    const rest = source.pastPages(range, {
      revision: wanted ?? 0,
      keysOnly,
      acceptsThinned: acceptsThinned || acceptsErased,
    });
    // The first page shows whether the revision can be read.
    const { done, value: first } = await rest.next();
    assert(!done, "a read of past keys has returned no page");
    assertAccepted(first.kvs);
    return { first, rest };
  };
  const { first, rest } = await start(store.client).catch((error) =>
    store.recorded && isCompacted(error) ? start(store.recorded) : explain(store, error),
  );
  async function* pages(): AsyncGenerator<readonly KeyValue[]> {
    yield first.kvs;
    for await (const { kvs } of rest) {
      assertAccepted(kvs);
      store.counter?.advance(kvs.length);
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
async function resolve(store: PastStore, range: KeyRange, point: Point): Promise<number | undefined> {
  const { at, mayPrecedeCluster } = point;
  if (at === undefined || store.recorded === undefined)
    return at && mayPrecedeCluster
      ? revisionSince(store.client, range, at)
      : resolveRevision(store.client, point);
  const revision = await store.revisionAt(at.getTime());
  if (revision !== undefined) return revision;
  const message = `${at.toISOString()} is before the recorded changes, or in a gap`;
  throw new CommandError("OUT_OF_RANGE", exitCode.compacted, message, "specify a later time, or a revision");
}

/** Yields the changes of one key, newest first, and the gaps between them. */
export async function* readHistory(store: PastStore, key: Buffer): AsyncGenerator<Gap | HistoryEntry, void> {
  yield* store.recorded
    ? recordedHistory(store.recorded, store.client, key)
    : serverHistory(store.client, key);
}

/** Returns the stamps of keys from {@link readKeys}. Those from the change log already have them. */
export async function stampsOf(store: PastStore, kvs: readonly KeyValue[]): Promise<JsonStamp[]> {
  const recorded = kvs.map(({ message }) => (message as ChangeRecord).stamp);
  const unknown = kvs.filter((_, index) => recorded[index] === undefined);
  const lookedUp = (
    await store.stamps.read(unknown.map(({ key, revision }) => ({ key, revision })))
  ).values();
  return recorded.map((stamp) => (stamp ? stampOf(stamp) : (lookedUp.next().value ?? {})));
}

async function explain(store: PastStore, caught: MetaStoreError | ExplainedError): Promise<never> {
  if (!isCompacted(caught)) throw caught;
  const error = caught instanceof ExplainedError ? caught.cause : caught;
  const { excludedPrefix, thinnedKey } = error as CompactedError;
  if (thinnedKey !== undefined) throw error;
  if (isBeforeGrant(error)) throw beforeGrantError(error as CompactedError);
  if (excludedPrefix !== undefined) {
    throw new ExplainedError(error, {
      why: `the server's --change-log-exclude leaves ${JSON.stringify(excludedPrefix)} out of the change log`,
      hint: `select keys that do not include that prefix; ${olderStateHint()}`,
    });
  }
  const explained: unknown = await explainCompacted(store.client, error).catch((each) => each);
  const explanation = explained instanceof ExplainedError ? explained.explanation : {};
  const hint = [explanation.hint, olderStateHint()].filter(Boolean).join("; ");
  throw new ExplainedError(error, { ...explanation, hint });
}

/** Returns true if a read has failed because the history does not reach back far enough. */
export function isCompacted(caught: MetaStoreError | ExplainedError): boolean {
  const error = caught instanceof ExplainedError ? caught.cause : caught;
  return error.etcdCode === "compacted" && !(error as CompactedError).isNewTimeline;
}
