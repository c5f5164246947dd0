// Builds the client library and metastore-kv/testing for `import` and `require`. All dependencies are bundled
// in, so users of the library need no other package.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { builtinModules } from "node:module";
import { dirname, join, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { build, commonOptions, excludeUnusedModules } from "./bundling.js";

const repository = fileURLToPath(new URL("..", import.meta.url));

/** The first line of an ES module that calls `require()`. */
const defineRequire =
  'import { createRequire } from "node:module"; const require = createRequire(import.meta.url);';

/**
 * Turns the `require()` calls of grpc-js for Node's built-in modules into imports. ES modules have no
 * `require`, and applications must be able to bundle the library again.
 */
const importedBuiltins = {
  name: "imported-builtins",
  setup(bundle) {
    const filter = new RegExp(`^(node:)?(${builtinModules.join("|")})$`);
    bundle.onResolve({ filter }, ({ path, kind }) =>
      kind === "require-call" ? { path: path.replace("node:", ""), namespace: "builtin" } : undefined,
    );
    bundle.onLoad({ filter: /.*/, namespace: "builtin" }, ({ path }) => ({
      contents: `export * from "node:${path}"; export { default } from "node:${path}";`,
    }));
  },
};

/** Makes metastore-kv/testing import the client's bundle and the program's server instead of containing copies. */
const sharedBundles = (programPath) => ({
  name: "shared-bundles",
  setup(bundle) {
    bundle.onResolve({ filter: /^\.\.\/index\.ts$/ }, () => ({ path: "../index.js", external: true }));
    // The server is loaded with require() even by the ES module. An import would make Node scan the whole file
    // for its exports, which takes longer than loading it.
    bundle.onResolve({ filter: /^\.\.\/server\/index\.ts$/ }, () => ({
      path: "server",
      namespace: "required",
    }));
    bundle.onLoad({ filter: /.*/, namespace: "required" }, () => ({
      contents: `module.exports = require("${programPath}").chunkOf("./chunk-server");`,
    }));
    bundle.onResolve({ filter: /\/program\.cjs$/ }, ({ path }) => ({ path, external: true }));
  },
});

/**
 * Writes metastore-kv/testing for both module systems. They take the server from the program, which is CommonJS without
 * `import()`, as Jest needs by default.
 */
async function buildTesting(dist) {
  for (const [format, folder, programPath] of [
    ["esm", "testing", "../program.cjs"],
    ["cjs", "cjs/testing", "../../program.cjs"],
  ]) {
    await build({
      ...commonOptions,
      entryPoints: [join(repository, "src/testing/index.ts")],
      outdir: join(dist, folder),
      format,
      banner: format === "esm" ? { js: defineRequire } : {},
      plugins: [sharedBundles(programPath)],
    });
  }
}

/** Removes the declarations in `folder` that no entry point imports, directly or indirectly, and the folders that are then empty. */
function removeUnreachedDeclarations(folder) {
  const reached = new Set([join(folder, "index.d.ts"), join(folder, "testing/index.d.ts")]);
  for (const file of reached) {
    for (const [, path] of readFileSync(file, "utf8").matchAll(
      /(?:from |import |import\()"(\.[^"]*)\.[jt]s"/g,
    ))
      reached.add(join(dirname(file), `${path}.d.ts`));
  }
  const paths = readdirSync(folder, { recursive: true }).map((path) => join(folder, path));
  const isNeeded = (path) =>
    reached.has(path) || reached.values().some((file) => file.startsWith(path + sep));
  for (const path of paths) if (!isNeeded(path)) rmSync(path, { recursive: true, force: true });
}

/**
 * Writes the type declarations to `dist`/cjs, from where the ES modules export them again. With two sets, TypeScript would
 * treat an imported class and a required one as different types.
 */
function buildDeclarations(dist) {
  // TypeScript 7 compiles ten times as fast as TypeScript 6. Version 6 remains a dependency for the tools
  // that need its API. On Linux, version 7 cannot start without /proc.
  const isNative = process.platform !== "linux" || existsSync("/proc/self");
  const compiler = join(repository, "node_modules", isNative ? "typescript-native" : "typescript", "bin/tsc");
  const flags = ["-p", "tsconfig.build.json", "--outDir", join(dist, "cjs")];
  // The two versions report different errors, and the sources are checked with version 7.
  if (!isNative) flags.push("--noCheck");
  execFileSync(process.execPath, [compiler, ...flags], { cwd: repository, stdio: "inherit" });
  removeUnreachedDeclarations(join(dist, "cjs"));
  // The public types use those of Node, which a project loads only if its `types` option or a reference names them.
  const entry = join(dist, "cjs/index.d.ts");
  writeFileSync(entry, `/// <reference types="node" />\n${readFileSync(entry, "utf8")}`);
  mkdirSync(join(dist, "testing"));
  writeFileSync(join(dist, "index.d.ts"), 'export * from "./cjs/index.js";\n');
  writeFileSync(join(dist, "testing/index.d.ts"), 'export * from "../cjs/testing/index.js";\n');
}

/** Writes the ES module to `dist`, and the CommonJS equivalent to `dist`/cjs. */
export async function buildLibrary(dist) {
  buildDeclarations(dist);
  const forRequire = join(dist, "cjs");
  const options = { ...commonOptions, entryPoints: [join(repository, "src/index.ts")] };
  await build({ ...options, outdir: dist, format: "esm", plugins: [excludeUnusedModules, importedBuiltins] });
  await build({ ...options, outdir: forRequire, format: "cjs", plugins: [excludeUnusedModules] });
  writeFileSync(join(forRequire, "package.json"), '{ "type": "commonjs" }\n');
  await buildTesting(dist);
}
