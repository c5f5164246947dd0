/** Runs the commands of the runbook as they are written there, and collects the commands that their output suggests. */
import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { Program } from "../../support/harness/program.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { stateFolder } from "../deploy/kubernetes/cluster.ts";
import { blockOf } from "../deploy/kubernetes/guide.ts";
import { eventually } from "../deploy/kubernetes/kubectl.ts";
import { run } from "../deploy/tools.ts";
import { enterPath } from "./cluster.ts";

/** Matches a command in quotes, or one that takes up the rest of its line. */
const COMMAND = /(?<=")(?:metastore|kubectl|helm) [^"\n]+|(?<=^\s*|: +)(?:metastore|kubectl|helm) .+/gm;

export const commandsIn = (output: string): string[] => output.match(COMMAND) ?? [];

/** The commands that any output has suggested, and those that take back an undo. */
export const suggestions = new Set<string>();

/** Returns a command of the runbook, in which the values of `examples` replace their keys. */
export function commandOf(name: string, examples: Readonly<Record<string, string>>): string {
  let command = blockOf(name, ["docs/operations/undo-kubernetes.md"]).trim();
  for (const [example, actual] of Object.entries(examples)) {
    assert.ok(command.includes(example), `${command} lacks ${example}`);
    command = command.replaceAll(example, actual);
  }
  return command;
}

/** Starts a command. It enters the cluster again, because the test harness hides the context. */
export const start = (command: string): Program =>
  new Program([enterPath, "bash", "-c", `exec ${command}`], { cwd: stateFolder });

/** Runs a block of kubectl commands, and rejects if one of them fails. */
export const runBlock = (name: string, examples: Readonly<Record<string, string>>): Promise<string> =>
  run("bash", "-euo", "pipefail", "-c", commandOf(name, examples));

function note(command: string, output: string, status: number | string | undefined): void {
  appendFileSync(join(stateFolder, "commands.log"), `$ ${command}\n${output}[${status}]\n\n`);
  for (const suggestion of commandsIn(output)) suggestions.add(suggestion);
  const revision = /^Restored .* at revision (\d+)/m.exec(output)?.[1];
  if (revision !== undefined) suggestions.add(`metastore undo ${revision}`);
}

/** Runs a command, whatever its exit code. */
export async function attempt(command: string): Promise<Program> {
  const program = start(command);
  await program.exited;
  note(command, program.output, program.status);
  return program;
}

/** Runs an undo with `--yes`, checks its exit code, and returns its output. */
export async function undo(command: string, status = 0): Promise<string> {
  const program = await attempt(`${command} --yes`);
  assert.equal(program.status, status, `${command}: ${program.describe()}`);
  return program.output;
}

/**
 * Runs an undo on a terminal, confirms its plan, checks its exit code, and returns its output.
 * @param whileAsking - Called with the question, which stays open until the result resolves.
 */
export async function undoOnTerminal(
  command: string,
  status: number,
  whileAsking: (question: string) => Promise<unknown>,
): Promise<string> {
  const terminal = PseudoTerminal.run([enterPath, "bash", "-c", `exec ${command}`], { columns: 200 });
  // A carriage return also ends the line of progress.
  const text = () => stripVTControlCharacters(terminal.output).replaceAll(/\r\n?/g, "\n");
  let hasEnded = false;
  const onEnd = (): void => {
    hasEnded = true;
  };
  const ended = terminal.end();
  ended.then(onEnd, onEnd);
  try {
    await eventually(() => assert.ok(hasEnded || text().includes("Continue?"), text()));
    if (!hasEnded) {
      await whileAsking(text());
      terminal.type("y");
    }
    await eventually(() => assert.ok(hasEnded, text()));
  } finally {
    terminal.kill();
  }
  const { code } = await ended;
  note(command, text(), code);
  assert.equal(code, status, `${command}: ${text()}`);
  return text();
}
