/** Runs one seed: rounds of writes, compactions and faults, and random commands that are compared with the model. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import type { Member } from "../cluster/harness/index.ts";
import type { FaultFs } from "../disk/fault-fs.ts";
import { crashes, crashWhileThinning } from "../disk/thinning-crash.ts";
import { pick } from "../undo/scenario.ts";
import { Author, jobKeys, keys } from "./author.ts";
import { judgeRevert, type RevertReport } from "./judge.ts";
import {
  byKey,
  type Change,
  commandOrigin,
  isReal,
  isSame,
  JOB_PREFIX,
  lastChanges,
  type Model,
  type Selection,
  type State,
} from "./model.ts";
import { authorNames, CATCH_UP_ENTRIES, GAP_EXIT_CODE, needsThinnedValue, type Site } from "./site.ts";

const prefixes = ["a", "a/", "a/x/", "b/", "locks/"];
const patterns = ["a/*", "*/0", "*/x/*", "b/1", "a*1", "*many*"];

type Json = Record<string, unknown>;

/** Work that is repeated with random pauses. */
type Activity = readonly [pauseMsMax: number, work: (prng: Prng) => Promise<void>];

interface Log {
  readonly revisions: (Json & { revision: number; changes: (Json & { key: string })[] })[];
  readonly gaps: readonly { from: number; to: number }[];
}

export class Trial {
  readonly #site: Site;
  readonly #model: Model;
  readonly #prng: Prng;
  readonly #count: (what: string) => void;
  #authors: Author[] = [];
  /** The first revision of the current timeline. */
  #firstRevision = 1;
  /** The number of members that one replacement fault replaces. */
  readonly #replacedCount: number;
  #hasThinned = false;

  constructor(site: Site, seed: number, count: (what: string) => void) {
    this.#site = site;
    this.#model = site.model;
    this.#prng = createPrng(seed);
    this.#count = count;
    this.#replacedCount = seed % 4 < 2 ? 1 : 3;
  }

