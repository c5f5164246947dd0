/** The route under `/v1/history`, which lists the changes to a key as `metastore history` does. */

import { z } from "zod";
import type { History, HistoryChange } from "../../../../lib/api/rest-types.ts";
import type { JsonStamp } from "../../../../lib/api/stamp.ts";
import { type ByteString, EMPTY } from "../../../../lib/bytes.ts";
import { limits } from "../../../../lib/limits.ts";
import { hexId } from "../../../../lib/text/format.ts";
import { FIRST_REVISION, type KvReader } from "../../../mvcc/index.ts";
import type { VersionedRecord } from "../../../storage/index.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { Operations } from "../../operations.ts";
import { withDiskReadBudget } from "../../services/kv/disk-reads.ts";
import { waitForResponseTurn } from "../../services/shared/response-turn.ts";
import type { CallContext } from "../../transport/transport.ts";
import { invalidRequest } from "./problem.ts";
import { defineRoute, type Route } from "./route.ts";
import {
  flagOption,
  hexIdSchema,
  jsonKey,
  jsonStampOf,
  jsonValue,
  keyFields,
  revisionSchema,
  stampFields,
  valueFields,
} from "./schemas.ts";

export const changeSchema = z
  .object({
    type: z.enum(["put", "delete"]).describe("`delete` also covers the end of the key's lease."),
    revision: z.int().describe("The revision of the change."),
    ...stampFields,
    ...valueFields,
    version: z
      .int()
      .optional()
      .describe("The key's version after a put. It is 1 if the put created the key."),
    lease: hexIdSchema.optional().describe("The lease that a put attached the key to, if any."),
  })
  .meta({ id: "HistoryChange", description: "One put or deletion of a key." });

const historySchema = z
  .object({
    ...keyFields,
    revision: z.int().describe("The revision at which the history was read."),
    changes: z.array(changeSchema).describe("The changes, newest first."),
    next: z.int().optional().describe("The `before` option of the next page. Absent on the last page."),
    compactRevision: z
      .int()
      .optional()
      .describe("Present on the last page if the store is compacted. Earlier changes may be missing."),
  })
  .meta({ id: "History", description: "One page of the changes to a key." });

const getHistory = defineRoute({
  method: "GET",
  path: "/v1/history/{key}",
  id: "getHistory",
  tag: "History",
  summary: "List the changes to a key",
  description:
    "Returns the puts and deletions of a key, newest first, including those from before the key was last deleted. The list is empty if the retained history has no change to the key. A page with large values can have fewer changes than `limit`, so use `next` to detect the last page.",
  rpc: "/etcdserverpb.KV/Range",
  policy: { access: "user", servedBy: "voters" },
  query: z.object({
    limit: z.int().min(1).max(limits.httpListKeysMax).default(100).describe("Maximum number of changes."),
    before: revisionSchema.optional().describe("List only the changes with a lower revision."),
    keysOnly: flagOption("Leave out the values."),
  }),
  responses: { 200: { description: "One page of changes.", schema: historySchema } },
  async handle(request) {
    const { operations, call, key, query, memory, config } = request;
    const { limit, before, keysOnly } = query;
    if (key === "")
      throw invalidRequest("the key is empty", "add the key to the path, as in /v1/history/KEY");
    const options = {
      memory,
      valueBytesMax: config.requestSizeBytesMax,
      waitForTurn: () => waitForResponseTurn(request),
    };
    const page = await readHistory(operations, { key, before, limit, keysOnly }, call, options);
    const { revision, records, more, compactRevision } = page;
    const json: History = {
      ...jsonKey(key),
      revision,
      changes: records.map((record) => jsonChange(record, jsonStampOf(record, operations.node), keysOnly)),
      ...(more && { next: records.at(-1)!.modRevision }),
      ...(compactRevision !== undefined && { compactRevision }),
    };
    return { status: 200, json };
  },
});

export function jsonChange(record: VersionedRecord, stamp: JsonStamp, keysOnly: boolean): HistoryChange {
  const { modRevision: revision, value, version, lease } = record;
  if (record.tombstone) return { type: "delete", revision, ...stamp };
  return {
    type: "put",
    revision,
    ...stamp,
    ...(!keysOnly && jsonValue(value)),
    version,
    ...(lease !== 0n && { lease: hexId(lease) }),
  };
}

export const historyRoutes: readonly Route[] = [getHistory];

/**
 * Factor by which a keys-only page of a key's history may exceed the usual limit on value bytes. It still needs a
 * limit, because the disk engine loads the values even if they are not returned.
 */
const KEYS_ONLY_FACTOR = 16;

export interface HistoryRequest {
  readonly key: ByteString;
  /** Only changes with a lower revision are returned. If undefined, the page starts with the newest change. */
  readonly before: number | undefined;
  /** Maximum number of changes. It must be at least 1. */
  readonly limit: number;
  readonly keysOnly: boolean;
}

interface HistoryOptions {
  readonly memory: ClientMemory;
  /** Maximum size of a value, in bytes (--max-request-bytes). */
  readonly valueBytesMax: number;
  /** Delays the read after it has been authorized. Changes that are made in the meantime are not returned. */
  readonly waitForTurn?: () => Promise<void>;
}

interface HistoryPage {
  /** The store's revision when the read began. */
  readonly revision: number;
  /** The puts and deletions, newest first. Their values are empty if the request has `keysOnly`. */
  readonly records: readonly VersionedRecord[];
  /** True if older changes exist. */
  readonly more: boolean;
  /** The store's compact revision, if this is the last page and a compaction may have removed older changes. */
  readonly compactRevision: number | undefined;
}

/**
 * Returns one page of a key's history, including deletions and the values from before them. The read is
 * linearizable, and the caller must have permission to read the key.
 */
export async function readHistory(
  operations: Operations,
  request: HistoryRequest,
  call: CallContext,
  { memory, valueBytesMax, waitForTurn }: HistoryOptions,
): Promise<HistoryPage> {
  const { node } = operations;
  await node.reads.waitForReadIndex();
  // Besides its contents, a page loads the value that fills it and the value that shows whether more follow.
  const reservedBytes = limits.httpPageBytesMax + 2 * valueBytesMax;
  return await operations.authorizeRead({ key: request.key, rangeEnd: EMPTY }, call, async () => {
    const revision = node.kv.currentRevision;
    await waitForTurn?.();
    const read = () => readPage(node.kv, request, revision);
    return await (node.kv.isInMemory
      ? read()
      : withDiskReadBudget(memory.diskReads.lists, call, reservedBytes, read));
  });
}

async function readPage(
  kv: KvReader,
  { key, before = Number.POSITIVE_INFINITY, limit, keysOnly }: HistoryRequest,
  revision: number,
): Promise<HistoryPage> {
  const records: VersionedRecord[] = [];
  let bytesLeft = limits.httpPageBytesMax * (keysOnly ? KEYS_ONLY_FACTOR : 1);
  let at = Math.min(before - 1, revision);
  // A compaction can advance the compact revision between two lookups.
  while (at >= Math.max(FIRST_REVISION, kv.compactRevision)) {
    const record = await kv.changeAt(key, at);
    if (record === undefined) break;
    if (records.length === limit || bytesLeft <= 0)
      return { revision, records, more: true, compactRevision: undefined };
    records.push(keysOnly ? { ...record, value: EMPTY } : record);
    bytesLeft -= record.value.length;
    at = record.modRevision - 1;
  }
  const compactRevision = kv.compactRevision > FIRST_REVISION ? kv.compactRevision : undefined;
  return { revision, records, more: false, compactRevision };
}
