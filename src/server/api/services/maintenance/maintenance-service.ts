/**
 * Implements the `etcdserverpb.Maintenance` gRPC service: status, alarms, hashes, defragmentation, snapshots,
 * leadership transfer and downgrade requests.
 */

import {
  type AlarmMember,
  type AlarmRequest,
  alarmAction,
  alarmType,
  type DowngradeRequest,
  type DowngradeResponse,
  downgradeAction,
  encodeAlarmResponse,
  encodeDowngradeResponse,
  encodeHashKvResponse,
  encodeHashResponse,
  encodeHeaderOnlyResponse,
  encodeStatusResponse,
  type StatusResponse,
} from "../../../../codec/index.ts";
import { diskStallText } from "../../../../lib/api/member-sample.ts";
import { errorTable, grpcCode, isDiskFull, RequestError, StatusError } from "../../../../lib/errors.ts";
import type { MemberNode } from "../../../node/index.ts";
import { clusterVersionText } from "../../../state/index.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { mapResult } from "../../operations.ts";
import { headerAt } from "../../response-header.ts";
import { ETCD_API_VERSION } from "../../version.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { createSnapshotStream } from "./snapshot-stream.ts";

/**
 * Bytes added to the database sizes in a Status response, so that an empty store does not report 0. etcd's
 * tools divide by the size.
 */
export const EMPTY_STORE_BYTES = 4_096;

/** Creates the handlers of etcd's Maintenance service. */
export function createMaintenanceService(context: ServiceContext): Handlers<"etcdserverpb.Maintenance"> {
  const { node, operations } = context;
  const currentHeader = () => headerAt(node.kv.currentRevision, node);
  operations.metrics.gaugeFrom(
    "etcd_mvcc_db_total_size_in_bytes",
    "Size of the data that counts against the storage quota, in bytes: keys with their history, and leases.",
    () => dbSizeOf(node),
  );
  operations.metrics.gaugeFrom(
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "The part of the total size that a defragmentation would not free, in bytes. It is all of it, because free space never counts against the quota.",
    () => dbSizeOf(node),
  );
  operations.metrics.gaugeFrom(
    "etcd_server_quota_backend_bytes",
    "Effective storage quota, in bytes.",
    () => node.quotaBytes,
  );
  operations.metrics.gaugeFrom(
    "metastore_quota_used_ratio",
    "Used fraction of the storage quota or of the memory limit for leases, whichever is higher. The member logs a warning at 0.8.",
    () => node.quotaUsedRatio,
  );

  return {
    Alarm: (request, call) => {
      const assertPossible = (): void => {
        if (request.action === alarmAction.activate) assertRaisable(request, node);
      };
      return mapResult(
        operations.propose<"alarm">({ kind: "alarm", request }, call, assertPossible),
        (alarms) => encodeAlarmResponse({ header: currentHeader(), alarms }),
      );
    },

    Status: () => encodeStatusResponse(statusOf(node)),

    Defragment: () =>
      node.defragmenter.defragment().then(
        () => encodeHeaderOnlyResponse({ header: undefined }),
        (error: Error) => {
          throw isDiskFull(error) ? new StatusError(grpcCode.resourceExhausted, error.message) : error;
        },
      ),

    /**
     * Handles the Hash RPC, with which clients compare the data of members. It hashes the key-value history,
     * whereas etcd hashes its database file.
     */
    Hash: () =>
      node.kv.hashKv(0).then((read) => encodeHashResponse({ header: currentHeader(), hash: read.hash })),

    HashKV: (request) =>
      node.kv
        .hashKv(request.revision)
        .then((read) => encodeHashKvResponse({ header: currentHeader(), ...read })),

    /**
     * Handles the MoveLeader RPC, which transfers leadership. A follower rejects the request instead of
     * forwarding it to the leader.
     */
    MoveLeader: (request) => {
      if (node.leaderId !== node.memberId) throw new RequestError("notLeader");
      return node.leaderTransfer
        .transferTo(request.targetId)
        .then(() => encodeHeaderOnlyResponse({ header: undefined }));
    },

    Downgrade: (request) => encodeDowngradeResponse(handleDowngrade(request, node)),
    Snapshot: createSnapshotStream(context),
  };
}

