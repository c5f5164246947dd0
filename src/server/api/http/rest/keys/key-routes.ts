/** The routes under `/v1/keys`, which read and write keys as raw bytes. */

import { z } from "zod";
import { toBytes } from "../../../../../lib/bytes.ts";
import { limits } from "../../../../../lib/limits.ts";
import { durationMsOf } from "../../../../../lib/settings.ts";
import { hexId } from "../../../../../lib/text/format.ts";
import { invalidRequest } from "../problem.ts";
import { defineRoute, type Reply, type RestRequest, type Route } from "../route.ts";
import {
  bytesOption,
  flagOption,
  keyFields,
  keyValueSchema,
  leaseIdSchema,
  revisionSchema,
  stampHeaders,
} from "../schemas.ts";
import { pastTimeOption } from "../time-option.ts";
import { entityTag, isMatched, isUnchanged, preconditionFailed } from "./preconditions.ts";
import { cursorPattern, type ListOptions, listKeys, readKey } from "./read.ts";
import { deleteKeys, keyNotFound, putKey, requireKey } from "./write.ts";

const path = "/v1/keys/{key}";
const tag = "Keys";

const keyListSchema = z
  .object({
    revision: z.int().describe("The revision at which the keys were read."),
    kvs: z.array(keyValueSchema).describe("The keys of this page, in ascending order."),
    prefixes: z
      .array(z.object({ ...keyFields, count: z.int().describe("The number of keys in the group.") }))
      .describe(
        "The groups of this page, if the listing has a delimiter. Each name ends with the delimiter.",
      ),
    count: z.int().describe("The number of keys from the start of this page to the end of the listing."),
    more: z.boolean().describe("Whether another page follows."),
    next: z.string().optional().describe("The `cursor` option that requests the next page."),
  })
  .meta({ id: "KeyList", description: "One page of the keys that start with a prefix." });

const deleteResultSchema = z
  .object({
    revision: z.int().describe("The revision of the store after the deletion."),
    deleted: z.int().describe("The number of deleted keys."),
  })
  .meta({ id: "DeleteResult", description: "The result of deleting a prefix." });

const conditionHeaders = {
  "If-Match": "Proceed only if the key has this ETag, or with `*` only if it exists.",
  "If-None-Match": "Proceed only if the key does not have this ETag, or with `*` only if it does not exist.",
};
const etagHeader = { ETag: "The revision of the last change to the key, in double quotes." };
const writeHeaders = { "X-Metastore-Revision": "The revision of the store after the write." };
const readHeaders = {
  ...etagHeader,
  "X-Metastore-Revision": "The current revision of the store, or the revision of a listing.",
  "X-Metastore-Create-Revision": "The revision at which the key was created.",
  "X-Metastore-Mod-Revision": "The revision of the last change to the key.",
  "X-Metastore-Version": "The number of times that the key was written since it was created.",
  "X-Metastore-Lease": "The lease that the key is attached to, if any.",
};
const listHeaders = {
  "X-Metastore-Count": "The `count` of a listing.",
  "X-Metastore-More": "The `more` of a listing.",
};

export const getKeyRoute = defineRoute({
  method: "GET",
  path,
  tag,
  id: "getKey",
  rpc: "/etcdserverpb.KV/Range",
  summary: "Read a key or list keys",
  description:
    "Returns the value of a key as raw bytes. With `prefix`, returns one page of the keys that start with the given key.",
  query: z.object({
    revision: revisionSchema.optional().describe("Read the store as it was at this revision."),
    at: pastTimeOption("Read the store as it was at this time."),
    serializable: flagOption("Read this member's state without contacting the leader. It may be stale."),
    prefix: flagOption("List the keys that start with the given key. The following options need this one."),
    delimiter: bytesOption.optional().describe("Group the keys that contain this text after the prefix."),
    limit: z
      .int()
      .min(1)
      .optional()
      .describe(
        `The maximum number of keys and groups. A page never has more than ${limits.httpListKeysMax}.`,
      ),
    keysOnly: flagOption("Omit the values."),
    after: bytesOption.optional().describe("Start after this key or group."),
    cursor: z
      .string()
      .regex(cursorPattern, "expected the field next of the previous page")
      .optional()
      .describe("The `next` field of the previous page. It overrides `after`, `revision` and `at`."),
  }),
  headers: conditionHeaders,
  responses: {
    200: {
      description: "The value, or with `prefix` a page of keys.",
      schema: keyListSchema,
      mayBeBytes: true,
      headers: { ...readHeaders, ...listHeaders },
    },
    304: { description: "The key has an ETag that If-None-Match lists.", headers: etagHeader },
  },
  errors: {
    400: "The revision may be compacted or in the future.",
    404: "The key does not exist.",
    412: "The key does not satisfy If-Match.",
  },
  async handle(request) {
    if (!request.query.prefix) return await getValue(request);
    const json = await listKeys(request);
    const headers = { "X-Metastore-Count": json.count, "X-Metastore-More": String(json.more) };
    return { status: 200, headers: { "X-Metastore-Revision": json.revision, ...headers }, json };
  },
});

