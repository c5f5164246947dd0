/** Judges lists and undos by the guarantees in `docs/concepts/guarantees.md`. It knows only the ledger and what the user was shown. */

import { type Change, keysOf, type Ledger, type Task, textOf } from "./ledger.ts";

const guarantees = {
  exact: "1. No more than was chosen",
  seen: "2. Nothing is discarded unseen",
  complete: "3. Exit code 0 means all of it",
  composes: "4. It composes",
  willing: "A clear request is not rejected",
};

/** What an adapter has told the user about an undo. */
export interface Report {
  readonly isComplete: boolean;
  /** The keys that the result reports as kept, or as only partly restored. */
  readonly kept: readonly string[];
  /** For each key, the authors whose changes the plan said that it would discard. */
  readonly warnings: ReadonlyMap<string, readonly string[]>;
  /** The plan as a person reads it. */
  readonly planText?: string;
  readonly undoId?: string | undefined;
}

export interface Undo {
  readonly chosen: readonly Change[];
  readonly overwrites: boolean;
  readonly report: Report;
  readonly task: Task;
}

/** An entry of a list, with the changes that it described when it was listed. */
export interface Entry {
  readonly id: string;
  readonly changes: readonly Change[];
}

export interface Verdicts {
  count(what: string): void;
  breach(what: string, evidence: string): void;
}

export class Judge {
  readonly #ledger: Ledger;
  readonly #hasAuthors: boolean;
  readonly #adapter: string;
  readonly #verdicts: Verdicts;

  constructor(ledger: Ledger, hasAuthors: boolean, adapter: string, verdicts: Verdicts) {
    this.#ledger = ledger;
    this.#hasAuthors = hasAuthors;
    this.#adapter = adapter;
    this.#verdicts = verdicts;
  }

  /** Reports a breach if there are any `keys`, with the history of the first. */
  forbid(
    guarantee: keyof typeof guarantees,
    problem: string,
    keys: readonly string[],
    chosen: readonly Change[],
  ): void {
    const what = `${guarantees[guarantee]}: ${this.#adapter}`;
    this.#verdicts.count(what);
    if (keys.length === 0) return;
    const lines = this.#ledger
      .historyOf(keys[0]!)
      .slice(-20)
      .map((change) => `${chosen.includes(change) ? "chosen" : "      "} ${textOf(change)}`);
    this.#verdicts.breach(`${what}: ${problem}`, [`The first of ${keys.length} keys:`, ...lines].join("\n"));
  }

