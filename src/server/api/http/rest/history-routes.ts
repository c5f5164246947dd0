/** The route under `/v1/history`, which lists the changes to a key as `metastore history` does. */

import { z } from "zod";
import { limits } from "../../../../lib/limits.ts";
import type { History, HistoryChange } from "../../../../lib/rest/types.ts";
import type { VersionedRecord } from "../../../storage/index.ts";
import { readHistory } from "../../services/key-history.ts";
import { invalidRequest } from "./problem.ts";
import { waitForResponseTurn } from "./rest-call.ts";
import { defineRoute, type Route } from "./route.ts";
import {
  flagOption,
  hexId,
  hexIdSchema,
  jsonKey,
  jsonValue,
  keyFields,
  revisionSchema,
  valueFields,
} from "./schemas.ts";

const changeSchema = z
  .object({
    type: z.enum(["put", "delete"]).describe("`delete` also covers the end of the key's lease."),
    revision: z.int().describe("The revision of the change."),
    time: z.iso.datetime().optional().describe("The approximate commit time, if it is known."),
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
    const { commitTimes } = operations.node;
    const json: History = {
      ...jsonKey(key),
      revision,
      changes: records.map((record) => jsonChange(record, commitTimes.timeOf(record.modRevision), keysOnly)),
      ...(more && { next: records.at(-1)!.modRevision }),
      ...(compactRevision !== undefined && { compactRevision }),
    };
    return { status: 200, json };
  },
});

function jsonChange(record: VersionedRecord, timeMs: number | undefined, keysOnly: boolean): HistoryChange {
  const { modRevision: revision, value, version, lease } = record;
  const time = timeMs ? { time: new Date(timeMs).toISOString() } : {};
  if (record.tombstone) return { type: "delete", revision, ...time };
  return {
    type: "put",
    revision,
    ...time,
    ...(!keysOnly && jsonValue(value)),
    version,
    ...(lease !== 0n && { lease: hexId(lease) }),
  };
}

export const historyRoutes: readonly Route[] = [getHistory];
