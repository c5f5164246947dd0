/** Runs the commands of the Kubernetes guide as they are written there. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseDocument } from "yaml";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { CHART } from "../chart.ts";
import { run } from "../tools.ts";
import { stateFolder } from "./cluster.ts";

const PAGES = ["docs/operations/kubernetes.md"];

/** The directory in which the commands run. It keeps their files, such as keys, between runs of single steps. */
export const workFolder = join(stateFolder, "work");
export const valuesPath = join(workFolder, "values.yaml");

/** Replaces the working directory with one that has only the `metastore` command and the guide's first values. */
export function resetWorkFolder(): void {
  rmSync(workFolder, { recursive: true, force: true });
  mkdirSync(join(workFolder, "bin"), { recursive: true });
  symlinkSync(join(repositoryRoot, "bin/run.js"), join(workFolder, "bin/metastore"));
  writeFileSync(valuesPath, "image:\n  repository: metastore\n");
}

/** Edits values.yaml. The keys are paths such as "image.tag", and undefined removes a value. */
export function editValues(changes: Readonly<Record<string, unknown>>): void {
  const document = parseDocument(readFileSync(valuesPath, "utf8"));
  for (const [key, value] of Object.entries(changes)) {
    const path = key.split(".");
    if (value !== undefined) document.setIn(path, value);
    else if (document.hasIn(path)) document.deleteIn(path);
  }
  writeFileSync(valuesPath, document.toString());
}

/** Returns the block that follows the comment `<!-- test: NAME -->`. */
export function blockOf(name: string, pages = PAGES): string {
  const pattern = new RegExp(`^<!-- test: ${name} -->\n\`\`\`sh\n(.*?)^\`\`\`$`, "ms");
  const block = pattern.exec(
    pages.map((page) => readFileSync(join(repositoryRoot, page), "utf8")).join(""),
  )?.[1];
  assert.ok(block, `${pages.join(" and ")} have no block named ${name}`);
  return block;
}

type Variables = Readonly<Record<string, string | number>>;

/** Runs shell commands in the working directory, and rejects if one of them fails. */
export function runCommands(commands: string, variables: Variables = {}): Promise<string> {
  const all = { CHART: join(repositoryRoot, CHART), ...variables };
  const assignments = Object.entries(all).map((pair) => pair.join("="));
  const script = `PATH="$PWD/bin:$PATH"\n${commands}`;
  return run("env", `--chdir=${workFolder}`, ...assignments, "bash", "-euo", "pipefail", "-c", script);
}

/**
 * Runs a block, and rejects if one of its commands fails.
 *
 * @param variables - The shell variables that the guide asks the reader to set.
 * @param settings - Further values for the block's Helm command, such as "hooks.checkTimeoutSeconds=20".
 */
export function follow(
  name: string,
  variables: Variables = {},
  settings: readonly string[] = [],
): Promise<string> {
  const flags = settings.map((setting) => ` --set '${setting}'`).join("");
  // The settings follow the block's own, because the last value of a key takes effect.
  return runCommands(
    blockOf(name).replaceAll(/^helm (install|upgrade)(.*\\\n)*.*/gm, `$&${flags}`),
    variables,
  );
}