  async run(rounds: number): Promise<void> {
    const [site, prng] = [this.#site, this.#prng];
    await site.enableAuth();
    this.#moveHome(site.home);
    await this.#checkProtectedKeys();
    await this.#write(20);
    const kinds = [
      () => this.#restart(false),
      () => this.#restart(true),
      () => this.#replace(),
      () => this.#recover(),
    ];
    // Every seed has each kind of fault, and a longer seed has some of them again.
    const extra = Array.from({ length: Math.max(0, rounds - 2) }, () => pick(prng, kinds));
    const faults = [...kinds, ...extra].map((inject) => ({ inject, step: prng.below(3 * rounds) }));
    for (let round = 0; round < rounds; round++) {
      if (site.faultFs !== undefined) await this.#runJob(site.faultFs);
      for (let step = 3 * round; step < 3 * round + 3; step++) {
        await this.#write(prng.below(60));
        if (this.#chance(40)) await this.#compact(prng);
        for (const fault of faults) if (fault.step === step) await fault.inject();
        const selection = this.#drawLargeSelection();
        for (const member of site.cluster.members) await this.#checkLog(member, selection);
        await this.#checkRevert(this.#drawMember());
      }
      for (let count = 0; count < 2; count++) await this.#checkChangeSets(this.#drawMember());
      await this.#checkHistory(this.#drawMember());
      await this.#checkGet(this.#drawMember());
      await this.#checkDiff(this.#drawMember());
    }
    for (const member of site.cluster.members) await this.#checkWholeLog(member);
    assert.equal(this.#hasThinned, site.faultFs !== undefined, "whether a list has had thinned versions");
  }

  /** Undoes a key of each kind that the rules protect. Whether the random writes produce these cases depends on timing. */
  async #checkProtectedKeys(): Promise<void> {
    const [chosen, other] = this.#authors as [Author, Author];
    await chosen.put("protected/later", "mistake");
    await other.put("protected/later", "edit");
    await chosen.put("protected/between", "mistake");
    await other.put("protected/between", "edit");
    await chosen.put("protected/between", "second mistake");
    await chosen.put("protected/repeated", "mistake");
    await other.put("protected/repeated", "edit");
    await other.put("protected/repeated", "mistake");
    await chosen.put("protected/unchanged", "mistake");
    await other.put("protected/unchanged", "mistake");
    await chosen.hold("protected/held");
    await this.#checkRevert(this.#site.home, { prefixes: ["protected/"], by: [chosen.name] });
  }

  /** Lets a job loop until a member crashes during thinning. Then reads the job's keys, and undoes all or a part of its loop. */
  async #runJob(faultFs: FaultFs): Promise<void> {
    const [site, prng] = [this.#site, this.#prng];
    const member = this.#drawMember();
    this.#moveHomeFrom(member);
    const job = pick(prng, this.#authors);
    for (const key of jobKeys) await job.put(key, `good ${this.#model.revision}`);
    const from = (await site.settle()) + 1;
    const load = async () => {
      await job.loop(20);
      await this.#write(2);
      await this.#compact(prng);
    };
    await load();
    await this.#checkWholeLog(member);
    const start = async () => {
      member.spawn();
      await member.ready(60_000);
      // If the leader crashed during a write, its outcome would be unknown.
      await site.moveLeaderHome();
    };
    const victim = {
      folder: join(member.folder, "data/member/changes"),
      kill: () => member.kill(),
      start,
      load,
    };
    const [name, survivors] = pick(prng, Object.entries(crashes));
    site.log.push(`${member.name} has a ${name} during thinning`);
    this.#count(`thinning: crash after ${await crashWhileThinning(faultFs, victim, survivors, prng)}`);
    this.#count(`thinning: ${name}`);
    await this.#checkWholeLog(member);
    await this.#checkHistory(member, jobKeys);
    await this.#checkGet(member, JOB_PREFIX);
    await this.#checkDiff(member, JOB_PREFIX);
    const to = this.#model.revision;
    const first = this.#chance(50) ? from : from + prng.below(to - from);
    await this.#checkRevert(member, { prefixes: [JOB_PREFIX], rev: [first, to] });
  }

  /** Returns the state in a list. If it is marked as thinned, that must be permitted, and its value comes from the model. */
  #listedState(key: string, record: unknown): State | undefined {
    const state = stateIn(record);
    if (state === undefined || (record as Json)["type"] !== "thinned") return state;
    return { ...state, value: this.#thinnedState(key, state.modRevision).value };
  }

  #thinnedState(key: string, revision: number): State {
    assert.ok(this.#model.mayBeThinned(key, revision), `${key} is thinned at revision ${revision}`);
    this.#hasThinned = true;
    return this.#model.changesOf(key).find((change) => change.revision === revision)!.after!;
  }

  /** Runs a command that reads the states at `revisions`. It may fail by naming a key whose value there may be thinned. */
  async #readStates<T>(
    member: Member,
    line: string,
    under: string,
    revisions: number[],
  ): Promise<T | "thinned"> {
    const model = this.#model;
    const result = await this.#disturb(() => this.#site.run<T>(member, line));
    if (result.exitCode === 0) return result.json;
    const isNamed = revisions
      .flatMap((revision) => [...lastChanges(model.changes, under, revision).values()])
      .some(({ key, revision }) => result.stderr.includes(key) && model.mayBeThinned(key, revision));
    assert.ok(needsThinnedValue(result) && isNamed, result.stderr);
    this.#count(`${line.split(" ")[0]}: names a thinned key`);
    return "thinned";
  }

  #moveHome(member: Member): void {
    this.#site.moveHome(member);
    this.#authors = authorNames.map((name) => new Author(name, this.#site.connect(name), this.#model));
  }

  #moveHomeFrom(victim: Member): void {
    const { home, cluster } = this.#site;
    if (home === victim) this.#moveHome(cluster.members.find((member) => member !== victim)!);
  }

  #drawMember(): Member {
    return pick(this.#prng, this.#site.cluster.members);
  }

