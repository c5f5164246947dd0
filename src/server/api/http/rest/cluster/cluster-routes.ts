/** The route `GET /v1/cluster`, which returns the status and metrics of all members. */

import { z } from "zod";
import type { MemberNode } from "../../../../node/index.ts";
import { defineRoute, type Route } from "../route.ts";
import { hexIdSchema } from "../schemas.ts";
import { memberSampleSchema } from "./sample-schema.ts";
import { StatusCollector } from "./status-collector.ts";

const clusterStatusSchema = z
  .object({
    clusterId: hexIdSchema,
    memberId: hexIdSchema.describe("The member that responded."),
    time: z.iso.datetime().describe("When the status was collected."),
    alarms: z.array(z.object({ memberId: hexIdSchema, type: z.enum(["NOSPACE", "CORRUPT"]) })),
    members: z.array(memberSampleSchema),
  })
  .meta({ id: "ClusterStatus", description: "The status of all members of a cluster." });

/** One collector for each member in this process. All ports of a member share it. */
const collectors = new WeakMap<MemberNode, StatusCollector>();

const getCluster = defineRoute({
  method: "GET",
  path: "/v1/cluster",
  id: "getCluster",
  tag: "Cluster",
  summary: "Get the status of all members",
  description:
    "Returns the alarms, and the status and metrics of every member. A member whose status cannot be fetched has a `failure` text. The request needs no leader. Requests in quick succession return the same collection.",
  rpc: "/etcdserverpb.Maintenance/Status",
  responses: { 200: { description: "The status of the cluster.", schema: clusterStatusSchema } },
  async handle({ operations: { node }, clock }) {
    const collector = collectors.get(node) ?? new StatusCollector(node, clock);
    collectors.set(node, collector);
    return { status: 200, json: await collector.status() };
  },
});

export const clusterRoutes: readonly Route[] = [getCluster];
