// Runs a CommonJS file and everything that it requires in a new vm context, as Jest does. Node's own modules then
// belong to another realm, and `import()` is not available.
const { readFileSync } = require("node:fs");
const { createRequire, isBuiltin } = require("node:module");
const { dirname } = require("node:path");
const vm = require("node:vm");

const context = vm.createContext();
const contextGlobal = vm.runInContext("globalThis", context);
for (const name of Object.getOwnPropertyNames(globalThis)) {
  if (!(name in contextGlobal)) Object.defineProperty(contextGlobal, name, { get: () => globalThis[name] });
}
Object.assign(contextGlobal, { console });

const modules = new Map();

function load(path) {
  if (!modules.has(path)) {
    const module = { exports: {} };
    modules.set(path, module);
    const { resolve } = createRequire(path);
    const requireInContext = (name) => (isBuiltin(name) ? require(name) : load(resolve(name)));
    const parameters = ["exports", "require", "module", "__filename", "__dirname"];
    const run = vm.compileFunction(readFileSync(path, "utf8"), parameters, {
      parsingContext: context,
      filename: path,
    });
    run(module.exports, requireInContext, module, path, dirname(path));
  }
  return modules.get(path).exports;
}

load(process.argv[2]);