  /** Kills a member just after a compaction, while it may be saving the changes, and starts it again. */
  async #restart(needsSnapshot: boolean): Promise<void> {
    const [site, prng] = [this.#site, this.#prng];
    const victim = this.#drawMember();
    this.#moveHomeFrom(victim);
    const role = victim === (await site.cluster.leader()) ? "the leader" : "a follower";
    const snapshotCount = site.snapshotCountOf(victim);
    await this.#write(10);
    await this.#compact(prng);
    await sleep(prng.below(20));
    site.log.push(`${victim.name} is killed`);
    await victim.kill();
    for (let part = 0; part < 3; part++) {
      await this.#write(needsSnapshot ? CATCH_UP_ENTRIES : prng.below(5));
      if (needsSnapshot || this.#chance(50)) await this.#compact(prng);
    }
    victim.spawn();
    // On a slow host, the load alone would make the member need a snapshot.
    await (needsSnapshot ? this.#underLoad(() => victim.ready(60_000)) : victim.ready(60_000));
    await this.#checkArrival(victim);
    const hasInstalled = site.snapshotCountOf(victim) > snapshotCount;
    assert.ok(hasInstalled || !needsSnapshot, `${victim.name} has installed no snapshot`);
    this.#count(
      `kill: ${role}, ${hasInstalled ? "which then installs a snapshot" : "which needs no snapshot"}`,
    );
  }

  /** Replaces members one after another. Each new member then lists and reverts a change that precedes all of that. */
  async #replace(): Promise<void> {
    const [site, model, prng] = [this.#site, this.#model, this.#prng];
    const first = prng.below(3);
    const victims = [...site.cluster.members, ...site.cluster.members].slice(
      first,
      first + this.#replacedCount,
    );
    const keyOf = ({ name }: Member) => `replaced/${name}`;
    for (const victim of victims)
      for (const value of ["good", "bad"]) await pick(prng, this.#authors).put(keyOf(victim), value);
    const successors = new Map<string, Member>();
    for (const victim of victims) {
      this.#moveHomeFrom(victim);
      await this.#write(35);
      await this.#compact(prng);
      site.log.push(`${victim.name} is removed`);
      const successor = await this.#underLoad(async () => {
        await site.cluster.remove(victim, 60_000);
        return site.addMember();
      });
      successors.set(keyOf(victim), successor);
      // A revert without a prefix could undo the changes that are needed below.
      await this.#checkArrival(successor, { mayRevert: false });
    }
    for (const [key, member] of successors) {
      const { revision } = model.changesOf(key).at(-1)!;
      assert.ok(revision < site.compactRevision, `the store still has revision ${revision}`);
      const selection = { prefixes: [key], rev: [revision, revision] } as const;
      await this.#checkLog(member, selection);
      await this.#checkRevert(member, selection);
      assert.equal(model.changesOf(key).at(-1)!.after?.value, "good");
    }
    this.#count(`replacement: ${victims.length === 1 ? "one member" : "all members"}`);
  }

