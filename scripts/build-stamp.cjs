// Records which sources a build was made from, so that scripts/prepare.js can skip a build that would change nothing.
// It is CommonJS because bin/run.js loads it at every start in a clone, and Node's loader for ES modules takes time to start.
const { createHash } = require("node:crypto");
const { existsSync, readdirSync, readFileSync, statSync, utimesSync, writeFileSync } = require("node:fs");
const { join } = require("node:path");

/** The files and folders that determine the build's output. */
const buildInputs = [
  "src",
  "scripts",
  "package.json",
  "package-lock.json",
  "tsconfig.json",
  "tsconfig.build.json",
];

const stampPath = (root) => join(root, "dist", "sources.sha256");

/** Leaves out hidden files, such as the dangling links with which editors mark unsaved buffers. */
const sourceNamesIn = (folder) =>
  readdirSync(folder)
    .filter((name) => !name.startsWith("."))
    .sort();

/** Returns the SHA-256 of the names and contents of all build inputs under `root`, in hexadecimal. */
function hashSources(root) {
  const hash = createHash("sha256");
  const add = (path) => {
    const fullPath = join(root, path);
    if (statSync(fullPath).isFile()) hash.update(`${path}\0`).update(readFileSync(fullPath));
    else for (const name of sourceNamesIn(fullPath)) add(`${path}/${name}`);
  };
  for (const path of buildInputs) add(path);
  return hash.digest("hex");
}

/**
 * Marks the build under `root` as complete and made from the sources with this hash.
 *
 * @param hashedAt - A time before the sources were hashed. A file that is edited during the build is newer than that.
 */
function writeBuildStamp(root, sourcesHash, hashedAt) {
  writeFileSync(stampPath(root), sourcesHash);
  // File times come from a coarse clock, so a change just after the hashing can have a slightly earlier time.
  const time = new Date(hashedAt.getTime() - 50);
  utimesSync(stampPath(root), time, time);
}

/** Returns true if `root` has a complete build of its current sources. */
function isBuildCurrent(root) {
  if (![stampPath(root), join(root, "oclif.manifest.json")].every(existsSync)) return false;
  // Comparing times is several times as fast as hashing. A checkout can change the time of a file but not its content.
  const builtMs = statSync(stampPath(root)).mtimeMs;
  if (!buildInputs.some((path) => hasChangedSince(join(root, path), builtMs))) return true;
  return readFileSync(stampPath(root), "utf8") === hashSources(root);
}

/** Returns true if a file, or anything in a folder, may have changed. Removing a file changes the time of its folder. */
function hasChangedSince(path, timeMs) {
  const stats = statSync(path);
  if (stats.ctimeMs >= timeMs) return true;
  return (
    stats.isDirectory() && sourceNamesIn(path).some((name) => hasChangedSince(`${path}/${name}`, timeMs))
  );
}

module.exports = { buildInputs, hashSources, isBuildCurrent, writeBuildStamp };
