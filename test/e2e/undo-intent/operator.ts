/** The person that undoes. The operator states what is chosen, takes a random way to undo it, and has the result judged. */

import assert from "node:assert/strict";
import type { Prng } from "../../../src/lib/prng.ts";
import { pick } from "../undo/scenario.ts";
import { type Adapter, Cli, clientAdapter, countIn, type Filter, type Verb, wordsOf } from "./adapters.ts";
import {
  type Entry,
  isChangedBack,
  isInterleaved,
  Judge,
  type ListedEntry,
  type Report,
  type Rest,
  type Undo,
  type Verdicts,
} from "./judge.ts";
import { type Change, keysOf, type Task } from "./ledger.ts";
import { OPERATOR, type Site } from "./site.ts";
import type { WebConsole } from "./web-console.ts";

interface Revisions {
  readonly revisions: readonly { revision: number; time: string; changes: { key: string }[] }[];
}

interface List {
  readonly entries: readonly ListedEntry[];
  readonly busyKeys: readonly string[];
  readonly source: Adapter;
}

/** What a person knows about a mistake before reading the list. */
export interface Suspicion {
  readonly author: string;
  readonly verb: Verb;
  /** The keys that are wrong. */
  readonly keys: readonly string[];
  /** The number of later changes of these keys with that verb. A person needs it only if the list has no authors. */
  readonly laterCount?: number;
}

/** Number of changes below which a key must not be listed as busy. */
const BUSY_CHANGES_MIN = 8;

export class Operator {
  readonly #site: Site;
  readonly #prng: Prng;
  readonly #verdicts: Verdicts;
  readonly #cli: Cli;
  readonly #batch: Cli;
  readonly #console: WebConsole | undefined;

  constructor(site: Site, prng: Prng, webConsole: WebConsole | undefined, verdicts: Verdicts) {
    this.#site = site;
    this.#prng = prng;
    this.#verdicts = verdicts;
    this.#console = webConsole;
    this.#cli = new Cli(site, { isProcess: true });
    this.#batch = new Cli(site, { isProcess: false });
  }

