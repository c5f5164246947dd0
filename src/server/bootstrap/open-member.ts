/**
 * Opens a member's data directory according to its configuration, and runs the checks that must pass before
 * the member takes part in Raft.
 */

import type { Member } from "../../codec/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { removeDurably, writeAtomically } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Config } from "../config/index.ts";
import type { CompactionObserver } from "../mvcc/index.ts";
import { membershipInLog, recoverMembership } from "../state/index.ts";
import {
  DataDir,
  holdsRocksDatabase,
  type MemberIdentity,
  type MemberPaths,
  wasTakenOver,
} from "../storage/index.ts";
import { BootstrapCheck } from "./bootstrap-check.ts";
import type { ClusterStart } from "./cluster-bootstrap.ts";
import { assertEngineAvailable, createEmptyState, createMemberState } from "./create-state.ts";
import { assertOwnDataDir, contradictsInitialCluster } from "./data-dir-checks.ts";
import { assertNoDataLossMarker } from "./data-loss-marker.ts";
import { type OpenedMember, openByFlags } from "./first-start.ts";
import { assertForceable, forceNewCluster, type RecoveredLog } from "./force-new-cluster.ts";
import { migrateMember } from "./migrate-member.ts";
import {
  type InspectedMember,
  type MemberStorage,
  openMemberStorage,
  type StartChecks,
} from "./open-storage.ts";
import { openOrRejoin, startWithoutData } from "./rejoin/empty-start.ts";
import { isOnlyMember, recoverIfNamed, waitAfterRestore } from "./rejoin/sole-survivor.ts";
import type { WaitOptions } from "./rejoin/waiting-member.ts";
import type { StartContext } from "./start-context.ts";

/**
 * Size of a WAL segment. The first segment is filled with zeros at creation, so a larger size would slow down
 * the first start.
 */
const SEGMENT_BYTES = 16 * 1024 * 1024;
/** Timeout for fetching the member list from one peer URL. */
const FETCH_TIMEOUT_MS = 2_000;
/**
 * Timeout for the startup check of whether another process already runs as this member at its peer URL. It is
 * short because every start waits this long if that address drops packets.
 */
const DUPLICATE_PROBE_TIMEOUT_MS = 1_000;

/** The steps of a start that belong to modules above this one. */
export interface StartSteps extends Omit<WaitOptions, "context"> {
  readonly importEtcdDirectory: (options: {
    fs: Fs;
    log: Logger;
    path: string;
    walDir: string | undefined;
    engine: Config["engine"];
  }) => Promise<unknown>;
  readonly assertRestoredMembers: (
    peers: Config["peers"],
    memberId: bigint,
    members: readonly Member[],
  ) => void;
  /** Throws if something outside the data directory, such as a port in use, would fail the start later. */
  readonly assertCanServe: () => Promise<void>;
}

/**
 * Opens the member's storage, creating it if the data directory is new and importing it if etcdutl restored
 * it.
 *
 * @param onFailure - Called if the disk fails later.
 * @throws UsageError, for example if the flags conflict with the cluster or with the data directory.
 * @throws StorageFailure if the data cannot be read or written.
 */
