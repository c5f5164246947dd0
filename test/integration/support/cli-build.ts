/** Builds the CLI for the integration tests. */

import { cpSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { isBuildCurrent } from "../../../scripts/build-stamp.cjs";

const repository = fileURLToPath(new URL("../../..", import.meta.url));
const codeCache = join(repository, "dist", "cache");
let built: Promise<string> | undefined;

/**
 * Returns the root directory of a temporary copy of the package (bin/, dist/ and the oclif manifest) that matches the
 * current source. Each process makes one copy, and builds it only if the repository's own build is out of date.
 */
export function buildCli(): Promise<string> {
  built ??= build();
  return built;
}

async function build(): Promise<string> {
  const root = mkdtempSync(join(tmpdir(), "metastore-cli-"));
  process.once("exit", () => rmSync(root, { recursive: true, force: true }));
  cpSync(join(repository, "package.json"), join(root, "package.json"));
  cpSync(join(repository, "bin"), join(root, "bin"), { recursive: true });
  symlinkSync(join(repository, "node_modules"), join(root, "node_modules"));
  if (isBuildCurrent(repository)) {
    for (const name of ["dist", "oclif.manifest.json"])
      cpSync(join(repository, name), join(root, name), {
        recursive: true,
        filter: (path) => path !== codeCache,
      });
    return root;
  }
  const { buildProgram } = (await import(pathToFileURL(join(repository, "scripts/program.js")).href)) as {
    buildProgram(root: string): Promise<void>;
  };
  await buildProgram(root);
  return root;
}
