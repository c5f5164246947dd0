// Splits the program and its dependencies into CommonJS chunks, so that a command loads only what it runs. Each `import()`
// in the source starts a chunk, and no module is in two chunks. This uses Rolldown, because esbuild splits only ES modules,
// which Node loads more slowly.
import { readdirSync } from "node:fs";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { rolldown } from "rolldown";
import { aliases, excluded, excludedCode, isExcluded, metafiles } from "./bundling.js";
import { deferModules, splitOclif } from "./deferred-modules.js";

const repository = fileURLToPath(new URL("..", import.meta.url));
const source = join(repository, "src");

/** Returns a module's path in the repository, with slashes on every platform. */
const pathOf = (id) => relative(repository, id).replaceAll("\\", "/");

const EXCLUDED_PREFIX = "\0excluded:";

const excludeUnusedModules = {
  name: "exclude-unused-modules",
  resolveId: {
    filter: { id: excluded },
    handler: (specifier, importer) => (isExcluded(specifier, importer) ? EXCLUDED_PREFIX + specifier : null),
  },
  load: {
    filter: { id: /^\0excluded:/ },
    handler: (id) => excludedCode(id.slice(EXCLUDED_PREFIX.length)),
  },
};

/** Leaves `z.locales` empty, because zod always loads all its translations. It imports its English messages directly. */
const excludeZodLocales = {
  name: "exclude-zod-locales",
  load: { filter: { id: /[\\/]zod[\\/]v4[\\/]locales[\\/]index\.js$/ }, handler: () => "export {};" },
};

/** Gives src/program.ts a list of the commands, because the package has no src/commands to read. */
const listCommands = {
  name: "list-commands",
  load: {
    filter: { id: /[\\/]src[\\/]command-files\.ts$/ },
    handler() {
      const files = readdirSync(join(source, "commands"), { recursive: true })
        .filter((file) => file.endsWith(".ts"))
        .map((file) => file.replaceAll("\\", "/"))
        .sort();
      const entries = files.map((file) => `["${file}", () => import("./commands/${file}")]`);
      return `export const commandFiles = new Map([${entries.join(",")}]);`;
    },
  },
};

const WHOLE_PREFIX = "\0whole:";

/**
 * Makes `import()` load an index file through a module that exports the same. Otherwise Rolldown would give all of the
 * index's modules to its static importers too.
 */
const wrapIndexFiles = {
  name: "wrap-index-files",
  resolveId: {
    filter: { id: /\/index\.ts$/ },
    async handler(specifier, importer, { kind }) {
      if (kind !== "dynamic-import") return null;
      return WHOLE_PREFIX + (await this.resolve(specifier, importer)).id;
    },
  },
  load: {
    filter: { id: /^\0whole:/ },
    handler: (id) => `export * from ${JSON.stringify(id.slice(WHOLE_PREFIX.length))};`,
  },
};

/**
 * Removes the top-level await from Yoga, Ink's layout engine, because CommonJS has none. Yoga's WebAssembly is compiled
 * before the module that imports Ink is loaded.
 */
const loadYogaBeforeInk = {
  name: "load-yoga-before-ink",
  load: {
    filter: { id: /[\\/]yoga-layout[\\/]dist[\\/]src[\\/]index\.js$/ },
    handler: () => `import { loadYoga } from "./load.js";
      let yoga;
      export { yoga as default };
      export async function compile() { yoga ??= await loadYoga(); }`,
  },
  transform: {
    filter: { code: 'import("./render-app.tsx")' },
    handler: (code) => ({
      code: code.replace(
        'import("./render-app.tsx")',
        'import("yoga-layout").then((yoga) => yoga.compile()).then(() => $&)',
      ),
      // The lines stay where they are.
      map: null,
    }),
  },
};

/** Removes the top-level awaits with which Ink loads React DevTools. They never run, because the build defines DEV as false. */
const excludeDevTools = {
  name: "exclude-dev-tools",
  transform: {
    filter: { id: /[\\/]ink[\\/]build[\\/]reconciler\.js$/ },
    handler: (code) => ({
      code: code
        .replace("import.meta.resolve('react-devtools-core')", "")
        .replace("await import('./devtools.js')", "")
        .replace("await loadPackageJson()", "{}"),
      map: null,
    }),
  },
};

/** Adds the bundled modules to `metafiles`, in the form that esbuild uses. */
const recordModules = {
  name: "record-modules",
  generateBundle(_, bundle) {
    const isFile = (id) => !id.startsWith("\0");
    const ids = Object.values(bundle).flatMap(({ moduleIds = [] }) => moduleIds.filter(isFile));
    const bundled = new Set(ids);
    const inputs = ids.map((id) => {
      const { importedIds, dynamicallyImportedIds } = this.getModuleInfo(id);
      const imported = [...importedIds, ...dynamicallyImportedIds].filter((each) => bundled.has(each));
      return [pathOf(id), { imports: imported.map((each) => ({ path: pathOf(each) })) }];
    });
    metafiles.push({ inputs: Object.fromEntries(inputs) });
  },
};

/**
 * Returns the chunks with their source maps. The chunks that other files load are `chunk-program` for bin/run.js,
 * `chunk-server` for metastore-kv/testing, and `chunk-yoga` for the release check of the dashboard.
 */
export async function buildChunks(dist) {
  const bundle = await rolldown({
    cwd: repository,
    input: {
      yoga: "yoga-layout",
      program: join(source, "program.ts"),
      server: join(source, "server/index.ts"),
    },
    platform: "node",
    resolve: { alias: aliases },
    preserveEntrySignatures: "allow-extension",
    // An index file then loads only the modules whose exports are used. So a module in src/ that is imported only for
    // its side effects would be left out.
    treeshake: { moduleSideEffects: (id) => (id.startsWith(source) ? false : undefined) },
    optimization: { inlineConst: { mode: "all" } },
    transform: {
      jsx: "react-jsx",
      // React's development build is slower and prints warnings over the dashboard. With DEV, Ink loads React DevTools.
      define: { "process.env.NODE_ENV": '"production"', "process.env.DEV": '"false"' },
    },
    checks: { ineffectiveDynamicImport: false, pluginTimings: false, bundlerTimings: false },
    plugins: [
      excludeUnusedModules,
      excludeZodLocales,
      excludeDevTools,
      listCommands,
      wrapIndexFiles,
      loadYogaBeforeInk,
      splitOclif,
      deferModules,
      recordModules,
    ],
  });
  const { output } = await bundle.generate({
    dir: dist,
    format: "cjs",
    exports: "named",
    strict: true,
    entryFileNames: "chunk-[name]",
    chunkFileNames: "chunk-[name]",
    // Neither Jest nor code from V8's cache can use `import()`.
    dynamicImportInCjs: false,
    // V8 stores a text with only ASCII characters in half the memory.
    charset: "ascii",
    comments: false,
    minify: { compress: false, mangle: false, codegen: { removeWhitespace: true } },
    sourcemap: "hidden",
    sourcemapExcludeSources: true,
  });
  await bundle.close();
  return output.filter(({ type }) => type === "chunk");
}
