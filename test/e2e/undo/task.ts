/** Writes the history that a seed's command starts from, and says what the user wants that command to do. */

import { op } from "../../../src/client/index.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { type Content, type History, isSame } from "./history.ts";
import type { Goal } from "./judge.ts";
import type { OtherClients } from "./other-clients.ts";
import { pick, type Scenario } from "./scenario.ts";

export interface Task {
  readonly args: readonly string[];
  readonly input?: string;
  goalOf(key: string): Goal | undefined;
}

export interface Stage {
  readonly scenario: Scenario;
  readonly prng: Prng;
  readonly history: History;
  readonly others: OtherClients;
  /** The prefix that the command works on. */
  readonly prefix: string;
  /** The keys that the seed uses: those under the prefix, and a neighbour on each side. */
  readonly keys: readonly string[];
  /** Runs `metastore export`, and returns its output and the revision that it read. */
  exportKeys(format: string): Promise<{ readonly text: string; readonly revision: number }>;
}

export async function prepareTask(stage: Stage): Promise<Task> {
  const { scenario, prng, others, keys } = stage;
  await others.commit(keys.filter(() => prng.below(4) > 0).map((key) => op.put(key, others.newValue())));
  for (let count = prng.below(3); count > 0; count--) await others.change([pick(prng, keys)]);
  if (scenario.command === "rollback" || scenario.command === "undo") return prepareUndo(stage);
  return scenario.command === "import of plain values" ? preparePlainImport(stage) : prepareBulkEdit(stage);
}

/** Makes a mistake that changes most keys, and returns the command that undoes it. */
async function prepareUndo({ scenario, prng, history, others, prefix, keys }: Stage): Promise<Task> {
  const before = await others.commit();
  const victims = keys.filter((key) => key === keys[1] || prng.below(8) > 0);
  // A plan that only creates keys has the weakest conditions, so a third of the mistakes only delete.
  const isDeletion = prng.below(3) === 0;
  const isDeleted = (key: string): boolean => key !== keys[1] && (isDeletion || prng.below(2) === 0);
  await others.commit(
    victims.map((key) => (isDeleted(key) ? op.delete(key) : op.put(key, others.newValue()))),
  );
  if (isDeletion) await others.commit([op.delete(keys[1]!)]);
  if (prng.below(2) === 0) await others.change([pick(prng, keys)]);
  const after = await others.commit();
  if (scenario.command === "rollback") {
    return {
      args: ["rollback", prefix, "--prefix", "--rev", `${before}`],
      goalOf: (key) => (key.startsWith(prefix) ? { wanted: history.stateAt(key, before) } : undefined),
    };
  }
  return {
    args: ["undo", "--all", `${before + 1}..${after}`, prefix],
    goalOf(key) {
      if (!key.startsWith(prefix) || history.byOthers(key, before, after).length === 0) return undefined;
      const [wanted, result] = [history.stateAt(key, before), history.stateAt(key, after)];
      return { wanted, seenAt: after, isMoot: isSame(wanted, result) };
    },
  };
}

function preparePlainImport(stage: Stage): Task {
  const { prng, history, prefix, keys } = stage;
  const wanted = new Map<string, Content>();
  for (const key of keys.filter((each) => each.startsWith(prefix))) {
    const value = (prng.below(5) === 0 && history.stateAt(key)?.value) || "imported";
    if (wanted.size === 0 || prng.below(5) > 0) wanted.set(key, { value, hasLease: false });
  }
  const input = JSON.stringify(Object.fromEntries([...wanted].map(([key, { value }]) => [key, value])));
  return importTask(stage, input, wanted, undefined);
}

/** Exports the prefix, and edits the text as `sed` and `grep -v` would. In YAML, it also adds a key. */
async function prepareBulkEdit(stage: Stage): Promise<Task> {
  const { scenario, prng, history, others, prefix, keys } = stage;
  const isYaml = scenario.command === "import of a yaml export";
  // The last record stays in the input, because it marks the end of the export.
  const lastKey = keys.at(-2)!;
  await others.commit([op.put(lastKey, others.newValue())]);
  const { text, revision } = await stage.exportKeys(isYaml ? "yaml" : "jsonl");
  const wanted = new Map<string, Content>();
  const lines = text.split("\n").filter((line) => {
    const key = new RegExp(`${prefix}\\d+`).exec(line)?.[0];
    if (key === undefined) return true;
    if (key !== lastKey && prng.below(6) === 0) return false;
    const { value, hasLease } = history.stateAt(key, revision)!;
    wanted.set(key, { value: value.replace("old-", "new-"), hasLease: hasLease && !isYaml });
    return true;
  });
  const added = keys.find((key) => key.startsWith(prefix) && history.stateAt(key, revision) === undefined);
  if (isYaml && added !== undefined) {
    lines.push(`${added}: added`);
    wanted.set(added, { value: "added", hasLease: false });
  }
  return importTask(stage, lines.join("\n").replaceAll("old-", "new-"), wanted, revision);
}

function importTask(
  { scenario: { prunes }, prefix }: Stage,
  input: string,
  wanted: ReadonlyMap<string, Content>,
  seenAt: number | undefined,
): Task {
  return {
    args: ["import", "-", "--prefix", prefix, ...(prunes ? ["--prune"] : [])],
    input,
    goalOf(key) {
      if (!wanted.has(key) && !(prunes && key.startsWith(prefix))) return undefined;
      return { wanted: wanted.get(key), seenAt, isAdded: wanted.get(key)?.value === "added" };
    },
  };
}
