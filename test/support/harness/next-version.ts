/** Builds a simulated future release of MetaStore, for tests of rolling upgrades. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build, copySources } from "./build.ts";

/** The name of the cluster version that `buildNextVersion` adds. */
export const nextVersionText = "3.99.0";

/**
 * Builds a copy of the working tree that supports one more cluster version, and returns the path of its bin/run.js.
 * The copy is changed as "Cluster versions" in src/server/state/DESIGN.md prescribes.
 */
export function buildNextVersion(folder: string): string {
  const root = join(folder, "next-version");
  copySources(root);
  replaceInFile(
    join(root, "src/server/storage/cluster-version.ts"),
    /(?<=const clusterVersions\b.* = \[)[^\]]+/,
    (names) => `${names}, "${nextVersionText}"`,
  );
  replaceInFile(
    join(root, "src/server/api/version.ts"),
    /(?<=const PRODUCT_VERSION = ")[^"]+/,
    () => "99.0.0",
  );
  build(root);
  return join(root, "bin", "run.js");
}

function replaceInFile(path: string, pattern: RegExp, replace: (match: string) => string): void {
  const text = readFileSync(path, "utf8");
  if (!pattern.test(text)) throw new Error(`${path} no longer contains ${pattern}; update buildNextVersion`);
  writeFileSync(path, text.replace(pattern, replace));
}