async function getValue(request: RestRequest<ListOptions>): Promise<Reply> {
  const { key, query, req } = request;
  for (const name of ["delimiter", "limit", "keysOnly", "after", "cursor"] as const) {
    if (query[name] !== undefined && query[name] !== false)
      throw invalidRequest(
        `the option ${name} can only be used together with prefix`,
        `use ?prefix&${name}=...`,
      );
  }
  requireKey(key);
  const { kv, revision, readRevision } = await readKey(request);
  if (kv === undefined) throw keyNotFound(key, revision, readRevision);
  if (!isMatched(req.headers["if-match"], kv.modRevision)) throw preconditionFailed();
  const headers = {
    "X-Metastore-Revision": revision,
    "X-Metastore-Create-Revision": kv.createRevision,
    "X-Metastore-Mod-Revision": kv.modRevision,
    "X-Metastore-Version": kv.version,
    "X-Metastore-Lease": kv.lease === 0n ? undefined : hexId(kv.lease),
    ETag: entityTag(kv.modRevision),
  };
  if (isUnchanged(req.headers["if-none-match"], kv.modRevision)) return { status: 304, headers };
  return { status: 200, headers, bytes: toBytes(kv.value) };
}

const conditionFailed = "The key does not satisfy If-Match or If-None-Match.";

export const putKeyRoute = defineRoute({
  method: "PUT",
  path,
  tag,
  id: "putKey",
  rpc: "/etcdserverpb.KV/Put",
  summary: "Write a key",
  description:
    "Stores the request body under a key. Without `ttl`, `lease` or `keepLease`, the key is detached from its lease.",
  query: z.object({
    ttl: z
      .string()
      .refine(
        (text) => /^\d{1,10}$/.test(text) || durationMsOf(text) !== undefined,
        "expected a duration such as 30s or 1h30m",
      )
      .optional()
      .describe("Attach the key to a new lease with this time to live, such as `30s` or `1h30m`."),
    lease: leaseIdSchema.optional().describe("Attach the key to this existing lease."),
    keepLease: flagOption("Keep the key's current lease. The key must exist."),
  }),
  headers: { ...conditionHeaders, ...stampHeaders },
  rawBody: "The value. It is stored unchanged, whatever its Content-Type.",
  responses: {
    204: {
      description: "The value was stored.",
      headers: {
        ...etagHeader,
        ...writeHeaders,
        "X-Metastore-Lease": "The lease, if `ttl` or `lease` was given.",
      },
    },
  },
  errors: { 404: "The lease does not exist, or with `keepLease` the key does not.", 412: conditionFailed },
  handle: putKey,
});

export const deleteKeyRoute = defineRoute({
  method: "DELETE",
  path,
  tag,
  id: "deleteKey",
  rpc: "/etcdserverpb.KV/DeleteRange",
  summary: "Delete a key or a prefix",
  description:
    "Deletes a key. With `prefix`, deletes all keys that start with the given key in one revision.",
  query: z.object({
    prefix: flagOption("Delete the keys that start with the given key."),
    all: flagOption("Confirm that an empty prefix is meant, which deletes every key."),
  }),
  headers: { ...conditionHeaders, ...stampHeaders },
  responses: {
    200: { description: "The prefix was deleted.", schema: deleteResultSchema, headers: writeHeaders },
    204: { description: "The key was deleted.", headers: writeHeaders },
  },
  errors: { 404: "The key does not exist.", 412: conditionFailed },
  handle: deleteKeys,
});

export const keyRoutes: readonly Route[] = [getKeyRoute, putKeyRoute, deleteKeyRoute];
