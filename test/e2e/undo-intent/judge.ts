/** Judges lists and undos by the guarantees in `docs/concepts/guarantees.md`. It knows only the ledger and what the user was shown. */

import { countIn, type ShownSet, type Verb, verbs } from "./adapters.ts";
import { type Change, keysOf, type Ledger, type Task, textOf } from "./ledger.ts";

const guarantees = {
  exact: "1. No more than was chosen",
  seen: "2. Nothing is discarded unseen",
  complete: "3. Exit code 0 means all of it",
  composes: "4. It composes",
  accounts: "An entry accounts for its whole span",
  intent: "The mistake is gone, and the other work stays",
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
  readonly planText: string;
  readonly undoId?: string | undefined;
}

export interface Undo {
  readonly chosen: readonly Change[];
  readonly overwrites: boolean;
  readonly report: Report;
  readonly task: Task;
  readonly rest?: Rest | undefined;
}

/** What the author of an entry has changed in its span and in the scope of its list, besides the changes of the entry. */
export interface Rest {
  /** The changes that other entries have. */
  readonly listed: readonly Change[];
  readonly unlisted: readonly Change[];
}

/** An entry of a list, with the changes that it described when it was listed. */
export interface Entry {
  readonly id: string;
  readonly changes: readonly Change[];
  readonly rest?: Rest;
}

export type ListedEntry = Entry & ShownSet;

