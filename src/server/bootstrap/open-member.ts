/**
 * Opens a member's data directory according to its configuration, and runs the checks that must pass before
 * the member takes part in Raft.
 */

import type { Member } from "../../codec/index.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Config } from "../config/index.ts";
import type { StoreObserver } from "../mvcc/index.ts";
import { recoverMembership } from "../state/index.ts";
import { DataDir, type MemberIdentity, wasTakenOver } from "../storage/index.ts";
import { BootstrapCheck } from "./bootstrap-check.ts";
import type { ClusterStart } from "./cluster-bootstrap.ts";
import { assertEngineAvailable, createMemberState } from "./create-state.ts";
import { assertOwnDataDir } from "./data-dir-checks.ts";
import { checkDataLossMarker } from "./data-loss-marker.ts";
import { type OpenedMember, openByFlags } from "./first-start.ts";
import { forceNewCluster, type RecoveredLog } from "./force-new-cluster.ts";
import { type MemberStorage, openMemberStorage } from "./open-storage.ts";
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

/**
 * Opens the member's storage, creating it if the data directory is new and importing it if etcdutl restored
 * it.
 *
 * @param onFailure - Called if the disk fails later.
 * @throws UsageError, for example if the flags conflict with the cluster or with the data directory.
 * @throws StorageFailure if the data cannot be read or written.
 */
export async function openMember(
  { config, clock, fs, log, metrics, failpointHooks, queryMembers, embedding }: StartContext,
  importEtcdDirectory: (options: {
    fs: Fs;
    log: Logger;
    path: string;
    walDir: string | undefined;
    engine: Config["engine"];
  }) => Promise<unknown>,
  onFailure: (failure: Error) => void,
): Promise<OpenedMember & { readonly bootstrapCheck: BootstrapCheck }> {
  const { engine, dataDir, walDir, cacheSizeBytes, compactionThrottle } = config;
  if (await DataDir.holdsEtcd(fs, dataDir)) {
    await assertEngineAvailable(engine);
    await importEtcdDirectory({ fs, log: log.forModule("storage"), path: dataDir, walDir, engine });
  }
  const observer: StoreObserver = {
    ...metrics.timings,
    compactionBatchStarted: () => failpointHooks?.compactionBatchStarted(),
    compactionFinished(durationMs, recordsRemoved, compactRevision) {
      failpointHooks?.compactionFinished();
      metrics.timings.compactionFinished(durationMs, recordsRemoved, compactRevision);
      const fields = { compactRevision, recordsRemoved, tookMs: Math.round(durationMs) };
      log.forModule("compactor").info("finished scheduled compaction", fields);
    },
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
      identify: () => assertEngineAvailable(engine).then(identify),
      openState: (path, _engine, activity) =>
        createMemberState({
          kind: engine,
          path,
          activity,
          cacheSizeBytes,
          memoryBytes: config.memory.storeBytes,
          compactionThrottle,
          clock,
          observer,
          onWritten: metrics.timings.databaseWritten,
          onRewriteSkipped: (error) => log.warn(error.message),
          onFailure,
        }),
      segmentBytes: embedding?.segmentBytes ?? SEGMENT_BYTES,
      capacity: config.memory,
      onSync: metrics.timings.walSynced,
    });
  const bootstrapCheck = new BootstrapCheck(config.peers, (urls) => queryMembers(urls, FETCH_TIMEOUT_MS));
  const decide = (): Promise<ClusterStart> => {
    if (config.forceNewCluster) throw noDataToForceError(dataDir);
    if (config.peers.mismatch !== undefined) throw config.peers.mismatch.error;
    return bootstrapCheck.decide();
  };
  return { ...(await openByFlags(open, decide)), bootstrapCheck };
}

/**
 * Returns the Raft log with which the member starts. First checks that the data directory belongs to this
 * member, and that no other process is running with this member's id.
 *
 * With --force-new-cluster, this also appends log entries that remove all other members.
 *
 * @param failure - A promise that resolves with an error if the disk fails. A disk failure while those
 *   entries are being appended makes this function throw.
 * @throws UsageError if a check fails.
 */
export async function recoverLog(
  context: StartContext,
  storage: MemberStorage,
  failure: Promise<Error>,
  assertRestoredMembers: (peers: Config["peers"], memberId: bigint, members: readonly Member[]) => void,
): Promise<RecoveredLog> {
  const { config, clock, fs, log, queryMembers } = context;
  const { identity, state } = storage;
  // A member restored by etcdutl is often started without --initial-cluster. Flags that list no peers are not
  // a conflict then.
  const isImportedWithoutPeerFlags =
    config.peers.members.length === 1 && (await wasTakenOver(fs, config.dataDir));
  if (isFirstStartOfRestored(storage) && !isImportedWithoutPeerFlags) {
    assertRestoredMembers(config.peers, identity.memberId, state.membership.list());
  }
  const probeMembers = (urls: readonly string[]) => queryMembers(urls, DUPLICATE_PROBE_TIMEOUT_MS);
  const fetchMembers = (urls: readonly string[]) => queryMembers(urls, FETCH_TIMEOUT_MS);
  const recorded = recoverMembership(state, storage.opened.entries, storage.opened.hardState.commit);
  await assertOwnDataDir(config.dataDir, config.peers.self, identity, recorded, probeMembers);
  await checkDataLossMarker(
    fs,
    storage.paths,
    { ...config.peers.self, id: identity.memberId },
    config.forceNewCluster,
  );
  // This runs last, so that a rejected start leaves the membership in the log unchanged.
  return await forceNewCluster({
    isForced: config.forceNewCluster,
    storage,
    clock,
    log: log.forModule("storage"),
    fetchMembers,
    failure,
  });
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

/** Returns whether this is the member's first start after a restore from a backup. */
function isFirstStartOfRestored({ opened, identity, state }: MemberStorage): boolean {
  const isAtSnapshot = opened.snapshotRecord !== undefined && opened.entries.length === 0;
  return isAtSnapshot && state.membership.get(identity.memberId)?.name === "";
}
