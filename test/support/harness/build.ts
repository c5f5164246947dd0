/** Builds MetaStore, and checks that a build exists before a test or benchmark starts the program. */

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { buildInputs } from "../../../scripts/build-stamp.js";
import { repositoryRoot } from "./programs.ts";

/**
 * Throws if MetaStore has not been built. Warns if src/ is newer than the build, because the run would then
 * test outdated code.
 */
export function checkBuild(): void {
  const built = join(repositoryRoot, "dist", "program.cjs");
  if (!existsSync(built)) throw new Error("MetaStore has not been built; run npm run build");
  if (newestMs(join(repositoryRoot, "src")) > statSync(built).mtimeMs) {
    console.log("warning: dist/ is older than src/; run npm run build to test the current source");
  }
}

/** Copies the files needed to build and run MetaStore into `folder`, and links node_modules there. */
export function copySources(folder: string): void {
  for (const name of [...buildInputs, "bin", "proto"]) {
    cpSync(join(repositoryRoot, name), join(folder, name), { recursive: true });
  }
  symlinkSync(join(repositoryRoot, "node_modules"), join(folder, "node_modules"));
}

/** Runs `npm run build` in a folder that holds a copy of this project. */
export function build(folder: string): void {
  execFileSync("npm", ["run", "build"], { cwd: folder, stdio: ["ignore", "ignore", "inherit"] });
}

/** Returns the latest modification time of any file under the folder, in milliseconds since the epoch. */
function newestMs(folder: string): number {
  return Math.max(
    0,
    ...readdirSync(folder, { withFileTypes: true }).map((entry) => {
      const path = join(folder, entry.name);
      return entry.isDirectory() ? newestMs(path) : statSync(path).mtimeMs;
    }),
  );
}
