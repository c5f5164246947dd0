// Builds the program that bin/run.js runs. It is bundled with its dependencies into one file, which loads
// much faster than a thousand modules.
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build, commonOptions, defineRequire, excludeUnusedModules } from "./bundling.js";
import { buildConsole } from "./console.js";

const source = fileURLToPath(new URL("../src", import.meta.url));

/**
 * Keeps the dashboard in a separate ES module, because Ink uses top-level await and the program is CommonJS.
 */
const externalDashboard = {
  name: "external-dashboard",
  setup: (bundle) =>
    bundle.onResolve({ filter: /render-app\.tsx$/ }, () => ({ path: "./render-app.js", external: true })),
};

/** Keeps the X.509 library out of the program's file, which every start reads. */
const externalX509 = {
  name: "external-x509",
  setup: (bundle) =>
    bundle.onResolve({ filter: /^\.\/x509\.ts$/ }, () => ({ path: "./x509.js", external: true })),
};

/** Does the same for the library that writes PKCS#12 files. */
const externalPkcs12 = {
  name: "external-pkcs12",
  setup: (bundle) =>
    bundle.onResolve({ filter: /^\.\/pkcs12\.ts$/ }, () => ({ path: "./pkcs12.js", external: true })),
};

/** Does the same for the libraries that encrypt objects and connect to S3. */
const externalArchiveLibraries = {
  name: "external-archive-libraries",
  setup: (bundle) =>
    bundle.onResolve({ filter: /^\.\/libraries\.ts$/ }, () => ({
      path: "./archive-libraries.js",
      external: true,
    })),
};

/** Does the same for the table of Kubernetes' messages. */
const externalKubernetesSchema = {
  name: "external-kubernetes-schema",
  setup: (bundle) =>
    bundle.onResolve({ filter: /^\.\/schema\.generated\.ts$/ }, () => ({
      path: "./kubernetes-schema.js",
      external: true,
    })),
};

/** Writes the program and its web console to `root`/dist, and the oclif manifest from which help is rendered to `root`. */
export async function buildProgram(root) {
  const dist = join(root, "dist");
  const program = join(dist, "program.cjs");
  await build({
    ...commonOptions,
    entryPoints: [join(source, "program.ts")],
    outfile: program,
    format: "cjs",
    minifyWhitespace: true,
    external: ["rocksdb-native"],
    define: {
      "import.meta.url": "moduleUrl",
      // For an array, esbuild would create a module and make every other module initialize it.
      BUNDLED_COMMAND_FILES: JSON.stringify(modulesIn(join(source, "commands")).join("\n")),
    },
    // The module wrapper is part of the file, because adding it at startup would copy several megabytes of
    // text.
    banner: {
      js: `//${"0".repeat(16)}
(function (exports, require, module, __filename, __dirname, doLoad) {
const moduleUrl = require("node:url").pathToFileURL(__filename).href;`,
    },
    footer: { js: "})" },
    plugins: [
      externalDashboard,
      externalX509,
      externalPkcs12,
      externalArchiveLibraries,
      externalKubernetesSchema,
      excludeUnusedModules,
    ],
  });
  prepareForCodeCache(program);
  await build({
    ...commonOptions,
    entryPoints: {
      "render-app": join(source, "cli/tui/screen/render-app.tsx"),
      pkcs12: join(source, "cli/certs/pkcs12.ts"),
      x509: join(source, "tls/x509.ts"),
      "archive-libraries": join(source, "cli/archive/store/libraries.ts"),
      "kubernetes-schema": join(source, "kubernetes/schema.generated.ts"),
      "cli/playground/lifeline": join(source, "cli/playground/lifeline.ts"),
      "password-worker": join(source, "server/api/credentials/password-worker.js"),
    },
    outdir: dist,
    format: "esm",
    minifyWhitespace: true,
    // React's development build is slower and prints warnings over the dashboard.
    define: { "process.env.NODE_ENV": '"production"' },
    plugins: [excludeUnusedModules],
    banner: { js: defineRequire },
  });
  await build({
    ...commonOptions,
    entryPoints: [join(source, "cli/scripting/watchdog-process.ts")],
    outfile: join(dist, "watchdog-process.cjs"),
    format: "cjs",
  });
  await buildConsole(dist);
  await writeManifest(root);
}

/**
 * Prepares the bundle for V8's code cache (bin/code-cache.js). The first line gets a content hash, which
 * identifies the build. Code that is loaded from the cache cannot use `import()`, so those calls are
 * redirected to a function that the loader passes in. Its name is as long as `import`, so the source map stays valid.
 */
function prepareForCodeCache(program) {
  const text = readFileSync(program, "latin1").replaceAll("await import(", "await doLoad(");
  const content = createHash("sha256").update(text).digest("hex").slice(0, 16);
  writeFileSync(program, text.replace("0".repeat(16), content), "latin1");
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