  judgeOf({ name }: Adapter = this.#cli): Judge {
    return new Judge(this.#site.ledger, !this.#site.isEtcd, name, this.#verdicts);
  }

  /** Undoes a task by its ID, or else the entry with its last change in the list of `prefix`. */
  async undoTask(task: Task, prefix: string, overwrites = false): Promise<Undo> {
    const changes = this.#site.ledger.changesOf(task);
    const needsId = !this.#site.isEtcd && !["plain", "undo"].includes(task.kind) && changes.length > 1;
    assert.ok(task.id !== undefined || !needsId, `the ${task.kind} has printed no ID`);
    if (task.id !== undefined && this.#prng.below(5) < 3)
      return this.undoId({ id: task.id, changes }, overwrites);
    const list = await this.list({ prefix });
    const last = changes.at(-1)!;
    const entry = list.entries.find((each) => each.changes.includes(last));
    // A change of a busy key may have no entry.
    return entry
      ? this.undoEntry(list, entry, overwrites)
      : this.undoRevisions(last.revision, last.revision, overwrites);
  }

  /** Undoes the newest entries whose author, verb and keys fit a suspicion, until their counts add up to the wrong keys. */
  async undoSuspected(prefix: string, suspicion: Suspicion, overwrites = false): Promise<Undo[]> {
    const { author, verb, keys, laterCount = 0 } = suspicion;
    const { isEtcd } = this.#site;
    const list = await this.list({ prefix });
    const fitting = list.entries.filter((entry) => {
      const words = entry.text.split(/[\s,]+/);
      return (
        (isEtcd || words.includes(author)) &&
        countIn(entry, verb) > 0 &&
        keys.some((key) => words.includes(key))
      );
    });
    const undos: Undo[] = [];
    let count = 0;
    for (const entry of fitting.slice(isEtcd ? laterCount : 0)) {
      if (count >= keys.length) break;
      count += countIn(entry, verb);
      undos.push(await this.undoEntry(list, entry, overwrites));
    }
    const problem = `the list shows only ${count} of the ${keys.length} keys that ${author} ${verb}`;
    this.judgeOf(list.source).forbid("intent", problem, count < keys.length ? keys : [], []);
    return undos;
  }

  undoId({ id, changes, rest }: Entry, overwrites = false, cli = this.#cli): Promise<Undo> {
    const site = this.#site;
    // The client cannot read a recorder's directory.
    const isReadable = !site.isEtcd || changes.every(({ revision }) => revision > site.compactRevision);
    const adapter = this.#prng.below(2) === 0 && isReadable ? clientAdapter(site) : cli;
    return this.#undo(adapter, changes, overwrites, () => adapter.undo(id, overwrites), rest);
  }

  undoRevisions(from: number, to: number, overwrites = false): Promise<Undo> {
    const changes = this.#site.ledger.changes.filter(({ revision }) => revision >= from && revision <= to);
    return this.undoId({ id: from === to ? `${from}` : `${from}..${to}`, changes }, overwrites);
  }

  /** Undoes an entry of the latest list, in the console that shows it or by its ID without the list's filter. */
  undoEntry({ source }: List, entry: Entry, overwrites = false): Promise<Undo> {
    if (this.#prng.below(5) === 0 || source !== this.#console) return this.undoId(entry, overwrites);
    return this.#undo(source, entry.changes, overwrites, () => source.undo(entry.id, overwrites), entry.rest);
  }

  /** Undoes everything that matches a filter, or with `within`, the matching part of an entry. */
  async undoMatching(filter: Filter, overwrites = false, within?: Entry): Promise<Undo> {
    const chosen = (await this.#select(filter)).filter((change) => within?.changes.includes(change) ?? true);
    const command = within ? ["undo", within.id] : ["undo", "--all"];
    return this.#undo(this.#cli, chosen, overwrites, () =>
      this.#cli.run([...command, ...wordsOf(filter)], overwrites),
    );
  }

  /** Undoes an undo that has just ended, which must bring back the state before it. */
  async regret({ task }: Undo, prefix: string): Promise<void> {
    if (this.#site.ledger.changesOf(task).length > 0) await this.undoTask(task, prefix);
  }

  /** Undoes every entry of a list, newest first, which must bring back the state before all of them. */
  async unwind(filter: Filter): Promise<void> {
    const changes = await this.#select(filter);
    // Without a prefix, the list is too long to spend a dialog or a process on each entry.
    const list = await this.list(filter, filter.prefix === undefined ? this.#cli : undefined);
    const { entries, busyKeys, source } = list;
    const excused = [...busyKeys, ...keysOf(changes).filter((key) => this.#site.ledger.hasHadLease(key))];
    for (const entry of entries) {
      const { report } = await (source === this.#console
        ? this.undoEntry(list, entry)
        : this.undoId(entry, false, this.#batch));
      const later = entries.slice(0, entries.indexOf(entry));
      excused.push(...report.kept.filter((key) => isInterleaved(entries, key) || isChangedBack(later, key)));
    }
    this.judgeOf(source).checkRestored(
      "undoing every entry does not restore the initial state",
      changes,
      excused,
    );
  }

  /** Runs a command whose choice is unclear or unreadable. It must exit with `exitCode` and write nothing. */
  async expectRejection(
    guarantee: "exact" | "complete",
    words: readonly string[],
    exitCode: number,
  ): Promise<void> {
    const result = await this.#site.operate([...words, "--yes"], { isProcess: true });
    const task: Task = { kind: "undo", author: OPERATOR };
    this.judgeOf().forbid(
      guarantee,
      `${words.join(" ")} has written`,
      keysOf(await this.#site.ledger.claim(() => task)),
      [],
    );
    assert.equal(
      result.exitCode,
      exitCode,
      `${words.join(" ")} exits with ${result.exitCode}: ${result.stderr}`,
    );
  }

  /** Lists the change sets, and asks the product which changes each of them has. */
  async list(
    filter: Filter,
    source = pick(this.#prng, [this.#cli, this.#console, this.#console]) ?? this.#cli,
  ): Promise<List> {
    const { ledger } = this.#site;
    const judge = this.judgeOf(source);
    const wanted = new Set(await this.#select(filter));
    const { sets, busyKeys } = await source.list(filter);
    const found: ListedEntry[] = [];
    for (const set of sets) {
      const { id } = set;
      const { revisions } = await this.#site.read<Revisions>(["log", id, "--keys"]);
      const named = revisions
        .toReversed()
        .flatMap(({ revision, changes }) => changes.map(({ key }) => ({ key, revision })));
      const changeAt = ({ key, revision }: (typeof named)[number]) =>
        ledger.historyOf(key).find((change) => change.revision === revision);
      const unchanged = named.filter((each) => changeAt(each) === undefined);
      judge.forbid("exact", `the entry ${id} has a put that changed nothing`, keysOf(unchanged), []);
      const all = named.flatMap((each) => changeAt(each) ?? []);
      const changes = all.filter((change) => wanted.has(change));
      judge.forbid(
        "exact",
        `the ID ${id} exceeds its list's filter`,
        keysOf(all.filter((change) => !wanted.has(change))),
        changes,
      );
      judge.checkEntry({ ...set, changes: all });
      found.push({ ...set, changes });
    }
    const listed = new Set(found.flatMap(({ changes }) => changes));
    const entries = found.map((entry) => ({ ...entry, rest: this.#restOf(entry, [...wanted], listed) }));
    judge.forbid(
      "composes",
      "the list folds a quiet key",
      busyKeys.filter((key) => ledger.historyOf(key).length < BUSY_CHANGES_MIN),
      [],
    );
    // Without authors, nothing distinguishes a person's write to a busy key from a routine one.
    const mayBeFolded = ({ key, after, task }: Change) =>
      busyKeys.includes(key) && after !== undefined && (task.kind === "routine" || this.#site.isEtcd);
    const isUpkeep = ({ task, lease }: Change) => task.kind === "lease" || lease !== 0n;
    judge.checkList(
      entries,
      [...wanted].filter((change) => !mayBeFolded(change) && !isUpkeep(change)),
    );
    return { entries, busyKeys, source };
  }

  /** On etcd, an entry is one revision, which has one author. */
  #restOf({ changes }: Entry, scope: readonly Change[], listed: ReadonlySet<Change>): Rest {
    const [first, last] = [changes[0], changes.at(-1)];
    const rest = scope.filter(
      (change) =>
        change.task.author === first?.task.author &&
        change.revision >= first.revision &&
        change.revision <= last!.revision &&
        !changes.includes(change) &&
        // A put of a key with a lease is noise.
        change.lease === 0n,
    );
    return {
      listed: rest.filter((change) => listed.has(change)),
      unlisted: rest.filter((change) => !listed.has(change)),
    };
  }

  /** Returns the time that the product prints for each revision under a prefix. */
  async times(prefix?: string): Promise<Map<number, string>> {
    await this.#site.recorder?.caughtUp();
    const { revisions } = await this.#site.read<Revisions>([
      "log",
      ...(prefix ? [prefix] : []),
      "--keys",
      "--limit=0",
    ]);
    return new Map(revisions.map(({ revision, time }) => [revision, time]));
  }

  /** Returns the changes that a person means by a filter. */
  async #select({ prefix = "", by, note, since, until }: Filter): Promise<Change[]> {
    const times = since || until ? await this.times(prefix) : undefined;
    return this.#site.ledger.changes.filter(({ key, revision, task }) => {
      const time = times?.get(revision) ?? "";
      const isInPeriod = time >= (since ?? time) && time <= (until ?? time);
      return (
        key.startsWith(prefix) &&
        isInPeriod &&
        task.author === (by ?? task.author) &&
        task.note === (note ?? task.note)
      );
    });
  }

  async #undo(
    adapter: Adapter,
    chosen: readonly Change[],
    overwrites: boolean,
    run: () => Promise<Report>,
    rest?: Rest,
  ): Promise<Undo> {
    const site = this.#site;
    const judge = this.judgeOf(adapter);
    const previous = site.ledger.changes.at(-1)!.task;
    const isRegret =
      previous.kind === "undo" && chosen.length > 0 && chosen.every(({ task }) => task === previous);
    const task: Task = { kind: "undo", author: OPERATOR, request: { chosen, overwrites } };
    const report = await run().finally(() => site.ledger.claim(() => task));
    task.id = report.undoId;
    const undo = { chosen, overwrites, report, task, rest };
    judge.checkUndo(undo);
    const leased = keysOf(chosen).filter((key) => site.ledger.hasHadLease(key));
    if (isRegret) judge.checkRestored("undoing an undo does not restore the state before it", chosen, leased);
    this.#verdicts.count(`undos: ${adapter.name}`);
    if (chosen.some(({ revision }) => revision <= site.compactRevision))
      this.#verdicts.count(`undos of compacted changes: ${adapter.name}`);
    return undo;
  }
}
