/** The route `GET /v1/quotas`, which returns the quotas per prefix and their usage. */

import { z } from "zod";
import type { JsonQuota } from "../../../../../lib/api/quota.ts";
import { listQuotas } from "../../../services/quota-service.ts";
import { defineRoute, type Route } from "../route.ts";
import { jsonKey } from "../schemas.ts";

const quotaSchema = z
  .object({
    prefix: z.string().optional().describe("The prefix, if it is valid UTF-8."),
    prefixB64: z.base64().optional().describe("The prefix in base64, instead of `prefix`."),
    counting: z.boolean().describe("True while the member is counting the usage, which is then absent."),
    keys: z.int().optional().describe("The number of keys."),
    liveBytes: z.int().optional().describe("The size of the keys' current versions."),
    historyBytes: z.int().optional().describe("The size of all puts since the last compaction."),
    maxKeys: z.int().optional().describe("The limit on `keys`, if any."),
    maxLiveBytes: z.int().optional().describe("The limit on `liveBytes`, if any."),
    maxHistoryBytes: z.int().optional().describe("The limit on `historyBytes`, if any."),
  })
  .meta({ id: "Quota", description: "The limits and the usage of a prefix." });

const getQuotas = defineRoute({
  method: "GET",
  path: "/v1/quotas",
  id: "listQuotas",
  tag: "Cluster",
  summary: "List the quotas per prefix",
  description:
    "Returns the quotas of the prefixes under which the caller may read every key. A write that would exceed one fails with status 429 and the code `quota-exceeded`.",
  rpc: "/metastorepb.Quota/QuotaList",
  responses: {
    200: { description: "The quotas, sorted by prefix.", schema: z.object({ quotas: z.array(quotaSchema) }) },
  },
  async handle({ operations, call }) {
    const { quotas } = await listQuotas(operations, call);
    const documents = quotas.map(({ rule, isCounting, ...usage }): JsonQuota => {
      const { key, keyB64 } = jsonKey(rule.prefix);
      return {
        prefix: key,
        prefixB64: keyB64,
        counting: isCounting,
        ...(!isCounting && usage),
        maxKeys: rule.maxKeys || undefined,
        maxLiveBytes: rule.maxLiveBytes || undefined,
        maxHistoryBytes: rule.maxHistoryBytes || undefined,
      };
    });
    return { status: 200, json: { quotas: documents } };
  },
});

export const quotaRoutes: readonly Route[] = [getQuotas];
