/**
 * The built client library and `metastore-kv/testing`, so that browser tests cover the console as it is published.
 *
 * The source would not work here. Mocha loads it with `require()`, and the server's `import()` of its HTTP modules
 * then loads a second copy of the error classes, which turns many HTTP errors into status 500.
 */

import { createRequire } from "node:module";
import { checkBuild } from "../../support/harness/build.ts";

checkBuild();
const load = createRequire(import.meta.url);

export const { op, prefix } = load("metastore-kv") as typeof import("../../../src/index.ts");
export const { startCluster } = load(
  "metastore-kv/testing",
) as typeof import("../../../src/testing/index.ts");