  /** Judges an undo that has just ended. */
  checkUndo(undo: Undo): void {
    const { chosen, overwrites, report, task } = undo;
    const keys = keysOf(chosen);
    const strays = [...keysOf(this.#ledger.changesOf(task)), ...report.kept].filter(
      (key) => !keys.includes(key),
    );
    this.forbid("exact", "the undo covers keys that were not chosen", strays, chosen);
    const fates = keys.map((key) => fateOf(this.#ledger.historyOf(key), undo));
    const forbid = (guarantee: keyof typeof guarantees, problem: string, isBreach: (fate: Fate) => boolean) =>
      this.forbid(guarantee, problem, keysOf(fates.filter(isBreach)), chosen);
    forbid("exact", "the restored value precedes no chosen change", (fate) => fate.isValueForeign);
    forbid(
      "complete",
      "a chosen change remains without notice",
      ({ remains, isKept }) => remains && (report.isComplete || !isKept),
    );
    forbid("complete", "the status contradicts the kept keys", () =>
      report.isComplete ? report.kept.length > 0 : report.kept.length === 0 && !chosen[0]?.task.isBorrowed,
    );
    // If older work has reversed a chosen change, the two interleave on that key, for which guarantee 4 requires a conflict.
    const wasAtWork = ({ author, note }: Task) =>
      this.#hasAuthors &&
      this.#ledger.changes.some(
        ({ revision, task }) =>
          revision < chosen[0]!.revision && task.author === author && task.note === note,
      );
    forbid(
      "willing",
      "a key is kept without a reason",
      ({ isKept, isClear, reversers }) => isKept && (overwrites || (isClear && !reversers.some(wasAtWork))),
    );
    if (report.kept.length > 0) this.#verdicts.count(`undos that keep a key: ${this.#adapter}`);
    if (report.warnings.size === 0 && fates.every(({ discarded }) => discarded.length === 0)) return;

    const authorsOf = (changes: readonly Change[]) =>
      changes.map(({ task }) => (this.#hasAuthors ? task.author : "another client"));
    const namedFor = (key: string) => report.warnings.get(key) ?? [];
    forbid(
      "exact",
      "another change is discarded without --overwrite",
      ({ discarded }) => discarded.length > 0 && !overwrites,
    );
    forbid("seen", "the plan omits the author of a discarded change", ({ key, discarded }) =>
      authorsOf(discarded).some((author) => !namedFor(key).includes(author)),
    );
    forbid("seen", "the plan's text omits the author of a discarded change", ({ discarded }) =>
      authorsOf(discarded).some((author) => report.planText?.includes(author) === false),
    );
    forbid("seen", "the plan blames the wrong author", ({ key, others }) =>
      namedFor(key).some((author) => !authorsOf(others).includes(author)),
    );
  }

  /** Judges a list. `wanted` has the changes that its filter asks for, apart from those that it has folded as busy. */
  checkList(entries: readonly Entry[], wanted: readonly Change[]): void {
    const listed = new Set(entries.flatMap(({ changes }) => changes));
    this.forbid(
      "composes",
      "the list hides a change",
      keysOf(wanted.filter((change) => !listed.has(change))),
      wanted,
    );
    if (!this.#hasAuthors) return;
    for (const { id, changes } of entries) {
      // Only the actor knows where a plain task ends, so an entry may join or split such tasks.
      const job = changes.find(({ task }) => task.kind !== "plain" && task.kind !== "routine")?.task;
      if (job === undefined) continue;
      const others = changes.filter(({ task }) => task !== job);
      this.forbid("exact", `the entry ${id} joins a job to other work`, keysOf(others), changes);
      const rest = wanted.filter((change) => change.task === job && !changes.includes(change));
      this.forbid("complete", `the entry ${id} has only a part of a job`, keysOf(rest), changes);
    }
  }

  /** Checks that the keys are as they were before `changes`, apart from those that are `excused`. */
  checkRestored(problem: string, changes: readonly Change[], excused: readonly string[] = []): void {
    const initial = new Map(changes.toReversed().map(({ key, before }) => [key, before]));
    const wrong = [...initial.keys()].filter(
      (key) => this.#ledger.currentValue(key) !== initial.get(key) && !excused.includes(key),
    );
    this.forbid("composes", problem, wrong, changes);
  }
}

type Fate = ReturnType<typeof fateOf>;

/** Returns what an undo has done to one chosen key, given all changes of that key. */
function fateOf(all: readonly Change[], { chosen, report, task }: Undo) {
  const mine = all.filter((change) => chosen.includes(change));
  const [first, last] = [mine[0]!, mine.at(-1)!];
  const history = all.slice(all.indexOf(first));
  const earlier = history.filter((change) => change.task !== task);
  const others = earlier.filter((change) => !mine.includes(change));
  const latest = earlier.at(-1)!;
  const lineage = lineageOf(history);
  const isUnbroken = mine.slice(1).every(({ before }, index) => before === mine[index]!.after);
  const hasNoEffect = isUnbroken && first.before === last.after;
  // If another client has also deleted the key, the undo may restore it or leave it deleted.
  const isDeletedTwice =
    others.some(({ after, task }) => after === undefined && task.kind !== "undo") &&
    mine.some(({ after }) => after === undefined);
  return {
    key: first.key,
    others,
    isKept: report.kept.includes(first.key),
    isClear:
      isUnbroken && (latest.after === first.before || (latest.after === last.after && !isDeletedTwice)),
    reversers:
      latest.after === first.before && !hasNoEffect
        ? others.map(({ task }) => task).filter(({ kind }) => kind !== "undo")
        : [],
    isValueForeign: history
      .slice(earlier.length)
      .some(({ after }) => mine.every(({ before }) => before !== after)),
    remains: !hasNoEffect && lineage.some((change) => mine.includes(change)),
    discarded: lineageOf(earlier).filter((change) => others.includes(change) && !lineage.includes(change)),
  };
}

/**
 * Returns the changes that a key's last value is built on: the change that first wrote that value, the one that first wrote the value
 * which it replaced, and so on. A change that has been taken back is not among them.
 */
function lineageOf(history: readonly Change[]): Change[] {
  const lineage: Change[] = [];
  for (let value = history.at(-1)!.after; value !== history[0]!.before; value = lineage.at(-1)!.before)
    lineage.push(history.find(({ after }) => after === value)!);
  return lineage;
}

/** Returns true if two entries that change `key` were in progress at the same time, so that neither is simply the newer one. */
export function isInterleaved(entries: readonly Entry[], key: string): boolean {
  const spans = entries
    .filter(({ changes }) => changes.some((change) => change.key === key))
    .map(({ changes }) => ({ from: changes[0]!.revision, to: changes.at(-1)!.revision }));
  return spans.some((one) => spans.some((other) => one.from < other.from && other.from < one.to));
}
