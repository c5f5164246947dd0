// Makes what bin/run.js runs: the whole program with its packages in one file. A start reads it in place of a thousand.
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build } from "esbuild";
import { common, excludeUnusedModules } from "./bundling.js";

const source = fileURLToPath(new URL("../src", import.meta.url));

/** Ink and React are modules that wait while they load, which a file that is required cannot hold. */
const inkApart = {
  name: "ink-apart",
  setup: (bundle) =>
    bundle.onResolve({ filter: /render-app\.tsx$/ }, () => ({ path: "./render-app.js", external: true })),
};

/** Keeps the X.509 library out of the program's file, which every start reads. */
const x509Apart = {
  name: "x509-apart",
  setup: (bundle) =>
    bundle.onResolve({ filter: /^\.\/x509\.ts$/ }, () => ({ path: "./x509.js", external: true })),
};

/** Writes the program to `root`/dist, and to `root` the list of its commands that help is made of. */
export async function buildProgram(root) {
  const dist = join(root, "dist");
  const program = join(dist, "program.cjs");
  const { metafile } = await build({
    ...common,
    entryPoints: [join(source, "program.ts")],
    outfile: program,
    format: "cjs",
    minifyWhitespace: true,
    external: ["rocksdb-native"],
    define: { "import.meta.url": "moduleUrl" },
    // V8 is given the text as it is: to put it into a function there would copy three megabytes at each start.
    banner: {
      js: `//${"0".repeat(16)}
(function (exports, require, module, __filename, __dirname, importModule) {
const moduleUrl = require("node:url").pathToFileURL(__filename).href;`,
    },
    footer: { js: "})" },
    plugins: [inkApart, x509Apart, excludeUnusedModules],
    metafile: true,
  });
  finish(program);
  const screen = await build({
    ...common,
    entryPoints: {
      "render-app": join(source, "tui/screen/render-app.tsx"),
      x509: join(source, "tls/x509.ts"),
      "playground/lifeline": join(source, "playground/lifeline.ts"),
      "password-worker": join(source, "server/api/credentials/password-worker.js"),
    },
    outdir: dist,
    format: "esm",
    minifyWhitespace: true,
    // React's development build is slower and prints warnings into the screen.
    define: { "process.env.NODE_ENV": '"production"' },
    plugins: [excludeUnusedModules],
    metafile: true,
    banner: {
      js: 'import { createRequire } from "node:module"; const require = createRequire(import.meta.url);',
    },
  });
  const files = [metafile, screen.metafile].flatMap(({ inputs }) => Object.keys(inputs));
  writeFileSync(join(dist, "licenses.txt"), licensesOf(files));
  await writeManifest(root);
}

/**
 * The first line tells builds apart, for what bin/code-cache.js keeps of them. Code that comes from there has forgotten what
 * import() is: it is handed to the program by name.
 */
function finish(program) {
  const text = readFileSync(program, "latin1").replaceAll("await import(", "await importModule(");
  const content = createHash("sha256").update(text).digest("hex").slice(0, 16);
  writeFileSync(program, text.replace("0".repeat(16), content), "latin1");
}

/** What the packages in the program ask to be passed on with them. */
function licensesOf(files) {
  const packages = files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []);
  const texts = [...new Set(packages)].sort().map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
    const file = readdirSync(folder).find((entry) => /^licen[cs]e/i.test(entry));
    const text = file === undefined ? "" : readFileSync(join(folder, file), "utf8").trim();
    return `${name} ${version} (${license})\n\n${text}\n`;
  });
  return texts.join(`\n${"-".repeat(80)}\n\n`);
}

/** oclif makes it of a file for each command, which nobody needs after. */
async function writeManifest(root) {
  const listed = join(root, "dist", "listed");
  await build({
    ...common,
    entryPoints: [...modulesIn(join(source, "commands")), join(source, "cli/dispatch/manifest.ts")],
    outbase: source,
    outdir: listed,
    splitting: true,
    format: "esm",
    packages: "external",
  });
  const manifest = await import(pathToFileURL(join(listed, "cli/dispatch/manifest.js")).href);
  await manifest.writeManifest(root);
  rmSync(listed, { recursive: true });
}

function modulesIn(folder) {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    return entry.isDirectory() ? modulesIn(path) : [path];
  });
}
