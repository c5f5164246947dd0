import * as esbuild from "esbuild";

/** The metafile of every bundle that this process has built. A metafile lists the files in a bundle. */
export const metafiles = [];

/** Runs esbuild and adds the result to `metafiles`, from which the SBOM and the license texts are derived. */
export async function build(options) {
  const result = await esbuild.build({ ...options, metafile: true });
  metafiles.push(result.metafile);
  return result;
}

/** The esbuild options that all bundles share. */
export const commonOptions = {
  bundle: true,
  platform: "node",
  target: "node26",
  // The main entry point of minimatch has its dependencies bundled in, which would hide them from the SBOM.
  // That of jsonc-parser is a UMD module, whose imports esbuild cannot follow.
  alias: { minimatch: "minimatch/raw", "jsonc-parser": "jsonc-parser/lib/esm/main.js" },
  // This inlines numeric constants. Bundling turns top-level constants into variables, which V8 does not
  // fold.
  minifySyntax: true,
  sourcemap: true,
  sourcesContent: false,
  logLevel: "warning",
};

/** The first line of an ES module that calls `require()`. */
export const defineRequire =
  'import { createRequire } from "node:module"; const require = createRequire(import.meta.url);';

/**
 * Keeps code out of the bundles that our dependencies load only for features that MetaStore does not use. Loading
 * an excluded module throws, as it would if the package were not installed, so that it cannot misbehave silently.
 *
 * - Express loads iconv-lite's character tables for its body parsers.
 * - grpc-js loads @grpc/proto-loader for channelz and ORCA load reports.
 * - oclif loads semver to warn about an unsupported Node, and ignores a failure to load it.
 * - oclif loads typescript to run commands from source, and falls back to the built files without it.
 * - Ink imports its devtools.js if DEV=true, and prints a warning if React DevTools is not installed.
 *
 * zod always loads its translations, so `z.locales` is empty instead. zod imports its English messages directly.
 */
export const excludeUnusedModules = {
  name: "exclude-unused-modules",
  setup(bundle) {
    const filter = /^(@grpc\/proto-loader|semver|typescript)$/;
    bundle.onResolve({ filter }, ({ path }) => ({ path, namespace: "excluded" }));
    bundle.onResolve({ filter: /^\.\.\/encodings$/ }, ({ importer }) =>
      importer.includes("iconv-lite") ? { path: "iconv-lite/encodings", namespace: "excluded" } : undefined,
    );
    bundle.onLoad({ filter: /.*/, namespace: "excluded" }, ({ path }) => ({
      contents: `throw new Error("${path} is not included in MetaStore's bundle"); module.exports = null;`,
    }));
    bundle.onLoad({ filter: /[\\/]zod[\\/]v4[\\/]locales[\\/]index\.js$/ }, () => ({
      contents: "export {};",
    }));
    bundle.onResolve({ filter: /^\.\/devtools\.js$/ }, ({ path }) => ({ path, external: true }));
  },
};
