/** Packs the built package as `npm publish` would, for tests that install it into a project. */

import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { checkBuild, repositoryRoot } from "../../support/harness/index.ts";

/** Writes the package's archive into `folder`, and returns the path of the archive. */
export async function packInto(folder: string): Promise<string> {
  checkBuild();
  // Skip the build scripts: `npm test` has already built the package, and other tests are using that build.
  await promisify(execFile)("npm", ["pack", "--ignore-scripts", "--pack-destination", folder], {
    cwd: repositoryRoot,
  });
  return join(folder, readdirSync(folder).find((name) => name.endsWith(".tgz"))!);
}
