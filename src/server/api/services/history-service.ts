/** The server side of the `metastorepb.History` service, which reports commit times and stamps. */

import {
  type CommitTimesRequest,
  encodeCommitTimesResponse,
  encodeStampsResponse,
  type KeyVersion,
  type Stamp,
  type StampsRequest,
} from "../../../codec/index.ts";
import { EMPTY, toUtf8 } from "../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { KvReader } from "../../mvcc/index.ts";
import { FIRST_REVISION } from "../../mvcc/index.ts";
import type { VersionedRecord } from "../../storage/index.ts";
import type { Handlers } from "../dispatch/rpc-table.ts";
import { headerAt } from "../response-header.ts";
import type { CallContext } from "../transport/transport.ts";
import { withDiskReadBudget } from "./kv/disk-reads.ts";
import { waitForResponseTurn } from "./shared/response-turn.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/** Memory for one requested version and the largest stamp, decoded and encoded, in bytes. */
const VERSION_BYTES = 2_048;
/** Number of versions up to which a Stamps response is small, and need not wait for its turn. */
const FEW_VERSIONS = 32;

const noStamp: Stamp = { authorKind: 0, author: "", timeMs: 0, note: "" };

/** Creates the handlers of the History service. */
export function createHistoryService(context: ServiceContext): Handlers<"metastorepb.History"> {
  const { node } = context;
  const commitTimes = async ({ revisions, timeMs }: CommitTimesRequest): Promise<Buffer> => {
    if (revisions.length > limits.commitTimesPerRequestMax) {
      throw new StatusError(
        grpcCode.invalidArgument,
        `the request asks for the commit times of ${revisions.length} revisions, but the limit is ${limits.commitTimesPerRequestMax}`,
      );
    }
    await node.reads.waitForReadIndex();
    const { kv, commitTimes: table } = node;
    const oldestRevision = Math.max(FIRST_REVISION, kv.compactRevision);
    return encodeCommitTimesResponse({
      header: headerAt(kv.currentRevision, node),
      timesMs: revisions.map((revision) => table.timeOf(revision) ?? 0),
      revision: timeMs === 0 ? 0 : (table.revisionAt(timeMs, node.commitTimeProposer.clusterTimeMs()) ?? 0),
      oldestRevision,
      oldestTimeMs: table.timeOf(oldestRevision) ?? 0,
      earliestTimeMs: table.earliestTimeMs ?? 0,
    });
  };
  return {
    CommitTimes: commitTimes,
    Stamps: (request, call) => respondToStamps(context, request, call),
  };
}

async function respondToStamps(
  { node, credentials, memory, config }: ServiceContext,
  { versions }: StampsRequest,
  call: CallContext,
): Promise<Buffer> {
  if (versions.length > limits.stampsPerRequestMax) {
    throw new StatusError(
      grpcCode.invalidArgument,
      `the request asks for the stamps of ${versions.length} versions, but the limit is ${limits.stampsPerRequestMax}`,
    );
  }
  if (versions.some(({ key }) => key === EMPTY)) throw new RequestError("emptyKey");
  if (call.tryHoldRequest?.(versions.length * VERSION_BYTES) === false)
    throw new RequestError("tooManyRequests");
  const { kv, authorizer } = node;
  // A stamp never changes, so the leader is needed only for a revision that this member has not applied.
  if (versions.some(({ revision }) => revision > kv.currentRevision)) await node.reads.waitForReadIndex();
  if (versions.length > FEW_VERSIONS) await waitForResponseTurn({ call, memory });
  await credentials.authorize(
    call,
    (caller) => {
      for (const { key } of versions) authorizer.assertRead({ key, rangeEnd: EMPTY }, caller);
    },
    () => undefined,
  );
  const stamps: Stamp[] = [];
  const changeRevisions: number[] = [];
  for (const version of versions) {
    if (call.isCancelled) throw new StatusError(grpcCode.canceled, "context canceled");
    // The disk engine loads the value with the stamp, so it looks up one version at a time.
    const read = () => latestChangeOf(kv, version);
    const record = await (kv.isInMemory
      ? read()
      : withDiskReadBudget(memory.diskReads.lists, call, config.requestSizeBytesMax, read));
    stamps.push(record?.modRevision === version.revision ? stampOf(record) : noStamp);
    changeRevisions.push(record?.modRevision ?? 0);
  }
  const header = headerAt(kv.currentRevision, node);
  const oldestRevision = Math.max(FIRST_REVISION, kv.compactRevision);
  return encodeStampsResponse({ header, stamps, changeRevisions, oldestRevision });
}

async function latestChangeOf(
  kv: KvReader,
  { key, revision }: KeyVersion,
): Promise<VersionedRecord | undefined> {
  if (revision < FIRST_REVISION || revision > kv.currentRevision) return undefined;
  // A version from before the compact revision is kept if it was still the key's newest at that revision.
  const record = await kv.changeAt(key, Math.max(revision, kv.compactRevision));
  return record !== undefined && record.modRevision <= revision ? record : undefined;
}

function stampOf({ stamp }: VersionedRecord): Stamp {
  return stamp === undefined ? noStamp : { ...stamp, author: toUtf8(stamp.author), note: toUtf8(stamp.note) };
}
