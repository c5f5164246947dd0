/**
 * The stories in which the operator knows only the symptoms of a mistake, and has to recognise it in a list. Each story then compares
 * the keys with the state that its actors want.
 */

import { isDeepStrictEqual } from "node:util";
import type { Prng } from "../../../src/lib/prng.ts";
import { pick } from "../undo/scenario.ts";
import type { Edit } from "./actors.ts";
import { HEARTBEAT_WRITES, type Undo } from "./judge.ts";
import { keysOf, type Task, type Value } from "./ledger.ts";
import { NO_RECORDER, OPERATOR } from "./site.ts";
import { isHeads, passTime, type Scene, type SlowStory, type Story } from "./stories.ts";

/** The value and the lease of each key. */
type State = Map<string, readonly [value: Value, lease: bigint]>;

const [ON, OFF] = ["enabled", "disabled"];
/** Number of rounds after which a job is recognisable even without times and authors. */
const MANY_ROUNDS = 30;

export const incidents: Record<string, Story> = {
  async "cleanup with leases"(scene) {
    const { site, prng, actors, operator, area, staging, prod } = scene;
    const folder = pick(prng, [prod, prod, `${area}services/`]);
    const [beating, ...quiet] = ["a", "b", "c"].map((name) => folder + name) as [string, ...string[]];
    const lease = await actors.register("monitor", beating, ...quiet);
    const beat = () =>
      actors.write({ kind: "lease", author: "monitor" }, [[beating, `beat ${site.ledger.revision}`, lease]]);
    for (let count = 0; count < HEARTBEAT_WRITES; count++) await beat();
    const [lock, stopped] = [`${staging}lock`, `${staging}stopped`];
    await actors.register("alice", lock);
    const stoppedLease = await actors.register("bob", stopped);
    const wanted = stateOf(scene, folder);
    const keys = shuffled(prng, [...wanted.keys()]);

    const cleanup: Task = { kind: "plain", author: "alice" };
    const release: Task = { kind: "lease", author: "alice" };
    const way = pick(prng, ["range", "transaction", "one by one", "one by one"]);
    if (way === "range") await actors.deleteRange(cleanup, folder);
    else if (way === "transaction") await actors.write(cleanup, keys.map(deletionOf), { isAtomic: true });
    else {
      const edits = keys.toSpliced(1 + prng.below(keys.length - 1), 0, lock).map(deletionOf);
      await actors.write((key) => (key === lock ? release : cleanup), edits);
    }
    await actors.revoke("bob", stoppedLease);
    const hasBeaten = isHeads(prng);
    if (hasBeaten) await beat();
    await passTime(scene);
    // Whatever exists now is right, and the released lock and the stopped service stay gone.
    const expected = new Map([...wanted, ...stateOf(scene, area)]);
    const undos = await operator.undoSuspected(area, { author: "alice", verb: "deleted", keys });
    checkState(scene, expected);
    // The released lock is the only key about which the operator may have to decide.
    if (way !== "one by one") checkComplete(scene, undos);
  },

  async "edit and deletion"(scene) {
    const { prng, actors, operator, area, prod } = scene;
    const edit = actors.plain("alice").task;
    for (const key of [`${prod}1`, pick(prng, [`${prod}2`, `${prod}new`])]) await actors.put(edit, key);
    if (isHeads(prng)) await actors.put(edit, `${area}elsewhere`);
    const expected = stateOf(scene, area);
    const keys = shuffled(prng, [...stateOf(scene, prod).keys()]);

    const { task } = actors.plain("alice");
    const way = pick(prng, ["range", "range", "one by one", "one by one", "command"]);
    if (way === "range") await actors.deleteRange(task, prod);
    else if (way === "command") await actors.deleteFolder("alice", prod);
    else await actors.write(task, keys.map(deletionOf));
    await passTime(scene);
    const undos = await operator.undoSuspected(pick(prng, [area, prod]), {
      author: "alice",
      verb: "deleted",
      keys,
    });
    checkState(scene, expected);
    checkComplete(scene, undos);
  },

  async "switched flag"(scene) {
    const { site, prng, actors, operator, area } = scene;
    const flag = `${area}flag`;
    const set = (author: string, value: string) => actors.write({ kind: "plain", author }, [[flag, value]]);
    await set("installer", ON);
    const on = stateOf(scene, area);
    await set("alice", OFF);
    const off = stateOf(scene, area);
    const laterCount = pick(prng, [0, 1, 2, 2, 2]);
    if (laterCount > 0) await set("bob", ON);
    if (laterCount > 1) await set("deploy", OFF);
    if (isHeads(prng)) await set("sync", site.ledger.currentValue(flag)!);
    await passTime(scene);

    const undoSwitchOf = (author: string, overwrites = false) =>
      operator.undoSuspected(area, { author, verb: "changed", keys: [flag], laterCount }, overwrites);
    const undos = await undoSwitchOf("alice");
    // etcd records no undos, so the last switch cannot be distinguished from the undo of the one before it.
    if (laterCount < 2 || site.isEtcd) {
      checkState(scene, on);
      return checkComplete(scene, undos);
    }
    checkState(scene, off);
    const isExplained = undos.every(
      ({ report: { kept, planText } }) =>
        kept.includes(flag) && planText.includes(ON) && planText.includes(OFF),
    );
    operator.judgeOf().forbid("seen", "no conflict shows both values", isExplained ? [] : [flag], []);
    const overwrites = isHeads(prng);
    if (!overwrites) for (const author of ["deploy", "bob"]) checkComplete(scene, await undoSwitchOf(author));
    checkComplete(scene, await undoSwitchOf("alice", overwrites));
    checkState(scene, on);
  },
};

