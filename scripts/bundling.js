import * as esbuild from "esbuild";

/** The metafile of every bundle that this process has built. A metafile lists the files in a bundle. */
export const metafiles = [];

/** Runs esbuild and adds the result to `metafiles`, from which the SBOM and the license texts are derived. */
export async function build(options) {
  const result = await esbuild.build({ ...options, metafile: true });
  metafiles.push(result.metafile);
  return result;
}

/**
 * The main entry point of minimatch has its dependencies bundled in, which would hide them from the SBOM. That of
 * jsonc-parser is a UMD module, whose imports a bundler cannot follow.
 */
export const aliases = { minimatch: "minimatch/raw", "jsonc-parser": "jsonc-parser/lib/esm/main.js" };

/** The esbuild options that all bundles share. */
export const commonOptions = {
  bundle: true,
  platform: "node",
  target: "node26",
  alias: aliases,
  // This inlines numeric constants. Bundling turns top-level constants into variables, which V8 does not
  // fold.
  minifySyntax: true,
  sourcemap: true,
  sourcesContent: false,
  logLevel: "warning",
};

/**
 * The modules that our dependencies load only for features that MetaStore does not use.
 *
 * - Express loads iconv-lite's character tables for its body parsers.
 * - grpc-js loads @grpc/proto-loader for channelz and ORCA load reports.
 * - oclif loads typescript to run commands from source, and falls back to the built files without it.
 */
export const excluded = /^(@grpc\/proto-loader|typescript|\.\.\/encodings)$/;

/** Returns true if the module that `importer` imports as `specifier` is kept out of the bundles. */
export function isExcluded(specifier, importer) {
  return excluded.test(specifier) && (!specifier.startsWith(".") || importer.includes("iconv-lite"));
}

/** Returns the code that replaces an excluded module. It throws like a missing package, so that nothing misbehaves silently. */
export function excludedCode(specifier) {
  return `throw new Error("${specifier} is not included in MetaStore's bundle"); module.exports = null;`;
}

/** The esbuild plugin that replaces the excluded modules. */
export const excludeUnusedModules = {
  name: "exclude-unused-modules",
  setup(bundle) {
    bundle.onResolve({ filter: excluded }, ({ path, importer }) =>
      isExcluded(path, importer) ? { path, namespace: "excluded" } : undefined,
    );
    bundle.onLoad({ filter: /.*/, namespace: "excluded" }, ({ path }) => ({ contents: excludedCode(path) }));
  },
};
