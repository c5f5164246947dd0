import { readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Plugin } from "esbuild";
import { applyMutant, mutants } from "./faults/mutants.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

/**
 * Bundles the TypeScript program at `entry` into one JavaScript file, with the given mutants applied, and
 * returns its path. The caller must delete the file.
 */
export async function bundleProgram(entry: string, numbers: readonly number[] = []): Promise<string> {
  const name = `${basename(entry, ".ts")}-${numbers.join("-") || "whole"}-${process.pid}.mjs`;
  const outfile = join(root, "node_modules", ".cache", "metastore-test", name);
  await build({
    entryPoints: [entry],
    outfile,
    bundle: true,
    packages: "external",
    sourcemap: "inline",
    platform: "node",
    format: "esm",
    target: "node26",
    logLevel: "warning",
    plugins: numbers.length === 0 ? [] : [mutantPlugin(numbers)],
  });
  return outfile;
}

/** Returns an esbuild plugin that applies the mutants as their files are loaded. */
function mutantPlugin(numbers: readonly number[]): Plugin {
  const mutated = new Map<string, string>();
  for (const number of numbers) {
    const mutant = mutants[number];
    if (mutant === undefined) throw new Error(`unknown mutant ${number}`);
    const path = join(root, mutant.file);
    mutated.set(path, applyMutant(mutant, mutated.get(path) ?? readFileSync(path, "utf8")));
  }
  return {
    name: "mutants",
    setup({ onLoad }) {
      onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const contents = mutated.get(path);
        return contents === undefined ? undefined : { contents, loader: "ts" };
      });
    },
  };
}