export async function openMember(
  context: StartContext,
  steps: StartSteps,
  onFailure: (failure: Error) => void,
): Promise<OpenedMember & { readonly bootstrapCheck: BootstrapCheck }> {
  const { config, clock, fs, log, metrics, failpointHooks, queryMembers, embedding } = context;
  const { engine, dataDir, walDir, cacheSizeBytes } = config;
  if (await DataDir.holdsEtcd(fs, dataDir)) {
    await assertEngineAvailable(engine);
    await steps.assertCanServe();
    await steps.importEtcdDirectory({ fs, log: log.forModule("storage"), path: dataDir, walDir, engine });
  }
  const compactionObserver: CompactionObserver = {
    compactionBatchStarted: () => failpointHooks?.compactionBatchStarted(),
    compactionFinished(durationMs, recordsRemoved, compactRevision) {
      failpointHooks?.compactionFinished();
      const fields = { compactRevision, recordsRemoved, tookMs: Math.round(durationMs) };
      log.forModule("compactor").info("finished scheduled compaction", fields);
    },
  };
  const stateOptions = {
    kind: engine,
    cacheSizeBytes,
    memoryBytes: config.memory.storeBytes,
    config,
    clock,
    compactionObserver,
    onRewriteSkipped: (error: Error) => log.warn(error.message),
    onFailure,
  };
  const checks: StartChecks = {
    emptyState: () => createEmptyState(stateOptions),
    async readDatabase(path) {
      if (!(await holdsRocksDatabase(fs, path))) return undefined;
      const member = await createMemberState({ ...stateOptions, path, isReadOnly: true });
      await member.close(false);
      return member;
    },
    async assertStartable(found) {
      // A pristine directory holds nothing of value, and may yet be re-created with other ids (see `recoverLog`).
      if (!found.isPristine) await assertOwnMember(context, found, steps);
      await steps.assertCanServe();
    },
    migrate: (directory, found) =>
      migrateMember(context, directory, found, {
        openState: (path) => createMemberState({ ...stateOptions, path }),
        assertStartable: checks.assertStartable,
      }),
  };
  const open = (identify: () => Promise<MemberIdentity>): Promise<MemberStorage> =>
    openMemberStorage({
      fs,
      clock,
      log: log.forModule("storage"),
      path: dataDir,
      walDir,
      engine,
      onFailure,
      checks,
      async identify() {
        await assertEngineAvailable(engine);
        const identity = await identify();
        await steps.assertCanServe();
        return identity;
      },
      openState: (path, _engine, activity) => createMemberState({ ...stateOptions, path, activity, metrics }),
      segmentBytes: embedding?.segmentBytes ?? SEGMENT_BYTES,
      capacity: config.memory,
      changeLog: config.changeLog,
      metrics,
    });
  const bootstrapCheck = new BootstrapCheck(config.peers, (urls) => queryMembers(urls, FETCH_TIMEOUT_MS));
  const decide = async (): Promise<ClusterStart> => {
    if (config.forceNewCluster) throw noDataToForceError(dataDir);
    if (config.peers.mismatch !== undefined) throw config.peers.mismatch.error;
    if (!config.peers.isRejoining) return await bootstrapCheck.decide();
    // A member that cannot serve must not change the cluster.
    await steps.assertCanServe();
    return await startWithoutData({ ...steps, context });
  };
  const opened = await (config.peers.isRejoining ? openOrRejoin : openByFlags)(open, decide);
  return { ...opened, bootstrapCheck };
}

/**
 * Saves the generated certificates, and returns the Raft log with which the member starts. With --force-new-cluster
 * or --recover-from, this appends log entries that remove all other members. That cannot be undone, so it comes last.
 *
 * @param failure - A promise that resolves with an error if the disk fails. A disk failure while those
 *   entries are being appended makes this function throw.
 * @throws UsageError if the directory is pristine and fails a check. `openMember` has checked any other directory.
 */
export async function recoverLog(
  context: StartContext,
  storage: MemberStorage,
  failure: Promise<Error>,
  steps: StartSteps,
): Promise<RecoveredLog> {
  const { config, clock, fs, log, tls } = context;
  if (storage.isPristine) await assertOwnMember(context, storage, steps);
  await tls.saveGenerated();
  const removeOthers = () =>
    forceNewCluster({ storage, clock, prng: context.prng, log: log.forModule("storage"), failure });
  const { dataLossMarker, forcedMarker } = storage.paths;
  if (!(await mustForce(config, fs, storage.paths))) {
    if (config.forceNewCluster)
      log.warn(
        "ignoring --force-new-cluster, which has already taken effect; to use it again, first start once without it",
      );
    else if ((await fs.stat(forcedMarker)) !== undefined) await removeDurably(fs, forcedMarker);
    if (isRestoredForRejoin(config, storage)) await waitAfterRestore({ ...steps, context }, storage);
    return await recoverIfNamed({ ...steps, context }, storage, removeOthers);
  }
  await removeDurably(fs, dataLossMarker);
  const recovered = await removeOthers();
  // After a crash before this write, the next start repeats the recovery. No member can have been added by then.
  await writeAtomically(fs, forcedMarker, new Uint8Array(0));
  log.forModule("storage").warn("--force-new-cluster removed all other members", {
    index: storage.state.appliedIndex,
    revision: storage.state.store.currentRevision,
  });
  return recovered;
}

