/** The routes under `/v1/leases`. Except for the list, each requires the same permissions as its method of the gRPC Lease service. */

import { z } from "zod";
import type { LeaseTimeToLiveResponse } from "../../../../codec/index.ts";
import type { Lease, LeaseList } from "../../../../lib/api/rest-types.ts";
import { RequestError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import { hexId } from "../../../../lib/text/format.ts";
import { pageOfKeys, readLease, readLeases, sampleKeys } from "../../services/lease/lease-pages.ts";
import { defineRoute, type Route } from "./route.ts";
import {
  bytesOption,
  flagOption,
  hexIdSchema,
  jsonKey,
  keyFields,
  leaseIdSchema,
  stampHeaders,
} from "./schemas.ts";

const leaseSchema = z
  .object({
    id: hexIdSchema.describe("The id of the lease."),
    ttlSeconds: z.int().describe("The time to live that the lease was granted with."),
    remainingSeconds: z.int().describe("The time until the lease expires, rounded down."),
    keys: z
      .array(z.object(keyFields))
      .optional()
      .describe("One page of the attached keys, in key order. In a list of leases, a sample of them."),
    keyCount: z.int().optional().describe("The number of attached keys in all pages."),
    more: z.boolean().optional().describe("Whether further keys follow those in `keys`."),
  })
  .meta({ id: "Lease", description: "A lease and its remaining time." });

const leaseListSchema = z
  .object({
    leases: z.array(leaseSchema).describe("The leases, ordered by id."),
    count: z.int().describe("The number of leases in all pages."),
    next: hexIdSchema.optional().describe("The `after` option of the next page. Absent on the last page."),
  })
  .meta({ id: "LeaseList", description: "One page of the cluster's leases." });

const params = z.object({ id: leaseIdSchema.describe("The id of the lease, in hexadecimal.") });
const pageLimit = z.int().min(1).max(limits.httpListKeysMax);
const errors = { 404: "The lease does not exist. It may have expired." };

const listLeases = defineRoute({
  method: "GET",
  path: "/v1/leases",
  id: "listLeases",
  tag: "Leases",
  summary: "List the leases",
  description:
    "Returns the leases with their remaining times, ordered by id. It leaves out each lease with a key that the user may not read. If there is such a lease, it also leaves out the leases without keys.",
  rpc: "/etcdserverpb.Lease/LeaseLeases",
  query: z.object({
    limit: pageLimit.default(100).describe("Maximum number of leases."),
    after: leaseIdSchema.optional().describe("List only the leases with a higher id."),
    keys: flagOption(`Add the number of keys of each lease, and up to ${limits.httpSampleKeysMax} of them.`),
  }),
  responses: { 200: { description: "One page of leases.", schema: leaseListSchema } },
  async handle({ operations, call, query: { limit, after, keys }, clock }) {
    const { leases, count, next } = await readLeases(operations, { limit, after }, call, clock);
    const samples = keys ? await sampleKeys(operations, leases, call) : [];
    const json: LeaseList = {
      leases: leases.map((lease, at) => {
        const sample = samples[at];
        return { ...jsonLease(lease), ...(sample && { ...sample, keys: sample.keys.map(jsonKey) }) };
      }),
      count,
      ...(next !== undefined && { next: hexId(next) }),
    };
    return { status: 200, json };
  },
});

const grantLease = defineRoute({
  method: "POST",
  path: "/v1/leases",
  id: "grantLease",
  tag: "Leases",
  summary: "Grant a lease",
  description:
    "Creates a lease. The keys that are attached to it are deleted when it expires or is revoked. A time to live below the cluster's minimum is raised to that minimum.",
  rpc: "/etcdserverpb.Lease/LeaseGrant",
  body: z.strictObject({
    ttlSeconds: z.int().min(1).max(limits.leaseTtlSecondsMax).describe("The time to live."),
  }),
  audited: (lease) => lease,
  responses: {
    201: { description: "The new lease.", schema: leaseSchema, headers: { Location: "The lease's path." } },
  },
  async handle({ operations, call, body }) {
    const { id, ttl } = await operations.leaseGrant({ id: 0n, ttl: body.ttlSeconds }, call);
    const json = jsonLease({ id, ttl, grantedTtl: ttl });
    return { status: 201, headers: { Location: `/v1/leases/${json.id}` }, json };
  },
});

const getLease = defineRoute({
  method: "GET",
  path: "/v1/leases/{id}",
  id: "getLease",
  tag: "Leases",
  summary: "Read a lease",
  description:
    "Returns the remaining time of a lease and one page of its keys. Unless `keys` is false, the user must be allowed to read all keys of the lease.",
  rpc: "/etcdserverpb.Lease/LeaseTimeToLive",
  params,
  query: z.object({
    keys: z.boolean().default(true).describe("Whether to return the attached keys and their number."),
    limit: pageLimit.default(limits.httpListKeysMax).describe("Maximum number of keys."),
    after: bytesOption.optional().describe("List only the keys that sort after this key."),
  }),
  responses: { 200: { description: "The lease.", schema: leaseSchema } },
  errors,
  async handle({ operations, call, params: { id }, query: { keys, limit, after }, clock }) {
    const lease = await readLease(operations, { id, keys }, call);
    if (!keys) return { status: 200, json: jsonLease(lease) };
    const page = await pageOfKeys(lease.keys, { limit, after }, clock);
    const json: Lease = {
      ...jsonLease(lease),
      keys: page.keys.map(jsonKey),
      keyCount: lease.keys.length,
      more: page.more,
    };
    return { status: 200, json };
  },
});

const revokeLease = defineRoute({
  method: "DELETE",
  path: "/v1/leases/{id}",
  id: "revokeLease",
  tag: "Leases",
  summary: "Revoke a lease",
  description: "Ends a lease and deletes its keys. The user must be allowed to write all of them.",
  rpc: "/etcdserverpb.Lease/LeaseRevoke",
  headers: stampHeaders,
  params,
  responses: {
    204: {
      description: "The lease and its keys were deleted.",
      headers: { "X-Metastore-Revision": "The store's revision after the deletion." },
    },
  },
  errors,
  async handle({ operations, call, params: { id } }) {
    const { header } = await operations.leaseRevoke({ id }, call);
    return { status: 204, headers: { "X-Metastore-Revision": header?.revision } };
  },
});

const renewLease = defineRoute({
  method: "POST",
  path: "/v1/leases/{id}/keepalive",
  id: "renewLease",
  tag: "Leases",
  summary: "Renew a lease",
  description: "Restarts the time to live of a lease. The user must be allowed to write all of its keys.",
  rpc: "/etcdserverpb.Lease/LeaseKeepAlive",
  policy: { access: "user", servedBy: "voters" },
  params,
  responses: { 200: { description: "The renewed lease.", schema: leaseSchema } },
  errors,
  async handle({ operations, call, params: { id } }) {
    const ttl = await operations.leaseRenew(id, call);
    if (ttl === 0) throw new RequestError("leaseNotFound");
    return { status: 200, json: jsonLease({ id, ttl, grantedTtl: ttl }) };
  },
});

function jsonLease({ id, ttl, grantedTtl }: Omit<LeaseTimeToLiveResponse, "header" | "keys">): Lease {
  return { id: hexId(id), ttlSeconds: grantedTtl, remainingSeconds: Math.max(0, ttl) };
}

export const leaseRoutes: readonly Route[] = [listLeases, grantLease, getLease, revokeLease, renewLease];
