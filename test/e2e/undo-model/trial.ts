/** Runs one seed: rounds of writes and compactions with up to two restores, and random commands that are compared with the model. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import { pick } from "../undo/scenario.ts";
import { Author, keys } from "./author.ts";
import { judgeRevert, type RevertReport } from "./judge.ts";
import {
  byKey,
  type Change,
  commandOrigin,
  isSame,
  lastChanges,
  type Model,
  type Selection,
  type State,
} from "./model.ts";
import { authorNames, type Site } from "./site.ts";

const prefixes = ["a", "a/", "a/x/", "b/", "locks/"];
const patterns = ["a/*", "*/0", "*/x/*", "b/1", "a*1", "*many*"];

type Json = Record<string, unknown>;

export class Trial {
  readonly #site: Site;
  readonly #model: Model;
  readonly #prng: Prng;
  readonly #count: (what: string) => void;
  #authors: Author[] = [];
  /** The changes of the timelines that a restore has left, as far as the archive had them. */
  readonly #abandoned: Change[][] = [];
  /** The first revision of the current timeline. */
  #firstRevision = 1;
  /** A revision of the current timeline from which on every revision follows a base. */
  #restorableRevision = 1;

  constructor(site: Site, seed: number, count: (what: string) => void) {
    this.#site = site;
    this.#model = site.model;
    this.#prng = createPrng(seed);
    this.#count = count;
  }

  async run(rounds: number): Promise<void> {
    const [site, prng] = [this.#site, this.#prng];
    await site.start();
    await this.#begin(() => site.startArchiver());
    const restores = [1 + prng.below(rounds - 1), 1 + prng.below(2 * rounds)];
    for (let round = 0; round < rounds; round++) {
      if (restores.includes(round)) await this.#restore();
      for (let step = 0; step < 3; step++) {
        await this.#write(prng.below(60));
        if (this.#chance(40)) await this.#compact(prng);
        await this.#checkLog(this.#drawLargeSelection());
        await this.#checkRevert();
      }
      await this.#checkHistory();
      await this.#checkGet();
      await this.#checkDiff();
    }
    await this.#checkLog({ prefixes: [] });
  }

  /** Writes before the archiver has a base of the timeline, so that some changes are only in that base. */
  async #begin(startArchiver?: () => Promise<void>): Promise<void> {
    this.#authors = authorNames.map((name) => new Author(name, this.#site.connect(name), this.#model));
    this.#firstRevision = this.#site.compactRevision;
    await this.#write(20);
    await startArchiver?.();
    await this.#site.awaitArchive();
    this.#restorableRevision = await this.#site.settle();
  }

  async #restore(): Promise<void> {
    const archived = await this.#site.awaitArchive();
    const changes = this.#model.changes.filter(({ revision }) => revision <= archived);
    this.#abandoned.push(changes);
    // The archive may or may not get these writes before the member is killed.
    await this.#write(5);
    const restorable = changes.filter(({ revision }) => revision >= this.#restorableRevision);
    const target =
      this.#chance(60) && restorable.length > 0 ? pick(this.#prng, restorable).revision : undefined;
    const fork = await this.#site.restore(target);
    assert.ok(
      target === undefined ? fork >= archived : fork === target,
      `the timeline forks at revision ${fork}`,
    );
    this.#count(`restore: ${target === undefined ? "the latest point" : "an earlier point"}`);
    await this.#begin();
  }

  async #write(count: number): Promise<void> {
    for (let index = 0; index < count; index++) await pick(this.#prng, this.#authors).write(this.#prng);
    await this.#site.settle();
  }

  async #compact(prng: Prng): Promise<void> {
    const site = this.#site;
    const revision = this.#model.revision - prng.below(2) * prng.below(30);
    if (revision <= site.compactRevision) return;
    site.compactRevision = revision;
    site.log.push(`compaction at revision ${revision}`);
    await site.root.kv.compact(revision);
  }

  /** Runs a command, often while the cluster compacts and `writers` write. The model then has all their writes. */
  async #disturb<T>(command: () => Promise<T>, writers = this.#authors): Promise<T> {
    let isRunning = true;
    const repeat = async (pauseMsMax: number, work: (prng: Prng) => Promise<void>): Promise<void> => {
      const prng = createPrng(this.#prng.below(2 ** 31));
      // The limit keeps the history of a seed short on a slow host.
      for (let count = 0; count < 5 && isRunning; count++) {
        await sleep(prng.below(pauseMsMax));
        await work(prng);
      }
    };
    const others = [
      ...(this.#chance(60) ? writers : []).map((author) => repeat(80, (prng) => author.write(prng))),
      ...(this.#chance(30) ? [repeat(150, (prng) => this.#compact(prng))] : []),
    ];
    const running = command().finally(() => {
      isRunning = false;
    });
    const [result] = await Promise.all([running, ...others]);
    await this.#site.settle();
    return result;
  }

  /** Returns the largest of a few selections, because many of them are empty. */
  #drawLargeSelection(): Selection {
    const sizeOf = (selection: Selection) => this.#model.select(selection).length;
    const drawn = Array.from({ length: 1 + this.#prng.below(4) }, () => this.#drawSelection());
    return drawn.sort((left, right) => sizeOf(right) - sizeOf(left))[0]!;
  }

  #drawSelection(): Selection {
    const prng = this.#prng;
    const some = <T>(items: readonly T[]): T[] =>
      Array.from({ length: 1 + prng.below(2) }, () => pick(prng, items));
    const [first, last] = this.#drawChanges();
    const near = ({ time }: Change) => new Date(Date.parse(time) + prng.below(3) - 1).toISOString();
    const periods: Partial<Selection>[] = [
      {},
      { since: near(first) },
      { since: near(first), at: last.time },
      { rev: [first.revision] },
      { rev: [first.revision, last.revision] },
    ];
    return {
      prefixes: this.#chance(60) ? some(prefixes) : [],
      ...pick(prng, periods),
      ...(this.#chance(50) && { by: some([...authorNames, ...authorNames, commandOrigin.author]) }),
      ...(this.#chance(15) && { note: pick(prng, ["OPS-1", "OPS-11", "OPS-1 failed"]) }),
      ...(this.#chance(15) && { match: some(patterns) }),
      ...(this.#chance(15) && { exclude: some(patterns) }),
      ...(this.#chance(10) && { deleted: true }),
    };
  }

  /** Returns two changes in their order, which are often recent. */
  #drawChanges(): [Change, Change] {
    const changes = this.#model.changes.slice(this.#chance(40) ? -60 : 0);
    const [one, other] = [pick(this.#prng, changes), pick(this.#prng, changes)];
    return one.revision <= other.revision ? [one, other] : [other, one];
  }

  async #checkLog(selection: Selection): Promise<void> {
    const start = this.#model.revision;
    type Log = { revisions: (Json & { revision: number; changes: (Json & { key: string })[] })[] };
    const { revisions, ...rest } = await this.#disturb(() =>
      this.#site.expect<Log>(`log ${wordsOf(selection)} --patch`),
    );
    const listed = revisions.flatMap((entry) =>
      entry.changes.sort(byKey).map(({ key, type, before, after }) => ({
        key,
        type,
        before: stateIn(before),
        after: stateIn(after),
        ...stampIn(entry),
      })),
    );
    const end = Math.max(start, revisions[0]?.revision ?? 0);
    const selected = this.#model.select(selection).filter(({ revision }) => revision <= end);
    const expected = selected
      .sort((left, right) => right.revision - left.revision || byKey(left, right))
      .map((change) => {
        const { key, before, after } = change;
        const type = after === undefined ? "deleted" : before === undefined ? "created" : "changed";
        return { key, type, before, after, ...this.#stampOf(change) };
      });
    assertSameList(listed, expected);
    assert.deepEqual(rest, { more: false, compactRevision: null, gaps: [] });
    this.#count(`log: ${this.#reachOf(selected.at(-1)?.revision)}`);
  }

  async #checkRevert(): Promise<void> {
    const [site, model] = [this.#site, this.#model];
    const drawn = this.#drawLargeSelection();
    // What is written while the command runs must not be selected, or the selection would depend on timing.
    const isClosed = drawn.rev?.[1] !== undefined;
    const selection = isClosed ? drawn : { by: [pick(this.#prng, authorNames)], ...drawn };
    const writers = this.#authors.filter(({ name }) => isClosed || !selection.by!.includes(name));
    const readLeases = async () => new Set((await site.root.leases.list()).map((id) => id.toString(16)));
    const aliveBefore = await readLeases();
    const startRevision = await site.settle();
    const selected = model.select(selection);
    const line = `revert ${wordsOf(selection)} --yes -m ${commandOrigin.note}`;
    const result = await this.#disturb(() => site.run<RevertReport>(line), writers);
    const leases = [aliveBefore, await readLeases()] as const;
    judgeRevert(result, { model, selected: new Set(selected), startRevision, leases, count: this.#count });
    this.#count(`reverts: ${this.#reachOf(selected[0]?.revision)}`);
  }

  async #checkHistory(): Promise<void> {
    const start = this.#model.revision;
    const { key } = pick(
      this.#prng,
      this.#model.changes.filter((change) => keys.includes(change.key)),
    );
    const { changes, ...rest } = await this.#disturb(() =>
      this.#site.expect<{ changes: Json[] }>(`history ${key}`),
    );
    const listed = changes.map((each) => ({
      after: each["type"] === "put" ? stateIn(each) : undefined,
      ...stampIn({ ...each, revision: each["modRevision"] }),
    }));
    const end = Math.max(start, Number(listed[0]?.revision));
    const expected = this.#model.changesOf(key).filter(({ revision }) => revision <= end);
    assertSameList(
      listed,
      expected.reverse().map((change) => ({ after: change.after, ...this.#stampOf(change) })),
    );
    assert.deepEqual(rest, { more: false, compactRevision: null });
    this.#count(`history: ${this.#reachOf(expected.at(-1)!.revision)}`);
  }

  async #checkGet(): Promise<void> {
    const changes = pick(this.#prng, [this.#model.changes, ...this.#abandoned]);
    const [change, under] = [pick(this.#prng, changes), pick(this.#prng, prefixes)];
    const line = `get ${under} --prefix --rev ${change.revision}`;
    const { kvs } = await this.#disturb(() => this.#site.expect<{ kvs: Json[] }>(line));
    const expected = [...lastChanges(changes, under, change.revision).values()].filter(({ after }) => after);
    assertSameList(
      kvs.map((kv) => [kv["key"], stateIn(kv)]),
      expected.map(({ key, after }) => [key, after]),
    );
    this.#count(
      `get: ${this.#model.changes.includes(change) ? this.#reachOf(change.revision) : "a discarded state"}`,
    );
  }

  async #checkDiff(): Promise<void> {
    const [[{ revision: from }, { revision: to }], under] = [this.#drawChanges(), pick(this.#prng, prefixes)];
    const { changes } = await this.#disturb(() =>
      this.#site.expect<{ changes: Json[] }>(`diff ${under} --rev ${from}..${to}`),
    );
    const old = lastChanges(this.#model.changes, under, from);
    const expected = [...lastChanges(this.#model.changes, under, to).values()].filter(
      ({ key, after }) => !isSame(old.get(key)?.after, after),
    );
    assertSameList(
      changes.map((each) => [each["key"], stateIn(each["before"]), stateIn(each["after"]), each["revision"]]),
      expected.map(({ key, after, revision }) => [key, old.get(key)?.after, after, revision]),
    );
    for (const [index, change] of expected.entries()) {
      // A restore drops the stamps of the keys, and a compaction can remove one before it is read.
      const isLost =
        changes[index]!["authorKind"] === undefined && change.revision <= this.#site.compactRevision;
      if (!isLost) assert.deepEqual(stampIn(changes[index]!), this.#stampOf(change));
    }
    this.#count(`diff: ${this.#reachOf(from)}`);
  }

  #stampOf(change: Change) {
    const { author, note } = this.#model.originOf(change);
    return { revision: change.revision, time: change.time, author, note };
  }

  #reachOf(revision: number | undefined): string {
    if (revision === undefined) return "nothing selected";
    if (revision < this.#firstRevision) return "across a restore";
    return revision <= this.#site.compactRevision ? "from the archive" : "from the cluster";
  }

  #chance(percent: number): boolean {
    return this.#prng.below(100) < percent;
  }
}

function wordsOf({ prefixes, rev, deleted, ...flags }: Selection): string {
  const words = Object.entries(flags).flatMap(([name, values]) =>
    [values].flat().map((value) => `--${name} '${value}'`),
  );
  if (rev !== undefined) words.push(`--rev ${rev[0]}..${rev[1] ?? ""}`);
  return [...prefixes, ...words, ...(deleted ? ["--deleted"] : [])].join(" ");
}

function stateIn(record: unknown): State | undefined {
  if (record === null) return undefined;
  const { value, lease, createRevision, modRevision, version } = record as State;
  return { value, lease, createRevision, modRevision, version };
}

function stampIn({ revision, time, author, authorKind, note }: Json) {
  return { revision, time, author: authorKind === "server" ? authorKind : author, note };
}

/** Shows only the first difference, because the lists can have thousands of items. */
function assertSameList(actual: readonly unknown[], expected: readonly unknown[]): void {
  for (let index = 0; index < Math.max(actual.length, expected.length); index++)
    assert.deepEqual({ index, item: actual[index] }, { index, item: expected[index] });
}