/**
 * Handles the Downgrade RPC. Every target version is rejected, because no etcd release can read this server's
 * data directory. A request to cancel a downgrade succeeds.
 */
function handleDowngrade({ action, version }: DowngradeRequest, node: MemberNode): DowngradeResponse {
  // To move to etcd, restore a backup there.
  if (action === downgradeAction.cancel) {
    const [minor = ""] = /^\d+\.\d+/.exec(clusterVersionText(node.clusterVersion)) ?? [];
    return { header: headerAt(node.kv.currentRevision, node), version: minor };
  }
  if (!Object.values<number>(downgradeAction).includes(action))
    throw new StatusError(grpcCode.unknown, "etcdserver: unknown method");
  const isVersion = /^\d+\.\d+(\.\d+([-+][\w.+-]+)?)?$/.test(version);
  throw new RequestError(isVersion ? "downgradeVersionInvalid" : "downgradeVersionMalformed");
}

/** Throws if a request to raise an alarm names an unknown alarm type or an unknown member. */
function assertRaisable({ memberId, alarm }: AlarmRequest, node: MemberNode): void {
  // etcd accepts both. Member id 0 is allowed: it means that the members' data differs and the corrupt member
  // is unknown.
  if (!Object.values<number>(alarmType).includes(alarm)) throw new RequestError("alarmTypeUnknown");
  if (memberId !== 0n && !node.state.membership.list().some(({ id }) => id === memberId))
    throw new RequestError("memberNotFound");
}

/**
 * Returns the size that etcd's status fields and metrics report for the database, in bytes. As in etcd, it includes the
 * history and is what the quota counts. All of it is in use, because a defragmentation frees none of the quota.
 */
export function dbSizeOf(node: Pick<MemberNode, "chargedBytes">): number {
  return EMPTY_STORE_BYTES + node.chargedBytes;
}

/** Returns the response to a Status request. */
export function statusOf(node: MemberNode): StatusResponse {
  const dbSize = dbSizeOf(node);
  return {
    header: headerAt(node.kv.currentRevision, node),
    version: ETCD_API_VERSION,
    dbSize,
    leader: node.leaderId,
    raftIndex: node.raftIndex,
    raftTerm: node.term,
    raftAppliedIndex: node.appliedIndex,
    errors: statusErrors(node),
    dbSizeInUse: dbSize,
    isLearner: node.isLearner,
    storageVersion: clusterVersionText(node.clusterVersion),
    dbSizeQuota: node.quotaBytes,
    downgradeInfo: { enabled: false, targetVersion: "" },
  };
}

/**
 * Returns the `errors` field of a Status response. It lists the active alarms, a stalled disk, and "etcdserver: no leader" if
 * this member knows no leader.
 */
function statusErrors(node: MemberNode): string[] {
  const errors: string[] = node.leaderId === 0n ? [errorTable.noLeader.text] : [];
  for (const alarm of node.state.alarms.list()) errors.push(alarmText(alarm));
  if (node.diskStall !== undefined) errors.push(diskStallText(node.diskStall));
  return errors;
}

function alarmText({ memberId, alarm }: AlarmMember): string {
  const fields: string[] = [];
  if (memberId !== 0n) fields.push(`memberID:${memberId}`);
  if (alarm === alarmType.noSpace) fields.push("alarm:NOSPACE");
  else if (alarm === alarmType.corrupt) fields.push("alarm:CORRUPT");
  else if (alarm !== alarmType.none) fields.push(`alarm:${alarm}`);
  return fields.join(" ");
}
