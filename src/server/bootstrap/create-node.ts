/** Constructs a member's peer network and node from its configuration and opened storage. */

import type { Member } from "../../codec/index.ts";
import type { Logger } from "../../lib/logger.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { createStatusReport, ETCD_API_VERSION } from "../api/index.ts";
import { MemberNode, unknownIdentityInfo } from "../node/index.ts";
import { createPeerNetwork, createRejoinClient, PeerMetrics, type SocketPeerNetwork } from "../peer/index.ts";
import { clusterVersionKnown } from "../state/index.ts";
import { WatchHub, watchCatchUpLimits } from "../watch/index.ts";
import { newClusterOf } from "./cluster-bootstrap.ts";
import { writeDataLossMarker } from "./data-loss-marker.ts";
import type { OpenedMember } from "./first-start.ts";
import type { RecoveredLog } from "./force-new-cluster.ts";
import { memberIdGenerator } from "./ids.ts";
import { JoinHandler } from "./rejoin/join-handler.ts";
import type { StartContext } from "./start-context.ts";

/**
 * Starts listening for connections from other members. Rejects if an address cannot be bound.
 *
 * @param node - Returns this member's Raft node, or undefined if the node has not been created yet.
 */
export function openNetwork(
  { config, connectionClock: clock, fs, prng, log, metrics, tls }: StartContext,
  { storage: { identity, state, paths }, begin }: OpenedMember,
  node: () => MemberNode | undefined,
): Promise<SocketPeerNetwork> {
  // A founder has no log while it waits for the others. One of them may need the list to join.
  const founders = (begin?.kind === "bootstrap" ? begin.members : []).map(
    ({ id, peerUrls }): Member => ({
      id,
      peerUrls: [...peerUrls],
      name: "",
      clientUrls: [],
      isLearner: false,
    }),
  );
  const members = (): readonly Member[] => {
    const applied = node()?.state.membership.list() ?? [];
    return applied.length > 0 ? applied : founders;
  };
  return createPeerNetwork({
    identity,
    clock,
    prng,
    log: log.forModule("peer"),
    tls: tls.peer,
    config,
    isIdFromFlags: newClusterOf(config.peers).identity.memberId === identity.memberId,
    markSuperseded: () =>
      writeDataLossMarker(fs, paths).catch((error: unknown) =>
        log.warn(
          "could not record in the data directory that this member has lost its data; do not restart it with this directory, or it may serve an empty store",
          { error },
        ),
      ),
    serverVersion: ETCD_API_VERSION,
    versionKnown: clusterVersionKnown,
    status: () => ({
      members,
      isRemoved: (id) => node()?.identityInfo.isRemoved(id) ?? false,
      clusterVersion: node()?.versionUpgrade.requiredVersion ?? state.clusterVersion,
      identityInfo: node()?.identityInfo ?? unknownIdentityInfo,
      isHealthy: (node()?.leaderId ?? 0n) !== 0n,
      hasLeaderContact: node()?.hasLeaderContact ?? false,
    }),
    rejoin: new JoinHandler(config, identity.clusterId, node, createRejoinClient(tls.peer, clock)),
    metrics: new PeerMetrics(metrics, identity.memberId, config.heartbeatIntervalMs),
  });
}

/**
 * Returns a logger that logs info messages at debug level. It is used for Raft's messages, so that the
 * console is not cluttered with every vote of an election.
 */
function demoteInfoToDebug(log: Logger): Logger {
  return { ...log, info: log.debug };
}

/**
 * Creates the object that runs this member's Raft loop and applies its log, without starting it. `onFatal` is
 * called if an error forces the member to stop.
 */
export function createNode(
  { config, clock, prng, log, metrics, failpointHooks }: StartContext,
  { storage, begin }: OpenedMember,
  { hardState, entries }: RecoveredLog,
  network: SocketPeerNetwork,
  onFatal: (error: Error) => void,
): MemberNode {
  const { opened, snapshots, diskActivity } = storage;
  const { store } = storage.state;
  const watchHub = new WatchHub({
    source: store.watchSource,
    metrics,
    clock,
    prng,
    catchUp: watchCatchUpLimits,
    progressIntervalMs: config.watchProgressIntervalMs,
    watcherBytesMax: config.memory.watcherBytes,
  });
  if (failpointHooks !== undefined) store.onCommit(() => failpointHooks.revisionWritten());
  store.onCommit((revision, records) => watchHub.notify(revision, records));
  const node = new MemberNode(
    config,
    {
      clock,
      prng,
      timelineSecret: secretBytes(16).toString("hex"),
      log: log.forModule("node"),
      raftLog: config.log.format === "console" ? demoteInfoToDebug(log.forModule("raft")) : undefined,
      network,
      watchHub,
      newMemberId: memberIdGenerator(clock),
      metrics,
      failpoints: failpointHooks,
      onFatal,
    },
    {
      ...storage,
      wal: failpointHooks?.log(opened.wal, diskActivity) ?? opened.wal,
      committedLog: opened.wal,
      snapshots: failpointHooks?.snapshots(snapshots) ?? snapshots,
    },
    {
      recovered: { hardState, entries, snapshot: opened.snapshotRecord },
      bootstrap: begin?.kind === "bootstrap" ? begin.changes : undefined,
      initialPeers: begin === undefined || begin.kind === "restart" ? [] : begin.members,
    },
  );
  node.createStatusReport = () => createStatusReport(node, (names) => metrics.renderFamilies(names));
  return node;
}
