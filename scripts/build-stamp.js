// Records which sources a build was made from, so that scripts/prepare.js can skip a build that would change nothing.
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The files and folders that determine the build's output. */
export const buildInputs = [
  "src",
  "scripts",
  "package.json",
  "package-lock.json",
  "tsconfig.json",
  "tsconfig.build.json",
];

const stampPath = (root) => join(root, "dist", "sources.sha256");

/** Returns the SHA-256 of the names and contents of all build inputs under `root`, in hexadecimal. */
export function hashSources(root) {
  const hash = createHash("sha256");
  const add = (path) => {
    const fullPath = join(root, path);
    if (statSync(fullPath).isFile()) hash.update(`${path}\0`).update(readFileSync(fullPath));
    else for (const name of readdirSync(fullPath).sort()) add(`${path}/${name}`);
  };
  for (const path of buildInputs) add(path);
  return hash.digest("hex");
}

/** Marks the build under `root` as complete and made from the sources with this hash. */
export function writeBuildStamp(root, sourcesHash) {
  writeFileSync(stampPath(root), sourcesHash);
}

/** Returns true if `root` has a complete build of its current sources. */
export function isBuildCurrent(root) {
  if (![stampPath(root), join(root, "oclif.manifest.json")].every(existsSync)) return false;
  return readFileSync(stampPath(root), "utf8") === hashSources(root);
}
