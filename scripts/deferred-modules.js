// Makes oclif and grpc-js load their rarely used parts on first use. Both are CommonJS and require all their modules at
// the start, such as oclif's help and grpc-js's server, so the bundler cannot split them on its own.

/**
 * The modules that are deferred, below node_modules/. Their importers may read only named exports from them. A module must
 * have no side effect that others rely on.
 */
const deferredPaths = [
  "@oclif/core/lib/config/index.js",
  "@oclif/core/lib/errors/index.js",
  "@oclif/core/lib/parser/errors.js",
  "@oclif/core/lib/help/index.js",
  "@oclif/core/lib/help/util.js",
  "@oclif/core/lib/ux/index.js",
  "@grpc/grpc-js/build/src/certificate-provider.js",
  "@grpc/grpc-js/build/src/orca.js",
  "@grpc/grpc-js/build/src/server.js",
  "@grpc/grpc-js/build/src/server-credentials.js",
  "@grpc/grpc-js/build/src/server-interceptors.js",
];

/** The modules from which the program takes oclif's exports. oclif's own entry point requires everything. */
const oclifExports = {
  Args: 'require("@oclif/core/args")',
  Flags: 'require("@oclif/core/flags")',
  Command: 'require("@oclif/core/command").Command',
  Config: 'require("@oclif/core/config").Config',
  Plugin: 'require("@oclif/core/config").Plugin',
  CommandHelp: 'require("@oclif/core/help").CommandHelp',
  Help: 'require("@oclif/core/help").Help',
};

/** A Rolldown plugin that gives each of oclif's exports a module, so that the bundler can put it in a chunk of its own. */
export const splitOclif = {
  name: "split-oclif",
  resolveId: {
    filter: { id: [/^@oclif\/core$/, /^\0oclif:/] },
    handler: (id) => ({ id: id.startsWith("\0") ? id : "\0oclif:", moduleSideEffects: false }),
  },
  load: {
    filter: { id: /^\0oclif:/ },
    handler(id) {
      const [, name] = id.split(":");
      if (name !== "") return `export const ${name} = ${oclifExports[name]};`;
      return Object.keys(oclifExports)
        .map((each) => `export { ${each} } from "\\0oclif:${each}";`)
        .join("\n");
    },
  },
};

const PROXY_PREFIX = "\0deferred-proxy:";
const ENTRY_PREFIX = "\0deferred-entry:";

/** A Rolldown plugin that puts each deferred module in a chunk, and gives its importers a proxy that loads that chunk. */
export const deferModules = {
  name: "defer-modules",
  resolveId: {
    filter: { id: [/^\0deferred/, /^\.\.?(\/[\w/-]*)?$/] },
    async handler(specifier, importer, { kind }) {
      if (specifier.startsWith(ENTRY_PREFIX)) return specifier;
      if (!/[\\/](@oclif|@grpc)[\\/]/.test(importer)) return null;
      const resolved = await this.resolve(specifier, importer, { kind });
      return resolved !== null && deferredPathOf(resolved.id) ? PROXY_PREFIX + resolved.id : resolved;
    },
  },
  load: {
    filter: { id: /^\0deferred/ },
    handler(id) {
      if (id.startsWith(ENTRY_PREFIX))
        return `export const deferred = require(${JSON.stringify(id.slice(ENTRY_PREFIX.length))});`;
      const path = id.slice(PROXY_PREFIX.length);
      const fileName = `chunk-${deferredPathOf(path).replaceAll(/\W+/g, "-")}`;
      this.emitFile({ type: "chunk", id: ENTRY_PREFIX + path, fileName });
      // TypeScript's import helpers read __esModule, which must not load the module.
      return `module.exports = new Proxy({}, {
        get: (_, name) => name === "__esModule" || __chunk("./${fileName}").deferred[name],
      });`;
    },
  },
};

function deferredPathOf(id) {
  return deferredPaths.find((path) => id.replaceAll("\\", "/").endsWith(`/node_modules/${path}`));
}
