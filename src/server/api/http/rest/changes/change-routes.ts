/** The routes under `/v1/changes`, which list the revisions that changed a prefix and the changes in one of them. */

import { z } from "zod";
import type { ChangeList, KeyChange, RevisionChanges } from "../../../../../lib/api/rest-types.ts";
import { EMPTY } from "../../../../../lib/bytes.ts";
import { limits } from "../../../../../lib/limits.ts";
import { assertReadable, FIRST_REVISION } from "../../../../mvcc/index.ts";
import type { VersionedRecord } from "../../../../storage/index.ts";
import { changeSchema, jsonChange } from "../history-routes.ts";
import { defineRoute, type Route } from "../route.ts";
import { bytesOption, jsonKey, jsonStampOf, keyFields, revisionSchema, stampFields } from "../schemas.ts";
import { scanHistory } from "./history-scan.ts";
import { summarizeRevisions } from "./revision-summaries.ts";

/** Number of changes whose other versions are looked up in one event-loop iteration. */
const CHANGES_PER_SLICE = 100;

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
    compactRevision: z
      .int()
      .optional()
      .describe("Present on the last page if the store is compacted. Earlier revisions are missing."),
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
    "Returns a summary of each revision that created, updated or deleted keys under a prefix, newest first. One request searches a limited part of the history, so a page can be short or empty. Use `next` to detect the last page.",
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
    const json = await scanHistory(request, query.prefix ?? EMPTY, async (scan): Promise<ChangeList> => {
      const { revision, compactRevision } = scan;
      const { summaries, next } = await summarizeRevisions(scan, query, clock);
      const revisions = summaries.map((summary) => ({
        revision: summary.revision,
        ...jsonStampOf({ stamp: summary.stamp, modRevision: summary.revision }, operations.node),
        ...summary.counts,
        keys: summary.keys.map(({ key, kind }) => ({ ...jsonKey(key), kind })),
      }));
      if (next !== undefined) return { revision, revisions, next };
      return { revision, revisions, ...(compactRevision > FIRST_REVISION && { compactRevision }) };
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
  errors: { 400: "The revision is in the future, or the revision before it is compacted." },
  async handle(request) {
    const { node } = request.operations;
    const { kv } = node;
    const { revision } = request.params;
    const { prefix = EMPTY, limit, offset } = request.query;
    const json = await scanHistory(request, prefix, async (scan): Promise<RevisionChanges> => {
      assertReadable(revision, kv);
      assertReadable(revision - 1, kv);
      const changes: KeyChange[] = [];
      let [position, bytes] = [0, 0];
      const toJson = (record: VersionedRecord) => {
        bytes += record.key.length + record.value.length;
        return jsonChange(record, jsonStampOf(record, node), false);
      };
      for await (const batch of scan.batches(revision, revision)) {
        for (const record of batch) {
          if (position++ < offset) continue;
          if (changes.length === limit || bytes >= limits.httpPageBytesMax)
            return { changes, next: offset + changes.length };
          // The second lookup throws if the store was compacted beyond the revision, which could hide a deletion.
          const latest = await kv.changeAt(record.key, kv.currentRevision);
          const previous = await kv.changeAt(record.key, revision - 1);
          changes.push({
            ...jsonKey(record.key),
            change: toJson(record),
            ...(previous?.tombstone === false && { previous: toJson(previous) }),
            ...(latest !== undefined && latest.modRevision > revision && { latest: toJson(latest) }),
          });
          if (changes.length % CHANGES_PER_SLICE === 0) await scan.pause();
        }
      }
      return { changes };
    });
    return { status: 200, json };
  },
});

export const changeRoutes: readonly Route[] = [listChanges, getRevision];
