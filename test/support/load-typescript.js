// Lets Mocha's processes import TypeScript files. `.mocharc.json` loads this module first.
//
// The tsx loader would do, but it redefines the name of every function each time that the function is created. That makes the
// tests that simulate, fuzz or crash a component use about a quarter more CPU time.
import { readFileSync } from "node:fs";
import module from "node:module";
import { fileURLToPath } from "node:url";
import { transformSync } from "esbuild";

const TYPESCRIPT_URL = /^file:[^?#]*\.(tsx?)($|[?#])/;

/** Node's `load` hook. */
export function load(url, context, nextLoad) {
  const loader = TYPESCRIPT_URL.exec(url)?.[1];
  if (loader === undefined) return nextLoad(url, context);
  const path = fileURLToPath(url);
  const { code } = transformSync(readFileSync(path, "utf8"), {
    loader,
    format: "esm",
    jsx: "automatic",
    target: `node${process.versions.node}`,
    sourcefile: path,
    sourcemap: "inline",
    sourcesContent: false,
    tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
  });
  return { format: "module", source: code, shortCircuit: true };
}

// Node 20 runs hooks only in a separate thread, which imports this module again.
if (module.registerHooks !== undefined) module.registerHooks({ load });
else if (!import.meta.url.endsWith("?hooks")) module.register(`${import.meta.url}?hooks`);