  /** Forces a new cluster from one member, which may have missed the latest writes, and adds two members to it. */
  async #recover(): Promise<void> {
    const site = this.#site;
    const survivor = this.#drawMember();
    const isStale = this.#chance(60);
    this.#moveHomeFrom(survivor);
    // The survivor must not be left with a gap that only the lost members could fill.
    await this.#checkWholeLog(survivor);
    const lastRevision = await site.killSettled(survivor);
    if (isStale) {
      await this.#write(20);
      await this.#compact(this.#prng);
    }
    const { changes } = this.#model;
    await site.recover(survivor, lastRevision);
    this.#firstRevision = site.compactRevision;
    this.#moveHome(survivor);
    await this.#checkWholeLog(survivor);
    const discarded = changes.findLast(({ revision }) => revision > lastRevision);
    if (discarded !== undefined) {
      const { exitCode, stderr } = await site.attempt(survivor, `get a --prefix --rev ${discarded.revision}`);
      assert.equal(exitCode, GAP_EXIT_CODE, `the exit code for a discarded state: ${stderr}`);
    }
    while (site.cluster.members.length < 3)
      await this.#checkArrival(await this.#underLoad(() => site.addMember()));
    this.#count(`forced recovery: ${discarded === undefined ? "with every write" : "with discarded writes"}`);
  }

  /** Runs a random command on a member that may still be fetching changes, and then waits until it lists all changes. */
  async #checkArrival(member: Member, { mayRevert = true } = {}): Promise<void> {
    const checks = [
      () => this.#checkLog(member, this.#drawLargeSelection()),
      () => this.#checkHistory(member),
      () => this.#checkGet(member),
      () => this.#checkDiff(member),
      ...(mayRevert ? [() => this.#checkRevert(member)] : []),
    ];
    await pick(this.#prng, checks)();
    await this.#checkWholeLog(member);
  }

  /** Runs `work` while all authors write and the cluster compacts. */
  #underLoad<T>(work: () => Promise<T>): Promise<T> {
    return this.#alongside(work, 20, [
      ...this.#authors.map((author): Activity => [400, (prng) => author.write(prng)]),
      [1_000, (prng) => this.#compact(prng)],
    ]);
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
  #disturb<T>(command: () => Promise<T>, writers = this.#authors): Promise<T> {
    const activities = (this.#chance(60) ? writers : []).map(
      (author): Activity => [80, (prng) => author.write(prng)],
    );
    if (this.#chance(30)) activities.push([150, (prng) => this.#compact(prng)]);
    return this.#alongside(command, 5, activities);
  }

  /** @param countMax - Limits the repetitions of each activity, which keeps the history of a seed short on a slow host. */
  async #alongside<T>(
    command: () => Promise<T>,
    countMax: number,
    activities: readonly Activity[],
  ): Promise<T> {
    let isRunning = true;
    const others = activities.map(async ([pauseMsMax, work]) => {
      const prng = createPrng(this.#prng.below(2 ** 31));
      for (let count = 0; count < countMax && isRunning; count++) {
        await sleep(prng.below(pauseMsMax));
        await work(prng);
      }
    });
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
      { since: near(first), until: last.time },
      { rev: [first.revision] },
      { rev: [first.revision, last.revision] },
    ];
    return {
      prefixes: this.#chance(60) ? some(prefixes) : [],
      ...pick(prng, periods),
      ...(this.#chance(50) && { by: some([...authorNames, ...authorNames, commandOrigin.author]) }),
      ...(this.#chance(15) && { note: pick(prng, ["OPS-1", "OPS-11", "second attempt"]) }),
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

  #checkWholeLog(member: Member): Promise<void> {
    return this.#site.proveComplete(member, () => this.#checkLog(member, { prefixes: [] }));
  }

  async #checkLog(member: Member, selection: Selection): Promise<void> {
    const start = this.#model.revision;
    const partial: Log[] = [];
    const log = await this.#disturb(() =>
      this.#site.expect<Log>(member, `log ${wordsOf(selection)} --patch`, ({ json }) => partial.push(json)),
    );
    for (const each of partial) this.#compareLog(each, selection, start);
    if (partial.length > 0) this.#count("log: a gap that was then filled");
    const { revisions: _, ...rest } = log;
    assert.deepEqual(rest, { more: false, compactRevision: null, gaps: [] });
    this.#count(`log: ${this.#reachOf(this.#compareLog(log, selection, start))}`);
  }

  /** Asserts that a list has exactly the selected changes outside its gaps, and returns the oldest revision. */
  #compareLog({ revisions, gaps }: Log, selection: Selection, start: number): number | undefined {
    const listed = revisions.flatMap((entry) =>
      entry.changes.sort(byKey).map(({ key, type, before, after }) => ({
        key,
        type,
        before: this.#listedState(key, before),
        after: this.#listedState(key, after),
        ...stampIn(entry),
      })),
    );
    const end = Math.max(start, revisions[0]?.revision ?? 0);
    const selected = this.#model
      .select(selection)
      .filter(
        ({ revision }) => revision <= end && !gaps.some(({ from, to }) => revision >= from && revision <= to),
      );
    const expected = selected
      .sort((left, right) => right.revision - left.revision || byKey(left, right))
      .map((change) => {
        const { key, before, after } = change;
        const type = after === undefined ? "deleted" : before === undefined ? "created" : "changed";
        return { key, type, before, after, ...this.#stampOf(change) };
      });
    assertSameList(listed, expected);
    return selected.at(-1)?.revision;
  }

  async #checkRevert(member: Member, drawn = this.#drawLargeSelection()): Promise<void> {
    // What is written while the command runs must not be selected, or the selection would depend on timing.
    const isClosed = drawn.rev?.[1] !== undefined;
    const selection = isClosed ? drawn : { by: [pick(this.#prng, authorNames)], ...drawn };
    const writers = this.#authors.filter(({ name }) => isClosed || !selection.by!.includes(name));
    await this.#judge(
      member,
      `undo --all ${wordsOf(selection)}`,
      () => this.#model.select(selection),
      writers,
      { selection },
    );
  }

  /** Lists the change sets on one member, and reads and undoes one of them on any member. */
  async #checkChangeSets(member: Member): Promise<void> {
    const [site, model] = [this.#site, this.#model];
    const selection = { prefixes: this.#drawSelection().prefixes, rev: [2, await site.settle()] } as const;
    const { sets } = await this.#disturb(() =>
      site.expect<{ sets: Json[] }>(member, `log ${wordsOf(selection)}`),
    );
    if (sets.length === 0) return;
    const { id, counts } = pick(this.#prng, this.#chance(50) ? sets.slice(0, 5) : sets);
    const { revisions } = await this.#disturb(() => site.expect<Log>(this.#drawMember(), `log ${id} --keys`));
    const listed = new Set(
      revisions.flatMap(({ revision, changes }) => changes.map(({ key }) => `${revision} ${key}`)),
    );
    const changes = model.select(selection).filter(({ revision, key }) => listed.has(`${revision} ${key}`));
    const shownCount = Object.values(counts as Record<string, number>).reduce((sum, count) => sum + count);
    assert.deepEqual([listed.size, changes.length], [shownCount, shownCount], `the changes of ${id}`);
    await this.#judge(this.#drawMember(), `undo ${id}`, () => changes, this.#authors, { isEntry: true });
    this.#count(
      `undo: ${changes[0]!.revision === changes.at(-1)!.revision ? "one revision" : "several revisions"}`,
    );
  }

  /** Runs a command that undoes the changes that `select` returns, while `writers` may write. */
  async #judge(
    member: Member,
    command: string,
    select: () => Change[],
    writers: Author[],
    { isEntry = false, selection }: { readonly isEntry?: boolean; readonly selection?: Selection } = {},
  ): Promise<void> {
    const [site, model] = [this.#site, this.#model];
    const readLeases = async () => new Set((await site.root.leases.list()).map((id) => id.toString(16)));
    const aliveBefore = await readLeases();
    const startRevision = await site.settle();
    const selected = select().filter(isReal);
    const line = `${command} --yes -m ${commandOrigin.note}`;
    const result = await this.#disturb(() => site.run<RevertReport>(member, line), writers);
    const leases = [aliveBefore, await readLeases()] as const;
    judgeRevert(result, {
      model,
      selected: new Set(selected),
      doubtful: selection ? model.selectJustBefore(selection).filter(isReal) : [],
      startRevision,
      leases,
      isEntry,
      count: this.#count,
    });
    this.#count(`reverts: ${this.#reachOf(selected[0]?.revision)}`);
  }

  async #checkHistory(member: Member, among = keys): Promise<void> {
    const start = this.#model.revision;
    const { key } = pick(
      this.#prng,
      this.#model.changes.filter((change) => among.includes(change.key)),
    );
    const { changes, ...rest } = await this.#disturb(() =>
      this.#site.expect<{ changes: Json[] }>(member, `history ${key}`),
    );
    const stateAfter = (each: Json) => {
      if (each["type"] === "thinned") return this.#thinnedState(key, Number(each["modRevision"]));
      return each["type"] === "put" ? stateIn(each) : undefined;
    };
    const listed = changes.map((each) => ({
      after: stateAfter(each),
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

  async #checkGet(member: Member, under = pick(this.#prng, prefixes)): Promise<void> {
    const { changes } = this.#model;
    const change = pick(this.#prng, changes);
    const line = `get ${under} --prefix --rev ${change.revision}`;
    const result = await this.#readStates<{ kvs: Json[] }>(member, line, under, [change.revision]);
    if (result === "thinned") return;
    const expected = [...lastChanges(changes, under, change.revision).values()].filter(({ after }) => after);
    assertSameList(
      result.kvs.map((kv) => [kv["key"], stateIn(kv)]),
      expected.map(({ key, after }) => [key, after]),
    );
    this.#count(`get: ${this.#reachOf(change.revision)}`);
  }

  async #checkDiff(member: Member, under = pick(this.#prng, prefixes)): Promise<void> {
    const [{ revision: from }, { revision: to }] = this.#drawChanges();
    const line = `diff ${under} --rev ${from}..${to}`;
    const result = await this.#readStates<{ changes: Json[] }>(member, line, under, [from, to]);
    if (result === "thinned") return;
    const { changes } = result;
    const old = lastChanges(this.#model.changes, under, from);
    const expected = [...lastChanges(this.#model.changes, under, to).values()].filter(
      ({ key, after }) => !isSame(old.get(key)?.after, after),
    );
    assertSameList(
      changes.map((each) => [each["key"], stateIn(each["before"]), stateIn(each["after"]), each["revision"]]),
      expected.map(({ key, after, revision }) => [key, old.get(key)?.after, after, revision]),
    );
    for (const [index, change] of expected.entries()) {
      // A compaction can remove a stamp before it is read.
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
    if (revision < this.#firstRevision) return "across a forced recovery";
    return revision <= this.#site.compactRevision ? "from the change log" : "from the store";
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
