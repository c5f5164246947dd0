/** Runs the commands of the runbook as they are written there, and collects the commands that their output suggests. */
import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { Program } from "../../support/harness/program.ts";
import { stateFolder } from "../deploy/kubernetes/cluster.ts";
import { blockOf } from "../deploy/kubernetes/guide.ts";
import { enterPath } from "./cluster.ts";

/** Matches a command in quotes, or one that takes up the rest of its line. */
const COMMAND = /(?<=")(?:metastore|kubectl|helm) [^"\n]+|(?<=^\s*|: +)(?:metastore|kubectl|helm) .+/gm;

/** The commands that any output has suggested, and those that take back an undo. */
export const suggestions = new Set<string>();

/** Returns a command of the runbook, in which the values of `examples` replace their keys. */
export function commandOf(name: string, examples: Readonly<Record<string, string>>): string {
  let command = blockOf(name, ["docs/operations/undo-kubernetes.md"]).trim();
  for (const [example, actual] of Object.entries(examples)) {
    assert.ok(command.includes(example), `${command} lacks ${example}`);
    command = command.replace(example, actual);
  }
  return command;
}

/** Starts a command. It enters the cluster again, because the test harness hides the context. */
export const start = (command: string): Program =>
  new Program([enterPath, "bash", "-c", `exec ${command}`], { cwd: stateFolder });

/** Runs a command, whatever its exit code. */
export async function attempt(command: string): Promise<Program> {
  const program = start(command);
  await program.exited;
  appendFileSync(join(stateFolder, "commands.log"), `$ ${command}\n${program.output}[${program.status}]\n\n`);
  for (const [suggestion] of program.output.matchAll(COMMAND)) suggestions.add(suggestion);
  return program;
}

/** Runs an undo, confirms its plan, checks its exit code, and returns its output. */
export async function undo(command: string, status = 0): Promise<string> {
  const program = await attempt(`${command} --yes`);
  assert.equal(program.status, status, `${command}: ${program.describe()}`);
  // Undoing an undo would delete objects, so that is where the product suggests commands for kubectl.
  const revision = /^Restored .* at revision (\d+)/m.exec(program.output)?.[1];
  if (revision !== undefined) suggestions.add(`metastore undo ${revision}`);
  return program.output;
}
