// Builds dist/ from src/: the client library, the program that bin/run.js runs, and the web console. With --if-stale, it
// leaves a current build alone.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { withBuildLock } from "./build-lock.js";
import { hashSources, isBuildCurrent, writeBuildStamp } from "./build-stamp.cjs";
import { metafiles } from "./bundling.js";
import { buildLibrary } from "./library.js";
import { buildProgram } from "./program.js";
import { writeThirdPartyFiles } from "./third-party.js";

const root = fileURLToPath(new URL("..", import.meta.url));
const dist = join(root, "dist");
await withBuildLock(root, async () => {
  // Another process may have built the sources while this one waited for the lock.
  if (process.argv.includes("--if-stale") && isBuildCurrent(root)) return;
  const hashedAt = new Date();
  const sourcesHash = hashSources(root);
  rmSync(dist, { recursive: true, force: true });
  await buildLibrary(dist);
  await buildProgram(root);
  writeThirdPartyFiles(root, metafiles);
  writeBuildStamp(root, sourcesHash, hashedAt);
});
