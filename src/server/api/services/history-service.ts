/** The server side of the `metastorepb.History` service, which reports past changes and states, with their times and authors. */

import {
  type ChangesRequest,
  type CommitTimesRequest,
  encodeAuthChangesResponse,
  encodeChangeLogUsageResponse,
  encodeChangesResponse,
  encodeCommitTimesResponse,
  encodePastRangeResponse,
  encodeReadableRangesResponse,
  encodeStampsResponse,
  type KeyVersion,
  type PastRangeRequest,
  type Stamp,
  type StampsRequest,
} from "../../../codec/index.ts";
import { largestPrefixes } from "../../../history/change-files/index.ts";
import { isOperationFilter } from "../../../lib/api/change-query.ts";
import { EMPTY, toUtf8 } from "../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { MissingChangesError } from "../../change-log/index.ts";
import { FIRST_REVISION } from "../../mvcc/index.ts";
import type { VersionedRecord } from "../../storage/index.ts";
import type { Handlers } from "../dispatch/rpc-table.ts";
import { headerAt } from "../response-header.ts";
import type { CallContext } from "../transport/transport.ts";
import { respondToForget } from "./forget.ts";
import {
  type HistoryCall,
  readableRanges,
  readChangePage,
  readRangeAt,
  revisionAt,
  withHistory,
  withHistoryBudget,
} from "./history-reads.ts";
import { withDiskReadBudget } from "./kv/disk-reads.ts";
import { waitForResponseTurn } from "./shared/response-turn.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/** Memory for one requested version and the largest stamp, decoded and encoded, in bytes. */
const VERSION_BYTES = 2_048;
/** Number of versions up to which a Stamps response is small, and need not wait for its turn. */
const FEW_VERSIONS = 32;

/** No revision has this many changes. */
const SUB_END = 2 ** 31;

const noStamp: Stamp = { authorKind: 0, author: "", timeMs: 0, note: "" };

/** The values of `ChangesRequest.type`. */
const changeTypes = [undefined, "put", "delete"] as const;

/** Creates the handlers of the History service. */
export function createHistoryService(context: ServiceContext): Handlers<"metastorepb.History"> {
  return {
    Changes: (request, call) => respondToChanges(context, request, call),
    ReadableRanges: async (range, call) => {
      const { node } = context;
      const ranges = await readableRanges({ ...context, call }, range);
      return encodeReadableRangesResponse({ header: headerAt(node.kv.currentRevision, node), ranges });
    },
    PastRange: (request, call) => respondToPastRange(context, request, call),
    AuthChanges: (_request, call) => respondToAuthChanges(context, call),
    ChangeLogUsage: (_request, call) => respondToChangeLogUsage({ ...context, call }),
    Forget: (request, call) => respondToForget(context, request, call),
    CommitTimes: (request, call) => respondToCommitTimes({ ...context, call }, request),
    Stamps: (request, call) => respondToStamps(context, request, call),
  };
}

async function respondToChanges(
  context: ServiceContext,
  request: ChangesRequest,
  call: CallContext,
): Promise<Buffer> {
  assertValidChanges(request);
  const { node } = context;
  const history = { ...context, call };
  const { revision, ...page } = await withHistory(history, request.ranges, async () => {
    const revision = node.kv.currentRevision;
    const result = await readChangePage(history, {
      ...request,
      from: request.fromRevision,
      to: request.toRevision || revision,
      isOldestFirst: request.oldestFirst,
      only: changeTypes[request.type],
      hasPrevious: request.prevKv,
      limit: request.limit || Number.POSITIVE_INFINITY,
      sizeBytesMax: limits.changePageBytesMax,
    });
    return { ...result, revision };
  });
  return encodeChangesResponse({ header: headerAt(revision, node), ...page });
}

function assertValidChanges(request: ChangesRequest): void {
  const { ranges, authors, note, operation, type, start } = request;
  const reject = (problem: string): never => {
    throw new StatusError(grpcCode.invalidArgument, `invalid request for changes: ${problem}`);
  };
  if (ranges.length === 0 || ranges.length > limits.changeFiltersMax)
    reject(`it has ${ranges.length} ranges, but needs from 1 to ${limits.changeFiltersMax}`);
  if (authors.length > limits.changeFiltersMax)
    reject(`it has ${authors.length} authors, but the limit is ${limits.changeFiltersMax}`);
  if (note.length > limits.noteBytesMax) reject(`a note has at most ${limits.noteBytesMax} bytes`);
  if (operation && !isOperationFilter(operation)) reject("its operation is not the ID of one");
  if (type >= changeTypes.length) reject(`${type} is not a type of change`);
  const numbers = [
    request.fromRevision,
    request.toRevision,
    request.limit,
    start?.revision ?? 0,
    start?.sub ?? 0,
  ];
  if (numbers.some((number) => number < 0)) reject("a revision, limit or position is negative");
  if ((start?.sub ?? 0) >= SUB_END) reject("its start is not the end of a page");
}

