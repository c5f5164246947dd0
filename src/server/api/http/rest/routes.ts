/** The route table of the REST API. */

import { keyRoutes } from "./keys/key-routes.ts";
import { openApiRoute } from "./openapi.ts";
import type { Route } from "./route.ts";

/** All routes, in the order of the reference page. */
export const routes: readonly Route[] = [
  ...keyRoutes,
  // The document describes this table, so it is built on first use.
  openApiRoute(() => routes),
];
