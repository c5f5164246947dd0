// Builds the client library for `import` and `require`. grpc-js is bundled in, so users of the library need
// no other package.
import { execFileSync } from "node:child_process";
import { cpSync, readdirSync, writeFileSync } from "node:fs";
import { builtinModules } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { commonOptions, excludeUnusedModules } from "./bundling.js";

const repository = fileURLToPath(new URL("..", import.meta.url));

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

/** Writes the ES module and its type declarations to `dist`, and the CommonJS equivalents to `dist`/cjs. */
export async function buildLibrary(dist) {
  // TypeScript 7 compiles ten times as fast as TypeScript 6. Version 6 remains a dependency for the tools
  // that need its API.
  const compiler = join(repository, "node_modules/typescript-native/bin/tsc");
  const flags = ["-p", "tsconfig.build.json", "--outDir", dist];
  execFileSync(process.execPath, [compiler, ...flags], { cwd: repository, stdio: "inherit" });
  const forRequire = join(dist, "cjs");
  for (const types of readdirSync(dist))
    cpSync(join(dist, types), join(forRequire, types), { recursive: true });
  const options = { ...commonOptions, entryPoints: [join(repository, "src/index.ts")] };
  await build({ ...options, outdir: dist, format: "esm", plugins: [excludeUnusedModules, importedBuiltins] });
  await build({ ...options, outdir: forRequire, format: "cjs", plugins: [excludeUnusedModules] });
  writeFileSync(join(forRequire, "package.json"), '{ "type": "commonjs" }\n');
}