async function respondToPastRange(
  context: ServiceContext,
  request: PastRangeRequest,
  call: CallContext,
): Promise<Buffer> {
  const { node } = context;
  const history = { ...context, call };
  if (request.revision < 0 || request.limit < 0)
    throw new StatusError(grpcCode.invalidArgument, "the revision and the limit must not be negative");
  const response = await withHistory(history, [request], async () => {
    const { currentRevision } = node.kv;
    const empty = { header: headerAt(currentRevision, node), gap: undefined, excluded: EMPTY };
    try {
      return {
        ...empty,
        ...(await readRangeAt(history, { ...request, revision: request.revision || currentRevision })),
      };
    } catch (error) {
      if (!(error instanceof MissingChangesError)) throw error;
      return { ...empty, records: [], more: false, count: -1, gap: error.gap, excluded: error.excluded };
    }
  });
  return encodePastRangeResponse(response);
}

async function respondToAuthChanges(
  { node, operations, memory }: ServiceContext,
  call: CallContext,
): Promise<Buffer> {
  await node.reads.waitForReadIndex();
  await waitForResponseTurn({ call, memory });
  return await operations.asRoot(call, () =>
    encodeAuthChangesResponse({
      header: headerAt(node.kv.currentRevision, node),
      records: { ...node.authorizer.users.records(), tokenKey: EMPTY, revoked: undefined },
    }),
  );
}

async function respondToChangeLogUsage(history: HistoryCall): Promise<Buffer> {
  const { operations, call } = history;
  const { node } = operations;
  const { directory, files, firstRevision } = node.changeLog;
  const kept = files.filter(({ from }) => from >= firstRevision);
  await operations.asRoot(call, () => undefined);
  const largest = await withHistoryBudget(history, () => largestPrefixes(directory, kept));
  return encodeChangeLogUsageResponse({ header: headerAt(node.kv.currentRevision, node), largest });
}

async function respondToCommitTimes(
  history: HistoryCall,
  { revisions, timeMs }: CommitTimesRequest,
): Promise<Buffer> {
  const { node } = history.operations;
  if (revisions.length > limits.commitTimesPerRequestMax) {
    throw new StatusError(
      grpcCode.invalidArgument,
      `the request asks for the commit times of ${revisions.length} revisions, but the limit is ${limits.commitTimesPerRequestMax}`,
    );
  }
  await node.reads.waitForReadIndex();
  const { kv, commitTimes: table, changeLog } = node;
  const oldestRevision = Math.max(FIRST_REVISION, kv.compactRevision);
  const known = {
    header: headerAt(kv.currentRevision, node),
    timesMs: revisions.map((revision) => table.timeOf(revision) ?? 0),
    oldestRevision,
    oldestTimeMs: table.timeOf(oldestRevision) ?? 0,
  };
  const revision = timeMs === 0 ? 0 : ((await revisionAt(history, timeMs)) ?? 0);
  const loggedMs = revisions.some((each) => each < oldestRevision)
    ? await withHistoryBudget(history, () => changeLog.timesOf(revisions))
    : [];
  const { reach } = changeLog;
  return encodeCommitTimesResponse({
    ...known,
    timesMs: known.timesMs.map((knownMs, index) => knownMs || (loggedMs[index] ?? 0)),
    revision,
    earliestTimeMs: reach.timeMs,
    earliestRevision: reach.revision,
  });
}

async function respondToStamps(
  { node, operations, credentials, memory, config }: ServiceContext,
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
  const grantRevisions = await credentials.authorize(
    call,
    (caller) => {
      for (const { key } of versions) authorizer.assertRead({ key, rangeEnd: EMPTY }, caller);
    },
    (caller) => versions.map(({ key }) => authorizer.grantRevisionOf({ key, rangeEnd: EMPTY }, caller)),
  );
  const stamps: Stamp[] = [];
  for (const [index, version] of versions.entries()) {
    if (call.isCancelled) throw new StatusError(grpcCode.canceled, "context canceled");
    const record = await recordOf(
      { operations, memory, config, call },
      version,
      grantRevisions[index] as number,
    );
    stamps.push(record?.modRevision === version.revision ? stampOf(record) : noStamp);
  }
  return encodeStampsResponse({ header: headerAt(kv.currentRevision, node), stamps });
}

/** Returns the key's record of that revision if there is one, and otherwise any other record or undefined. */
async function recordOf(
  history: HistoryCall,
  { key, revision }: KeyVersion,
  grantRevision: number,
): Promise<VersionedRecord | undefined> {
  const { operations, memory, config, call } = history;
  const { kv } = operations.node;
  if (revision < FIRST_REVISION || revision > kv.currentRevision) return undefined;
  // A version from before the compaction or the grant can be read if it was still the key's newest at that revision.
  const read = async () => await kv.changeAt(key, Math.max(revision, kv.compactRevision, grantRevision));
  // The disk engine loads the value with the stamp, so it looks up one version at a time.
  const record = await (kv.isInMemory
    ? read()
    : withDiskReadBudget(memory.diskReads.lists, call, config.requestSizeBytesMax, read));
  if (revision <= grantRevision) return record?.tombstone ? undefined : record;
  if (record?.modRevision === revision || revision > kv.compactRevision) return record;
  const query = { ranges: [{ key, rangeEnd: EMPTY }], from: revision, to: revision, keysOnly: true };
  const { changes } = await withHistoryBudget(history, () =>
    readChangePage(history, { ...query, limit: 1, sizeBytesMax: limits.changePageBytesMax }),
  );
  return changes.at(-1)?.record;
}

function stampOf({ stamp }: VersionedRecord): Stamp {
  return stamp === undefined ? noStamp : { ...stamp, author: toUtf8(stamp.author), note: toUtf8(stamp.note) };
}
