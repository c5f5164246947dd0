// Builds dist/ from src/: the client library, the program that bin/run.js runs, and the web console.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { hashSources, writeBuildStamp } from "./build-stamp.js";
import { metafiles } from "./bundling.js";
import { buildLibrary } from "./library.js";
import { buildProgram } from "./program.js";
import { writeThirdPartyFiles } from "./third-party.js";

const root = fileURLToPath(new URL("..", import.meta.url));
const dist = join(root, "dist");
const sourcesHash = hashSources(root);
rmSync(dist, { recursive: true, force: true });
await buildLibrary(dist);
await buildProgram(root);
writeThirdPartyFiles(root, metafiles);
writeBuildStamp(root, sourcesHash);
