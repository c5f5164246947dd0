// Makes what `import` and `require` of the package give: the client library, with gRPC in it. A program that only talks to a server
// installs nothing else.
import { execFileSync } from "node:child_process";
import { cpSync, readdirSync, writeFileSync } from "node:fs";
import { builtinModules } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { common, excludeUnusedModules } from "./bundling.js";

const repository = fileURLToPath(new URL("..", import.meta.url));

/** gRPC is written for require(), which a module does not have: for whoever bundles ours once more, they have to be imports. */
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

/** Writes index.js with its types to `dist`, and the same for require() to `dist`/cjs. */
export async function buildLibrary(dist) {
  // TypeScript 7 takes a tenth of the time of 6, which stays in package.json for its parser: the layer check and tests use it.
  const compiler = join(repository, "node_modules/typescript-native/bin/tsc");
  const flags = ["-p", "tsconfig.build.json", "--outDir", dist];
  execFileSync(process.execPath, [compiler, ...flags], { cwd: repository, stdio: "inherit" });
  const forRequire = join(dist, "cjs");
  for (const types of readdirSync(dist))
    cpSync(join(dist, types), join(forRequire, types), { recursive: true });
  const options = { ...common, entryPoints: [join(repository, "src/index.ts")] };
  await build({ ...options, outdir: dist, format: "esm", plugins: [excludeUnusedModules, importedBuiltins] });
  await build({ ...options, outdir: forRequire, format: "cjs", plugins: [excludeUnusedModules] });
  writeFileSync(join(forRequire, "package.json"), '{ "type": "commonjs" }\n');
}