/** Number of keys that a plan must name. With more, it may give examples. */
const NAMED_KEYS_MIN = 3;
/** Number of routine writes after which anybody would call a key a heartbeat. */
export const HEARTBEAT_WRITES = 12;
/** Number of overwrites in a row from which the manual calls a key busy. */
const BUSY_OVERWRITES = 10;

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
    const { chosen, overwrites, report, task, rest } = undo;
    const keys = keysOf(chosen);
    const unlisted = keysOf(rest?.unlisted ?? []);
    const strays = [
      ...keysOf(this.#ledger.changesOf(task)),
      ...report.kept.filter((key) => !unlisted.includes(key)),
    ].filter((key) => !keys.includes(key));
    this.forbid("exact", "the undo covers keys that were not chosen", strays, chosen);
    this.#checkStatus(undo);
    if (rest !== undefined) this.#checkAccount(undo, rest);
    // Keys with leases have their own rules. Their story checks them against its intent.
    const fates = keys
      .filter((key) => !this.#ledger.hasHadLease(key))
      .map((key) => fateOf(this.#ledger.historyOf(key), undo, this.#hasAuthors));
    const forbid = (guarantee: keyof typeof guarantees, problem: string, isBreach: (fate: Fate) => boolean) =>
      this.forbid(guarantee, problem, keysOf(fates.filter(isBreach)), chosen);
    forbid("exact", "the restored value precedes no chosen change", (fate) => fate.isValueForeign);
    forbid(
      "complete",
      "a chosen change remains without notice",
      ({ key, remains, isKept }) =>
        remains &&
        !this.#isRewritten(key, chosen) &&
        !this.#passesForHeartbeat(key, report) &&
        (report.isComplete || !isKept),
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
      authorsOf(discarded).some((author) => !report.planText.includes(author)),
    );
    forbid("seen", "the plan blames the wrong author", ({ key, others }) =>
      namedFor(key).some((author) => !authorsOf(others).includes(author)),
    );
  }

  /** The status must say whether the user has something to do. */
  #checkStatus({ chosen, report, rest }: Undo): void {
    const left = [...report.kept, ...keysOf(rest?.unlisted ?? [])];
    const open = report.kept.filter((key) => !this.#isRewritten(key, chosen));
    this.forbid(
      "complete",
      "a key is kept, but the status is complete",
      report.isComplete ? open : [],
      chosen,
    );
    // The client reads no recorder, so on etcd a compaction can hide that a key is a heartbeat.
    const knowsHeartbeats = this.#hasAuthors || this.#adapter !== "client";
    // If the chosen change is the write with which a program has created or taken over a key, its next write repeats that change.
    const isRepeated = (key: string) => {
      const history = this.#ledger.historyOf(key);
      const index = history.findIndex((change) => chosen.includes(change));
      return history[index]?.task.kind === "routine" && history[index - 1]?.task.kind !== "routine";
    };
    const isHealed = (key: string) =>
      knowsHeartbeats &&
      !isRepeated(key) &&
      this.#isRewritten(key, [...chosen, ...(rest?.unlisted ?? [])]) &&
      this.#ledger.historyOf(key).filter(({ task }) => task.kind === "routine" || task.kind === "lease")
        .length >= HEARTBEAT_WRITES;
    const isNeedless = !report.isComplete && left.every(isHealed) && !chosen[0]?.task.isBorrowed;
    const keys = isNeedless ? [...left, ...keysOf(chosen)] : [];
    this.forbid("willing", "the status is incomplete, although there is nothing to do", keys, chosen);
  }

  /** Returns whether the program that owns a key has written it since some changes. */
  #isRewritten(key: string, changes: readonly Change[]): boolean {
    const latest = this.#ledger.historyOf(key).at(-1)!;
    return (
      ["routine", "lease"].includes(latest.task.kind) &&
      latest.after !== undefined &&
      !changes.includes(latest)
    );
  }

  /** Without authors, nothing distinguishes a key that people keep overwriting from a heartbeat. The plan must still name it. */
  #passesForHeartbeat(key: string, { planText }: Report): boolean {
    const latest = this.#ledger.historyOf(key).slice(-BUSY_OVERWRITES);
    const overwrites = latest.filter((change) => verbOf(change) === "changed");
    return !this.#hasAuthors && overwrites.length === BUSY_OVERWRITES && planText.includes(key);
  }

  #checkAccount({ chosen, report: { planText } }: Undo, { listed, unlisted }: Rest): void {
    const keys = keysOf(unlisted);
    const unnamed = keys.filter((key) => !planText.includes(key));
    const isNamed = keys.length - unnamed.length >= Math.min(keys.length, NAMED_KEYS_MIN);
    this.forbid(
      "accounts",
      "the plan does not say that an unlisted change stays",
      isNamed ? [] : unnamed,
      chosen,
    );
    const mentionCount = planText.match(/\d+ other change sets?\b/g)?.length ?? 0;
    const unmentioned = mentionCount === 0 ? listed.filter(({ key }) => !planText.includes(key)) : [];
    this.forbid(
      "accounts",
      "the plan does not say that another set in its span stays",
      keysOf(unmentioned),
      chosen,
    );
    this.forbid(
      "willing",
      "the plan counts other sets twice",
      mentionCount > 1 ? keysOf(chosen) : [],
      chosen,
    );
    if (keys.length > 0) this.#verdicts.count(`undos that leave an unlisted change: ${this.#adapter}`);
  }

  /** Judges what an entry shows, and what it joins. */
  checkEntry(entry: ListedEntry): void {
    const { id, effect, changes } = entry;
    const keys = keysOf(changes);
    const histories = keys.map((key) => changes.filter((change) => change.key === key));
    for (const verb of verbs) {
      const { length } = changes.filter((change) => verbOf(change) === verb);
      const problem = `the entry ${id} shows "${effect}" for ${length} ${verb}`;
      this.forbid("exact", problem, countIn(entry, verb) === length ? [] : keys, changes);
    }
    const noise = changes.filter(
      ({ task, after }) => task.kind === "lease" && (after !== undefined || this.#hasAuthors),
    );
    this.forbid("exact", `the entry ${id} has the upkeep of a lease`, keysOf(noise), changes);
    const isPureDeletion = ({ revision }: Change) =>
      this.#ledger.changes.every((change) => change.revision !== revision || change.after === undefined);
    const undone = histories.filter((history) =>
      history.slice(1).some((change) => change.task.kind === "plain" && isPureDeletion(change)),
    );
    this.forbid(
      "exact",
      `the entry ${id} joins a deletion to the writes before it`,
      keysOf(undone.flat()),
      changes,
    );
    const { task } = changes[0] ?? {};
    // A script or a program gets its ID before it writes, so that ID has no end.
    if (!this.#hasAuthors || task?.id === undefined || ["script", "program"].includes(task.kind)) return;
    const hasOtherId = this.#ledger.changesOf(task).length === changes.length && id.split("@")[0] !== task.id;
    this.forbid(
      "willing",
      `the entry ${id} has not the printed ID ${task.id}`,
      hasOtherId ? keys : [],
      changes,
    );
  }

  /** Judges a list. `wanted` has the changes that its filter asks for, apart from busy writes and the upkeep of leases. */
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
      const job = changes.find(({ task }) => !["plain", "routine", "lease"].includes(task.kind))?.task;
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

function verbOf({ before, after }: Change): Verb {
  return after === undefined ? "deleted" : before === undefined ? "created" : "changed";
}

type Fate = ReturnType<typeof fateOf>;

/** Returns what an undo has done to one chosen key, given all changes of that key. */
function fateOf(all: readonly Change[], { chosen, report, task }: Undo, hasAuthors: boolean) {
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
  // The later changes that no undo has taken back. etcd records no undos, so only the final state counts there.
  const standing = inEffect(others).filter(
    ({ revision, task }) => hasAuthors && revision > last.revision && task.kind !== "undo",
  );
  // Restoring the value of a change that has since been taken back would silently repeat that mistake.
  const preceding = all[all.indexOf(first) - 1];
  const wouldRevive = others.some(({ task }) => task.request?.chosen.some((change) => change === preceding));
  const isWritten = history.length > earlier.length;
  return {
    key: first.key,
    others,
    isKept: report.kept.includes(first.key),
    isClear:
      isUnbroken &&
      (latest.after === first.before ||
        (latest.after === last.after && !isDeletedTwice && !wouldRevive && standing.length === 0)),
    reversers:
      latest.after === first.before && !hasNoEffect
        ? others.map(({ task }) => task).filter(({ kind }) => kind !== "undo")
        : [],
    isValueForeign: history
      .slice(earlier.length)
      .some(({ after }) => mine.every(({ before }) => before !== after)),
    remains: !hasNoEffect && lineage.some((change) => mine.includes(change)),
    discarded: [
      ...lineageOf(earlier).filter((change) => others.includes(change) && !lineage.includes(change)),
      ...(isWritten ? standing.slice(-1) : []),
    ],
  };
}

/** Returns the changes that no undo has taken back, or only an undo that has itself been taken back. */
function inEffect(changes: readonly Change[]): Change[] {
  const kept: Change[] = [];
  for (const change of changes.toReversed())
    if (!kept.some(({ task: { request } }) => request?.overwrites || request?.chosen.includes(change)))
      kept.unshift(change);
  return kept;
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

/** Returns true if an entry has changed `key` and changed it back. Its undo has nothing to write there, so guarantee 4 requires a conflict. */
export function isChangedBack(entries: readonly Entry[], key: string): boolean {
  return entries.some(({ changes }) => {
    const own = changes.filter((change) => change.key === key);
    return own.length > 1 && own[0]!.before === own.at(-1)!.after;
  });
}