export const slowIncidents: Record<string, SlowStory> = {
  async "bad round of a job"(scene) {
    const { site, prng, actors, operator, area } = scene;
    const constant = [..."012345"].map((name) => `${area}config/${name}`);
    const changing = [`${area}status/time`, `${area}status/count`];
    const isAtomic = isHeads(prng);
    const routine: Task = { kind: "routine", author: "sync" };
    const runRound = (badKeys: readonly string[] = []) => {
      const task: Task = { kind: "plain", author: "sync" };
      const edits = [
        ...constant.map((key): Edit => [key, badKeys.includes(key) ? "bad" : "good"]),
        ...changing.map((key): Edit => [key, `round ${site.ledger.revision}`]),
      ];
      const taskOf = (key: string) => (changing.includes(key) ? routine : task);
      return actors.write(taskOf, shuffled(prng, edits), { isAtomic });
    };

    const from = site.ledger.revision + 1;
    const roundCount = pick(prng, [2, HEARTBEAT_WRITES, MANY_ROUNDS]);
    for (let round = 0; round < roundCount; round++) await runRound();
    if (site.isEtcd && roundCount === MANY_ROUNDS) {
      const { busy } = await site.read<{ busy: { key: string }[] }>([
        "log",
        area,
        `--rev=${from}..`,
        NO_RECORDER,
      ]);
      const unfolded = changing.filter((key) => !keysOf(busy).includes(key));
      operator.judgeOf().forbid("willing", "without a recorder, a busy key is not folded", unfolded, []);
    }
    if (isHeads(prng)) {
      await actors.put(actors.plain("alice").task, ...constant.slice(0, 2));
      for (let round = 0; round < 2; round++) await runRound();
    }
    const expected = stateOf(scene, `${area}config/`);

    return async () => {
      const keys = constant.slice(0, 3 + prng.below(4));
      // Until someone stops it, the job repeats its bad values.
      for (let count = 1 + prng.below(3); count > 0; count--) await runRound(keys);
      await passTime(scene);
      await operator.undoSuspected(area, { author: "sync", verb: "changed", keys });
      checkState(scene, expected, `${area}config/`);
      const missing = changing.filter((key) => site.ledger.currentValue(key) === undefined);
      operator.judgeOf().forbid("intent", "a key of the job is deleted", missing, []);
    };
  },
};

/**
 * Takes a bad field out of a JSON document that others have edited since. It runs after the stories that undo every entry, because the
 * judge treats a value as a whole and would reject a merged one.
 */
export const sharedDocument: Story = async (scene) => {
  const { site, prng, actors, operator, area } = scene;
  const key = `${area}settings`;
  const read = () => JSON.parse(site.ledger.currentValue(key) ?? "{}");
  const edit = (author: string, fields: object) =>
    actors.write({ kind: "plain", author }, [[key, JSON.stringify({ ...read(), ...fields })]]);
  await edit("installer", { timeout: 30, replicas: 2, debug: true });
  await edit("deploy", { timeout: 0 });
  const mistake = `${site.ledger.revision}`;
  const laterEdits = [
    ["alice", { replicas: 3 }],
    ["alice", { debug: undefined }],
    ["bob", { region: "eu" }],
  ] as const;
  for (const [author, fields] of shuffled(prng, laterEdits)) await edit(author, fields);
  await passTime(scene);

  const { exitCode } = await site.operate(["undo", mistake, "--merge", "--yes"], { isProcess: true });
  await site.ledger.claim(() => ({ kind: "undo", author: OPERATOR }));
  const wanted = { timeout: 30, replicas: 3, region: "eu" };
  const wrong = isDeepStrictEqual(read(), wanted) ? [] : [key];
  const judge = operator.judgeOf();
  judge.forbid("intent", `the document should be ${JSON.stringify(wanted)}`, wrong, []);
  judge.forbid("intent", `the merge exits with ${exitCode}`, exitCode === 0 ? [] : [key], []);
};

/** Returns the keys that exist under a prefix. */
function stateOf({ site: { ledger } }: Scene, prefix: string): State {
  const latest = new Map(ledger.changes.map((change) => [change.key, change]));
  const existing = latest.values().filter(({ key, after }) => key.startsWith(prefix) && after !== undefined);
  return new Map(existing.map(({ key, after, lease }) => [key, [after, lease]]));
}

function checkState(scene: Scene, expected: State, prefix = scene.area): void {
  const actual = stateOf(scene, prefix);
  const keys = [...new Set([...expected.keys(), ...actual.keys()])];
  const wrong = keys.filter((key) => !isDeepStrictEqual(actual.get(key), expected.get(key)));
  const value = expected.get(wrong[0]!)?.[0] ?? "missing";
  scene.operator.judgeOf().forbid("intent", `the key should be ${value}`, wrong, []);
}

function checkComplete({ operator }: Scene, undos: readonly Undo[]): void {
  const chosen = undos.filter(({ report }) => !report.isComplete).flatMap((undo) => undo.chosen);
  operator.judgeOf().forbid("intent", "the undo reports that it is incomplete", keysOf(chosen), chosen);
}

function deletionOf(key: string): Edit {
  return [key, undefined];
}

function shuffled<T>(prng: Prng, items: readonly T[]): T[] {
  const rest = [...items];
  return items.map(() => rest.splice(prng.below(rest.length), 1)[0]!);
}
