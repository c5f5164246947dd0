// Builds the program that bin/run.js runs, with its dependencies.
import { readdirSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build, commonOptions } from "./bundling.js";
import { buildChunks } from "./chunks.js";
import { buildConsole } from "./console.js";
import { joinChunks } from "./join-chunks.js";

const source = fileURLToPath(new URL("../src", import.meta.url));

/** The modules that another process runs, which src/lib/standalone-url.ts locates. */
const standaloneModules = ["cli/playground/lifeline", "cli/scripting/watchdog-process"];

/** Writes the program and its web console to `root`/dist, and the oclif manifest from which help is rendered to `root`. */
export async function buildProgram(root) {
  const dist = join(root, "dist");
  await build({
    ...commonOptions,
    entryPoints: standaloneModules.map((path) => ({ in: join(source, `${path}.ts`), out: basename(path) })),
    outdir: dist,
    outExtension: { ".js": ".cjs" },
    format: "cjs",
  });
  await build({
    ...commonOptions,
    entryPoints: [join(source, "server/api/credentials/password-worker.js")],
    outdir: dist,
    format: "esm",
    minifyWhitespace: true,
  });
  joinChunks(await buildChunks(dist), join(dist, "program.cjs"));
  await buildConsole(dist);
  await writeManifest(root);
}

/**
 * Generates oclif's manifest. oclif needs one file per command for this, so the commands are built into a
 * temporary folder.
 */
async function writeManifest(root) {
  const listed = join(root, "dist", "listed");
  await build({
    ...commonOptions,
    entryPoints: [
      ...modulesIn(join(source, "commands")).map((path) => join(source, "commands", path)),
      join(source, "cli/framework/dispatch/manifest.ts"),
    ],
    outbase: source,
    outdir: listed,
    splitting: true,
    format: "esm",
    packages: "external",
  });
  const manifest = await import(pathToFileURL(join(listed, "cli/framework/dispatch/manifest.js")).href);
  await manifest.writeManifest(root);
  rmSync(listed, { recursive: true });
}

/** Returns the relative paths of the TypeScript files below a folder. Editors and file managers leave other files there. */
function modulesIn(folder) {
  return readdirSync(folder, { recursive: true })
    .filter((path) => path.endsWith(".ts"))
    .sort();
}
