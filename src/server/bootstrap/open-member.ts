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

/** Small enough that a new member starts in a moment: its first segment is written out in zeros. */
const SEGMENT_BYTES = 16 * 1024 * 1024;
/** For each peer URL that is asked who the members are. */
const FETCH_TIMEOUT_MS = 2_000;
/** Each start of a member whose own address swallows what comes takes so much longer. */
const TWIN_TIMEOUT_MS = 1_000;

/**
 * The data of the member that the flags name, made where there is none; `onFailure`: its disk broke. Throws UsageError when the
 * flags and the cluster disagree, and StorageFailure.
 */
export async function openMember(
  { config, clock, fs, log, metrics, failing, askMembers }: StartContext,
  takeOver: (options: { fs: Fs; log: Logger; path: string; engine: Config["engine"] }) => Promise<unknown>,
  onFailure: (failure: Error) => void,
): Promise<OpenedMember & { readonly bootstrapCheck: BootstrapCheck }> {
  const { engine, dataDir, cacheSizeBytes, compactionThrottle } = config;
  if (await DataDir.holdsEtcd(fs, dataDir)) {
    await assertEngineAvailable(engine);
    await takeOver({ fs, log: log.forModule("storage"), path: dataDir, engine });
  }
  const observer: StoreObserver = {
    ...metrics.timings,
    compactionBatchStarted: () => failing?.compactionBatchStarted(),
    compactionFinished(durationMs, recordsRemoved, compactRevision) {
      failing?.compactionFinished();
      metrics.timings.compactionFinished(durationMs, recordsRemoved, compactRevision);
      const fields = { compactRevision, recordsRemoved, tookMs: Math.round(durationMs) };
      log.forModule("compactor").info("finished scheduled compaction", fields);
    },
  };
  const open = (identify: () => Promise<MemberIdentity>): Promise<MemberStorage> =>
    openMemberStorage({
      ...{ fs, clock, log: log.forModule("storage"), path: dataDir, engine, onFailure },
      identify: () => assertEngineAvailable(engine).then(identify),
      openState: (path) =>
        createMemberState({
          kind: engine,
          path,
          cacheSizeBytes,
          memoryBytes: config.memory.storeBytes,
          compactionThrottle,
          clock,
          observer,
          onWritten: metrics.timings.databaseWritten,
          onRewriteSkipped: (error) => log.warn(error.message),
          onFailure,
        }),
      segmentBytes: SEGMENT_BYTES,
      capacity: config.memory,
      onSync: metrics.timings.walSynced,
    });
  const bootstrapCheck = new BootstrapCheck(config.peers, (urls) => askMembers(urls, FETCH_TIMEOUT_MS));
  const decide = (): Promise<ClusterStart> => {
    if (config.forceNewCluster) throw nothingToForce(dataDir);
    return bootstrapCheck.decide();
  };
  return { ...(await openByFlags(open, decide)), bootstrapCheck };
}

/**
 * What the log holds, once it is sure that the directory is this member's and no other process runs on it. With
 * --force-new-cluster the log makes a cluster of this member alone; `failure` resolves when its disk breaks meanwhile. Throws
 * UsageError, and that failure.
 */
export async function recoverLog(
  context: StartContext,
  storage: MemberStorage,
  failure: Promise<Error>,
  refuseOtherMembers: (peers: Config["peers"], memberId: bigint, members: readonly Member[]) => void,
): Promise<RecoveredLog> {
  const { config, clock, fs, log, askMembers } = context;
  const { identity, state } = storage;
  // After etcdutl a member is commonly started without --initial-cluster: flags that name no others contradict nothing.
  const isUntold = config.peers.members.length === 1 && (await wasTakenOver(fs, config.dataDir));
  if (isFirstStartOfRestored(storage) && !isUntold) {
    refuseOtherMembers(config.peers, identity.memberId, state.membership.list());
  }
  const ask = (urls: readonly string[]) => askMembers(urls, TWIN_TIMEOUT_MS);
  const fetchMembers = (urls: readonly string[]) => askMembers(urls, FETCH_TIMEOUT_MS);
  const past = recoverMembership(state, storage.opened.entries, storage.opened.hardState.commit);
  await assertOwnDataDir(config.dataDir, config.peers.self, identity, past, ask);
  await checkDataLossMarker(
    fs,
    storage.paths,
    { ...config.peers.self, id: identity.memberId },
    config.forceNewCluster,
  );
  // Who is refused is as before: the others are not gone from its log.
  return await forceNewCluster({
    ...{ isForced: config.forceNewCluster, storage, clock, log: log.forModule("storage") },
    ...{ fetchMembers, failure },
  });
}

/** A new cluster in place of the data that somebody wants to save would be the opposite of that. */
function nothingToForce(path: string): UsageError {
  return new UsageError(
    `--force-new-cluster: no member's data is in ${path}`,
    "Name the --data-dir of the member that is left. To begin anew without data leave the flag out.",
  );
}

/** It begins with a snapshot and has told nobody its name. */
function isFirstStartOfRestored({ opened, identity, state }: MemberStorage): boolean {
  const isAtSnapshot = opened.snapshotRecord !== undefined && opened.entries.length === 0;
  return isAtSnapshot && state.membership.get(identity.memberId)?.name === "";
}