/** Returns whether --force-new-cluster is set, and has not acted since the last start without it. */
async function mustForce(config: Config, fs: Fs, { forcedMarker }: MemberPaths): Promise<boolean> {
  return config.forceNewCluster && (await fs.stat(forcedMarker)) === undefined;
}

/**
 * Throws UsageError unless the data directory belongs to this member, no other process runs as this member, and
 * --force-new-cluster is possible if it is set. Changes nothing.
 */
async function assertOwnMember(
  { config, fs, log, queryMembers }: StartContext,
  found: InspectedMember,
  { assertRestoredMembers }: StartSteps,
): Promise<void> {
  const { identity, state, opened, paths } = found;
  // A member restored by etcdutl is often started without --initial-cluster. Flags that list no peers are not
  // a conflict then.
  const isImportedWithoutPeerFlags =
    config.peers.members.length === 1 && (await wasTakenOver(fs, config.dataDir));
  if (isFirstStartOfRestored(found) && !isImportedWithoutPeerFlags && !isRestoredForRejoin(config, found)) {
    assertRestoredMembers(config.peers, identity.memberId, state.membership.list());
  }
  const probeMembers = (urls: readonly string[]) => queryMembers(urls, DUPLICATE_PROBE_TIMEOUT_MS);
  const recorded = recoverMembership(state, opened.entries, opened.hardState.commit);
  await assertOwnDataDir(config.dataDir, config.peers.self, identity, recorded, probeMembers);
  // With --rejoin, the listed members are expected to join a member that is alone.
  if (
    !config.peers.isRejoining &&
    contradictsInitialCluster(config.peers, identity.memberId, membershipInLog(state, opened.entries))
  ) {
    log.warn(
      "--initial-cluster is ignored, because the data directory belongs to a cluster without the listed members; to join them, stop this member and move its data directory aside",
      { path: config.dataDir, members: recorded.members.flatMap(({ peerUrls }) => peerUrls) },
    );
  }
  if (await mustForce(config, fs, paths))
    await assertForceable(found, (urls) => queryMembers(urls, FETCH_TIMEOUT_MS));
  else await assertNoDataLossMarker(fs, paths, { ...config.peers.self, id: identity.memberId });
}

/**
 * Returns the error for using --force-new-cluster with an empty data directory. Starting an empty cluster
 * instead would hide from the operator that no data was recovered.
 */
function noDataToForceError(path: string): UsageError {
  return new UsageError(
    `cannot use --force-new-cluster: ${path} contains no member data`,
    "Set --data-dir to the directory of the surviving member. To create an empty cluster, remove --force-new-cluster.",
  );
}

/** Returns whether this is the first start of a restored cluster of one member, which the listed members are to join. */
function isRestoredForRejoin({ peers }: Config, found: InspectedMember): boolean {
  return peers.isRejoining && isFirstStartOfRestored(found) && isOnlyMember(found.state, peers);
}

/**
 * Returns whether this is the member's first start after a restore from a backup. A new member that has stopped right after
 * receiving its first snapshot has no entries and no name either, but its cluster has begun its timeline.
 */
function isFirstStartOfRestored({ opened, identity, state }: InspectedMember): boolean {
  const isAtSnapshot = opened.snapshotRecord !== undefined && opened.entries.length === 0;
  return isAtSnapshot && state.timelines.isPending && state.membership.get(identity.memberId)?.name === "";
}
