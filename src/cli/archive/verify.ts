/** Implements `archive verify`: it restores the newest point of an archive, and compares its hash with the cluster's. */

import type { HashKvResponse, MetaStoreError } from "../../client/index.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { hexId } from "../../lib/text/format.ts";
import { findDiscontinuity } from "../../lib/timeline.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { type Catalog, type Chain, findTimeline, readCatalog } from "./catalog.ts";
import { type Choice, chooseChain, chooseNewest } from "./choose-chain.ts";
import type { ObjectStore } from "./store/index.ts";

/** Number of times that an archive is restored before the verification fails because the cluster keeps compacting. */
const REPLAYS_MAX = 3;
/** Number of pauses for which the verification waits for the archiver to store a revision. */
export const PAUSES_MAX = 30;

/** The part of the server's `ReplayedState` that a verification needs. */
interface Restored {
  readonly clusterId: bigint;
  readonly point: { readonly revision: number; readonly timeMs: number };
  hashKv(compactRevision: number): Promise<number | undefined>;
}

export interface VerifyOptions {
  readonly store: ObjectStore;
  readonly signal?: AbortSignal | undefined;
  /** The cluster's timeline. If the archive lacks it, the newest timeline is compared. */
  readonly timelineId?: string | undefined;
  /** Restores a point, and passes it to `use`. */
  replay<Result>(choice: Choice, use: (restored: Restored) => Promise<Result>): Promise<Result>;
  /** Returns the cluster's hash at a revision, or at the current one for 0, from a member that is up to date. */
  hashKv(revision: number): Promise<HashKvResponse>;
  /** Waits for about a second. */
  pause(): Promise<void>;
}

export interface Verified {
  readonly chainId: string;
  readonly revision: number;
  readonly timeMs: number;
  readonly hash: number;
}

/**
 * Resolves only if the archive and the cluster have the same hash at one revision. That is the newest archived one,
 * unless the cluster has compacted it. The cluster's current hash is then kept until the archive has its revision.
 *
 * @throws CommandError if the hashes differ or cannot be compared, and whatever a restore throws.
 */
export async function verifyArchive(options: VerifyOptions): Promise<Verified> {
  const { store } = options;
  let choice = chooseNewest(await readOwnCatalog(options));
  let kept: HashKvResponse | undefined;
  for (let replays = 1; ; replays++) {
    const { chain } = choice;
    const outcome = await options.replay(choice, (restored) => compare(options, chain, restored, kept));
    if ("chainId" in outcome) return outcome;
    kept = outcome;
    const next = replays < REPLAYS_MAX ? await waitForRevision(options, kept.hashRevision) : undefined;
    if (next === undefined) {
      throw new CommandError(
        "COMPACTED",
        exitCode.compacted,
        `cannot compare ${store.url} with the cluster: the archive can be restored, but the cluster has compacted its history up to revision ${kept.compactRevision}, and the archive has not reached revision ${kept.hashRevision}`,
        `check with ${commandText("archive status")} that the archiver is running, and try again`,
      );
    }
    choice = next;
  }
}

async function readOwnCatalog({ store, signal, timelineId }: VerifyOptions): Promise<Catalog> {
  const catalog = await readCatalog(store, { signal });
  const own = findTimeline(catalog, timelineId);
  return own === undefined ? catalog : { ...catalog, timelines: [own] };
}

/** Returns the match, or the cluster's current hash if the restored revision is too old for a comparison. */
async function compare(
  options: VerifyOptions,
  { id: chainId, timeline }: Chain,
  restored: Restored,
  kept: HashKvResponse | undefined,
): Promise<Verified | HashKvResponse> {
  const { revision, timeMs } = restored.point;
  const differs = (reason: string) =>
    new CommandError(
      "MISMATCH",
      exitCode.conditionFailed,
      `chain ${chainId} of ${options.store.url} does not match the cluster: ${reason}`,
      `check that --endpoints names the archived cluster; if it does, run ${commandText("archive status")} and ${commandText("doctor")}`,
    );
  const hashAt = async (wanted: number) => {
    const live = await options.hashKv(wanted);
    const { clusterId = 0n, timelineId } = live.header ?? {};
    const archived = { clusterId: restored.clusterId, timelineId: timeline.id, revision };
    const found = findDiscontinuity(archived, { clusterId, timelineId, revision });
    if (found === undefined) return live;
    if (found === "timeline") throw differs(`it is from timeline ${timeline.id}, not from ${timelineId}`);
    throw differs(`it is from cluster ${hexId(restored.clusterId)}, not from ${hexId(clusterId)}`);
  };
  let live =
    kept ??
    (await hashAt(revision).catch((error: MetaStoreError) => {
      if (error.etcdCode === "futureRevision")
        throw differs(`the cluster has not reached revision ${revision}`);
      if (error.etcdCode !== "compacted") throw error;
    }));
  let hash = live && (await restored.hashKv(live.compactRevision));
  if (live === undefined || hash === undefined || (hash !== live.hash && kept === undefined)) {
    // For its compact revision, a member can return the hash from that compaction, which follows other rules.
    const current = await hashAt(0);
    if (current.hashRevision === revision)
      [live, hash] = [current, await restored.hashKv(current.compactRevision)];
    if (live === undefined || hash === undefined) return current;
    if (live !== current && current.compactRevision >= revision) return current;
  }
  if (hash !== live.hash)
    throw differs(`at revision ${revision} its hash is ${hash}, and the cluster's is ${live.hash}`);
  return { chainId, revision, timeMs, hash };
}

/** Returns undefined if the archive does not reach the revision in time. */
async function waitForRevision(options: VerifyOptions, revision: number): Promise<Choice | undefined> {
  for (let pauses = 0; pauses < PAUSES_MAX; pauses++) {
    const catalog = await readOwnCatalog(options);
    if (chooseNewest(catalog).chain.restorable.end.revision >= revision)
      return chooseChain(
        { ...catalog, timelines: catalog.timelines.slice(-1) },
        { kind: "revision", revision },
      );
    await options.pause();
  }
  return undefined;
}
