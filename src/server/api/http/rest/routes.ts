/** The route table of the REST API. */

import { changeRoutes } from "./changes/change-routes.ts";
import { authRoutes } from "./cluster/auth-routes.ts";
import { clusterRoutes } from "./cluster/cluster-routes.ts";
import { memberRoutes } from "./cluster/member-routes.ts";
import { quotaRoutes } from "./cluster/quota-routes.ts";
import { historyRoutes } from "./history-routes.ts";
import { keyRoutes } from "./keys/key-routes.ts";
import { leaseRoutes } from "./lease-routes.ts";
import { openApiRoute } from "./openapi.ts";
import type { Route } from "./route.ts";
import { txnRoutes } from "./txn-routes.ts";
import { watchRoutes } from "./watch/watch-routes.ts";

/** All REST routes, in the order in which the API reference lists them. */
export const routes: readonly Route[] = [
  ...keyRoutes,
  ...watchRoutes,
  ...historyRoutes,
  ...changeRoutes,
  ...txnRoutes,
  ...leaseRoutes,
  ...authRoutes,
  ...memberRoutes,
  ...clusterRoutes,
  ...quotaRoutes,
  // The document describes this table, so it is built on first use.
  openApiRoute(() => routes),
];
