/** Builds the CLI for the integration tests. */

import { cpSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

const repository = fileURLToPath(new URL("../../..", import.meta.url));
let built: Promise<string> | undefined;

/**
 * Builds a temporary copy of the package (bin/, dist/ and the oclif manifest) from the current source, once
 * per test run, and returns its root directory.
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
  const { buildProgram } = (await import(pathToFileURL(join(repository, "scripts/program.js")).href)) as {
    buildProgram(root: string): Promise<void>;
  };
  await buildProgram(root);
  return root;
}
