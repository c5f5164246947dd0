/** The routes under `/v1/keys`, which read and write keys as raw bytes. */

import { z } from "zod";
import { type RangeRequest, sortOrder, sortTarget } from "../../../../../codec/index.ts";
import { EMPTY, toBytes, toUtf8 } from "../../../../../lib/bytes.ts";
import { ProblemError } from "../problem.ts";
import { defineRoute, type Route } from "../route.ts";
import { flagOption, revisionSchema } from "../schemas.ts";

const getKey = defineRoute({
  method: "GET",
  path: "/v1/keys/{key}",
  id: "getKey",
  tag: "Keys",
  summary: "Read a key",
  description: "Returns the value of a key as raw bytes.",
  rpc: "/etcdserverpb.KV/Range",
  query: z.object({
    revision: revisionSchema.optional().describe("Read the store as it was at this revision."),
    serializable: flagOption("Read from this member without contacting the leader."),
  }),
  responses: {
    200: {
      description: "The value.",
      contentType: "application/octet-stream",
      headers: { ETag: "The mod revision." },
    },
  },
  errors: { 404: "The key does not exist." },
  async handle({ operations, call, key, query }) {
    const request: RangeRequest = {
      ...{ key, rangeEnd: EMPTY, limit: 0, revision: query.revision ?? 0, serializable: query.serializable },
      ...{ sortOrder: sortOrder.none, sortTarget: sortTarget.key, keysOnly: false, countOnly: false },
      ...{ minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 },
    };
    const [kv] = (await operations.range(request, call, () => operations.node.kv.range(request))).kvs;
    if (kv === undefined)
      throw new ProblemError(404, "key-not-found", `key "${toUtf8(key)}" does not exist`, "check the key");
    return { status: 200, headers: { ETag: `"${kv.modRevision}"` }, bytes: toBytes(kv.value) };
  },
});

export const keyRoutes: readonly Route[] = [getKey];
