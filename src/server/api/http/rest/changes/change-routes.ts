/** The routes under `/v1/changes`, which list the revisions that changed a prefix and the changes in one of them. */

import { z } from "zod";
import type { ChangeList, KeyChange, RevisionChanges } from "../../../../../lib/api/rest-types.ts";
import { type ByteString, EMPTY } from "../../../../../lib/bytes.ts";
import type { Change, ChangeRecord } from "../../../../../lib/change-log/index.ts";
import { RequestError } from "../../../../../lib/errors.ts";
import { limits } from "../../../../../lib/limits.ts";
import { withHistory } from "../../../services/history-reads.ts";
import { changeSchema, jsonChange } from "../history-routes.ts";
import { prefixRange } from "../keys/read.ts";
import { defineRoute, type RestRequest, type Route } from "../route.ts";
import { bytesOption, jsonKey, jsonStampOf, keyFields, revisionSchema, stampFields } from "../schemas.ts";
import { ChangePages, omissionFields } from "./change-pages.ts";
import { summarizeRevisions } from "./revision-summaries.ts";

/** Number of changes that are read at a time for the summaries. */
const SUMMARIZED_CHANGES = 1_000;

const summarySchema = z
  .object({
    revision: z.int().describe("The revision."),
    ...stampFields,
    created: z.int().describe("The number of keys under the prefix that the revision created."),
    updated: z.int().describe("The number of existing keys under the prefix that it wrote."),
    deleted: z.int().describe("The number of keys under the prefix that it deleted."),
    keys: z
      .array(z.object({ ...keyFields, kind: z.enum(["created", "updated", "deleted"]) }))
      .describe(`The first of these keys: at most ${limits.httpSampleKeysMax}, and fewer if they are long.`),
  })
  .meta({ id: "RevisionSummary", description: "What one revision changed under a prefix." });

const changeListSchema = z
  .object({
    revision: z.int().describe("The revision at which the history was read."),
    revisions: z.array(summarySchema).describe("The revisions, newest first."),
    next: z.int().optional().describe("The `before` option of the next page. Absent on the last page."),
    ...omissionFields,
  })
  .meta({ id: "ChangeList", description: "One page of the revisions that changed keys under a prefix." });

const keyChangeSchema = z
  .object({
    ...keyFields,
    change: changeSchema.describe("The change in this revision."),
    previous: changeSchema.optional().describe("The put that it replaced. Absent if the key did not exist."),
    latest: changeSchema.optional().describe("The key's newest change, if that is in a later revision."),
  })
  .meta({ id: "KeyChange", description: "A change to a key, with the key's state before it and now." });

const revisionChangesSchema = z
  .object({
    changes: z.array(keyChangeSchema).describe("The changes, in the order in which they were made."),
    next: z.int().optional().describe("The `offset` option of the next page. Absent on the last page."),
  })
  .meta({ id: "RevisionChanges", description: "One page of the changes in a revision." });

const prefixOption = bytesOption
  .optional()
  .describe(
    "Consider only the keys that start with this prefix. The user must be allowed to read all of them.",
  );

const listChanges = defineRoute({
  method: "GET",
  path: "/v1/changes",
  id: "listChanges",
  tag: "History",
  summary: "List the recent changes under a prefix",
  description:
    "Returns a summary of each revision that created, updated or deleted keys under a prefix, newest first, from the store and the change log. One request searches for about a second, so a page can be short or empty. Use `next` to detect the last page.",
  rpc: "/etcdserverpb.KV/Range",
  policy: { access: "user", servedBy: "voters" },
  query: z.object({
    prefix: prefixOption,
    limit: z.int().min(1).max(limits.httpChangesPageMax).default(50).describe("Maximum number of revisions."),
    before: revisionSchema.optional().describe("List only lower revisions."),
    filter: z
      .enum(["all", "deletions"])
      .default("all")
      .describe("`deletions` lists only the revisions that deleted a key."),
  }),
  responses: { 200: { description: "One page of revisions.", schema: changeListSchema } },
  async handle(request) {
    const { operations, query, clock } = request;
    const ranges = [prefixRange(query.prefix ?? EMPTY)];
    const json = await withHistory(request, ranges, async (): Promise<ChangeList> => {
      const revision = operations.node.kv.currentRevision;
      const to = Math.min(revision, (query.before ?? Number.POSITIVE_INFINITY) - 1);
      // The summary of a revision with a deletion also counts its other changes.
      const pages = new ChangePages(request, {
        ranges,
        from: 1,
        to,
        keysOnly: true,
        limit: SUMMARIZED_CHANGES,
      });
      const { summaries, next } = await summarizeRevisions(pages, query, clock);
      const revisions = summaries.map((summary) => ({
        revision: summary.revision,
        ...jsonStampOf({ stamp: summary.stamp, modRevision: summary.revision }, operations.node),
        ...summary.counts,
        keys: summary.keys.map(({ key, kind }) => ({ ...jsonKey(key), kind })),
      }));
      return { revision, revisions, ...(next !== undefined && { next }), ...pages.omissions(next) };
    });
    return { status: 200, json };
  },
});

