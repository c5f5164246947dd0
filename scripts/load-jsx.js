// Lets Mocha and bin/dev.mjs import the dashboard's .tsx files. Node strips types itself, but does not compile JSX.
import { readFileSync } from "node:fs";
import { createRequire, registerHooks } from "node:module";
import { fileURLToPath } from "node:url";

const require = createRequire(import.meta.url);

registerHooks({
  load(url, context, nextLoad) {
    if (!url.endsWith(".tsx")) return nextLoad(url, context);
    const path = fileURLToPath(url);
    // Most processes import no JSX, so they do not load the compiler.
    const { code } = require("esbuild").transformSync(readFileSync(path, "utf8"), {
      loader: "tsx",
      jsx: "automatic",
      sourcefile: path,
      sourcemap: "inline",
    });
    return { format: "module", source: code, shortCircuit: true };
  },
});
