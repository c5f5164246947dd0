/** The route under `/v1/history`, which lists the changes to a key as `metastore history` does. */

import { z } from "zod";
import type { ChangeRecord } from "../../../../history/change-files/index.ts";
import type { History, HistoryChange } from "../../../../lib/api/rest-types.ts";
import type { JsonStamp } from "../../../../lib/api/stamp.ts";
import { EMPTY } from "../../../../lib/bytes.ts";
import { limits } from "../../../../lib/limits.ts";
import { hexId } from "../../../../lib/text/format.ts";
import { MissingChangesError } from "../../../change-log/index.ts";
import { readRangeAt, withHistory } from "../../services/history-reads.ts";
import { ChangePages, droppedValueFields, omissionFields, pastValue } from "./changes/change-pages.ts";
import { invalidRequest } from "./problem.ts";
import { defineRoute, type RestRequest, type Route } from "./route.ts";
import {
  flagOption,
  hexIdSchema,
  jsonKey,
  jsonStampOf,
  keyFields,
  revisionSchema,
  stampFields,
  valueFields,
} from "./schemas.ts";

const changeSchema = z
  .object({
    type: z.enum(["put", "delete"]).describe("`delete` also covers the end of the key's lease."),
    revision: z.int().describe("The revision of the change."),
    ...stampFields,
    ...valueFields,
    ...droppedValueFields,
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
    ...omissionFields,
  })
  .meta({ id: "History", description: "One page of the changes to a key." });

const getHistory = defineRoute({
  method: "GET",
  path: "/v1/history/{key}",
  id: "getHistory",
  tag: "History",
  summary: "List the changes to a key",
  description:
    "Returns the puts and deletions of a key, newest first, including those from before the key was last deleted. The changes come from the store and the change log. If these do not reach back to the key's creation, the list ends with the version that the key had at their start. A page can have fewer changes than `limit`, so use `next` to detect the last page.",
  rpc: "/etcdserverpb.KV/Range",
  policy: { access: "user", servedBy: "voters" },
  query: z.object({
    limit: z.int().min(1).max(limits.httpListKeysMax).default(100).describe("Maximum number of changes."),
    before: revisionSchema.optional().describe("List only the changes with a lower revision."),
    keysOnly: flagOption("Leave out the values."),
  }),
  responses: { 200: { description: "One page of changes.", schema: historySchema } },
  async handle(request) {
    const { operations, key, query } = request;
    if (key === "")
      throw invalidRequest("the key is empty", "add the key to the path, as in /v1/history/KEY");
    const json = await withHistory(request, [{ key, rangeEnd: EMPTY }], async (): Promise<History> => {
      const revision = operations.node.kv.currentRevision;
      const { records, next, omissions } = await readPage(request, revision);
      const changes = records.map((record) =>
        jsonChange(record, jsonStampOf(record, operations.node), query.keysOnly),
      );
      return { ...jsonKey(key), revision, changes, ...(next !== undefined && { next }), ...omissions };
    });
    return { status: 200, json };
  },
});

function jsonChange(record: ChangeRecord, stamp: JsonStamp, keysOnly: boolean): HistoryChange {
  const { modRevision: revision, version, lease } = record;
  if (record.tombstone) return { type: "delete", revision, ...stamp };
  return {
    type: "put",
    revision,
    ...stamp,
    ...pastValue(record, keysOnly),
    version,
    ...(lease !== 0n && { lease: hexId(lease) }),
  };
}

export const historyRoutes: readonly Route[] = [getHistory];

interface HistoryOptions {
  readonly limit: number;
  readonly before?: number | undefined;
  readonly keysOnly: boolean;
}

/** Returns the records of one page, newest first, and the `before` of the next page. */
async function readPage(request: RestRequest<HistoryOptions>, revision: number) {
  const { key, clock } = request;
  const { limit, before = Number.POSITIVE_INFINITY, keysOnly } = request.query;
  const range = { key, rangeEnd: EMPTY };
  const to = Math.min(revision, before - 1);
  // One more change shows whether there is a next page.
  const pages = new ChangePages(request, { ranges: [range], from: 1, to, keysOnly, limit: limit + 1 });
  const deadlineMs = clock.nowMs() + limits.changeSearchMsMax;
  const records: ChangeRecord[] = [];
  let sizeBytes = 0;
  const endBefore = (next: number | undefined) => ({ records, next, omissions: pages.omissions(next) });
  for await (const { changes, gap, next } of pages) {
    const found = changes.map(({ record }) => record);
    if (gap?.isStart) {
      const query = { ...range, revision: gap.to, limit: 1, keysOnly, isCounted: false };
      const oldest = await readRangeAt(request, query).catch(emptyIfMissing);
      found.push(...oldest.records.filter(({ modRevision }) => modRevision <= to));
    }
    for (const record of found) {
      if (records.length === limit || sizeBytes >= limits.httpPageBytesMax)
        return endBefore(records.at(-1)?.modRevision);
      records.push(record);
      sizeBytes += record.value.length;
    }
    if (next !== undefined && clock.nowMs() >= deadlineMs) return endBefore(next.revision + 1);
  }
  return endBefore(undefined);
}

function emptyIfMissing(error: unknown): { records: readonly ChangeRecord[] } {
  if (error instanceof MissingChangesError) return { records: [] };
  throw error;
}
