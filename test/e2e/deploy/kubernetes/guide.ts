/** Runs the commands of docs/operations/kubernetes.md as they are written there. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { run } from "../tools.ts";
import { stateFolder } from "./cluster.ts";

const GUIDE = "docs/operations/kubernetes.md";

/** The directory in which the commands run. It keeps their files, such as keys, between runs of single steps. */
export const workFolder = join(stateFolder, "work");

/** Replaces the working directory with one that has only the chart and the `metastore` command. */
export function resetWorkFolder(): void {
  rmSync(workFolder, { recursive: true, force: true });
  mkdirSync(join(workFolder, "bin"), { recursive: true });
  symlinkSync(join(repositoryRoot, "deploy"), join(workFolder, "deploy"));
  symlinkSync(join(repositoryRoot, "bin/run.js"), join(workFolder, "bin/metastore"));
}

/** Returns the block of the guide that follows the comment `<!-- test: NAME -->`. */
export function blockOf(name: string): string {
  const pattern = new RegExp(`^<!-- test: ${name} -->\n\`\`\`sh\n(.*?)^\`\`\`$`, "ms");
  const block = pattern.exec(readFileSync(join(repositoryRoot, GUIDE), "utf8"))?.[1];
  assert.ok(block, `${GUIDE} has no block named ${name}`);
  return block;
}

/**
 * Runs a block of the guide, and rejects if one of its commands fails.
 *
 * @param variables - The shell variables that the guide asks the reader to set.
 * @param settings - Further values for the block's Helm command, such as "hooks.checkTimeoutSeconds=20".
 */
export function follow(
  name: string,
  variables: Readonly<Record<string, string | number>> = {},
  settings: readonly string[] = [],
): Promise<string> {
  const flags = settings.map((setting) => ` --set '${setting}'`).join("");
  // The settings follow the block's own, because the last value of a key takes effect.
  const commands = blockOf(name).replaceAll(/^helm (install|upgrade)(.*\\\n)*.*/gm, `$&${flags}`);
  const script = `PATH="$PWD/bin:$PATH"\n${commands}`;
  const assignments = Object.entries(variables).map((pair) => pair.join("="));
  return run("env", `--chdir=${workFolder}`, ...assignments, "bash", "-euo", "pipefail", "-c", script);
}