const getRevision = defineRoute({
  method: "GET",
  path: "/v1/changes/{revision}",
  id: "getRevisionChanges",
  tag: "History",
  summary: "Read the changes in a revision",
  description:
    "Returns each change that a revision made under a prefix, with the value that it replaced and the key's newest change. A page with large values can have fewer changes than `limit`.",
  rpc: "/etcdserverpb.KV/Range",
  policy: { access: "user", servedBy: "voters" },
  params: z.object({
    revision: z
      .string()
      .regex(/^[1-9]\d{0,15}$/, "expected a revision")
      .transform(Number)
      .describe("The revision."),
  }),
  query: z.object({
    prefix: prefixOption,
    limit: z.int().min(1).max(limits.httpListKeysMax).default(100).describe("Maximum number of changes."),
    offset: z.int().min(0).default(0).describe("Number of changes under the prefix to skip."),
  }),
  responses: { 200: { description: "One page of changes.", schema: revisionChangesSchema } },
  errors: { 400: "The revision is in the future, or its changes or later ones are no longer kept." },
  async handle(request) {
    const { node } = request.operations;
    const { revision } = request.params;
    const ranges = [prefixRange(request.query.prefix ?? EMPTY)];
    const json = await withHistory(request, ranges, async (): Promise<RevisionChanges> => {
      const query = { ranges, from: revision, to: revision, hasPrevious: true, limit: 1 };
      const { found, hasMore } = await pageOf(new ChangePages(request, query), request.query);
      const laterRecords = await laterRecordsOf(request, found, revision);
      const toJson = (record: ChangeRecord) => jsonChange(record, jsonStampOf(record, node), false);
      const changes: KeyChange[] = [];
      let sizeBytes = 0;
      for (const { record, previous } of found) {
        if (sizeBytes >= limits.httpPageBytesMax) break;
        const latest = await laterRecords(record.key);
        sizeBytes += sizeOf(record) + sizeOf(previous) + sizeOf(latest);
        changes.push({
          ...jsonKey(record.key),
          change: toJson(record),
          ...(previous && { previous: toJson(previous) }),
          ...(latest && { latest: toJson(latest) }),
        });
      }
      const isLast = !hasMore && changes.length === found.length;
      return isLast ? { changes } : { changes, next: request.query.offset + changes.length };
    });
    return { status: 200, json };
  },
});

/** Returns the changes from `offset` on that fit in a page. @throws RequestError if the change log lacks any of them. */
async function pageOf(pages: ChangePages, { offset, limit }: { offset: number; limit: number }) {
  const found: Change[] = [];
  let [position, sizeBytes] = [0, 0];
  for await (const { changes, gap, excluded } of pages) {
    if (gap !== undefined || excluded.length > 0) throw new RequestError("compacted");
    for (const change of changes) {
      if (position++ < offset) continue;
      if (found.length === limit || sizeBytes >= limits.httpPageBytesMax) return { found, hasMore: true };
      found.push(change);
      sizeBytes += sizeOf(change.record) + sizeOf(change.previous);
    }
  }
  return { found, hasMore: false };
}

/**
 * Returns a function that gives the newest record of a changed key, if that is after `revision`. The store has the record of a
 * key that exists. A deletion may have been compacted, so the deletions are searched.
 */
async function laterRecordsOf(request: RestRequest, changes: readonly Change[], revision: number) {
  const { kv } = request.operations.node;
  const deletions = new Map<ByteString, ChangeRecord>();
  const ranges = changes.map(({ record }) => ({ key: record.key, rangeEnd: EMPTY }));
  const to = ranges.length > 0 ? kv.compactRevision : 0;
  const query = { ranges, from: revision + 1, to, only: "delete", limit: SUMMARIZED_CHANGES } as const;
  for await (const page of new ChangePages(request, query)) {
    if (page.gap !== undefined) throw new RequestError("compacted");
    for (const { record } of page.changes) if (!deletions.has(record.key)) deletions.set(record.key, record);
  }
  return async (key: ByteString): Promise<ChangeRecord | undefined> => {
    const newest = (await kv.changeAt(key, kv.currentRevision)) ?? deletions.get(key);
    return newest !== undefined && newest.modRevision > revision ? newest : undefined;
  };
}

function sizeOf(record: ChangeRecord | undefined): number {
  return record === undefined ? 0 : record.key.length + record.value.length;
}

export const changeRoutes: readonly Route[] = [listChanges, getRevision];
