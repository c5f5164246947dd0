/** A scripted cluster with the change log turned on, and a model against which its queries are checked. */

import assert from "node:assert/strict";
import type { RangeRequest, RequestOp } from "../../../../src/codec/index.ts";
import type {
  ChangeLogSettings,
  ChangeRecord,
  Gap,
  Interval,
  PageQuery,
  Position,
  StoredChange,
} from "../../../../src/history/change-files/index.ts";
import { isUnchanged } from "../../../../src/history/index.ts";
import {
  type ByteString,
  EMPTY,
  fromUtf8,
  keyAfter,
  OPEN_END,
  prefixEnd,
} from "../../../../src/lib/bytes.ts";
import type { Fs } from "../../../../src/lib/fs/fs.ts";
import { type PastRangeQuery, queryChanges, readPastRange } from "../../../../src/server/change-log/index.ts";
import { defaultConfig } from "../../../../src/server/config/index.ts";
import type { NodeSettings } from "../../../../src/server/node/index.ts";
import type { CrashMode } from "../../../simulation/environment/disk.ts";
import { ScriptedCluster, type ScriptedMember } from "../../../simulation/members/scripted-cluster.ts";
import { Random } from "../../../simulation/random.ts";
import { ChangeModel, describeChange, describeRecord, type Write } from "./change-model.ts";

export const SEED = Number(process.env["METASTORE_SEED"] ?? 1);
export const DIRECTORY = "/data/member/changes";
export const engines = ["memory", "rocksdb"] as const;
export const allKeys: Interval = { key: OPEN_END, rangeEnd: OPEN_END };

const AUTHORS = ["ann", "bob", "cy"];
const NOTES = ["", "deploy", "cleanup"];
export const OPERATIONS = ["1-aaaaaaaaaa", "1-bbbbbbbbbb"] as const;
const PREFIXES = ["a/", "b/", "c/"];
const AUTHOR_KIND = 2;
const LEASE_ID = 0x7000_0000_0000_0001n;

export const under = (prefix: string): Interval => ({
  key: fromUtf8(prefix),
  rangeEnd: prefixEnd(fromUtf8(prefix)),
});

export interface FixtureOptions {
  readonly members?: number;
  /** With "mixed", the members with even IDs use RocksDB. */
  readonly engine?: (typeof engines)[number] | "mixed";
  readonly seed?: number;
  readonly changeLog?: Partial<ChangeLogSettings>;
  readonly settings?: Partial<NodeSettings>;
  readonly fs?: (fs: Fs, id: bigint) => Fs;
}

export class ChangeLogFixture {
  readonly cluster: ScriptedCluster;
  readonly model = new ChangeModel();
  readonly random: Random;
  /** The revision of the last acknowledged write. */
  revision = 1;

  private constructor(options: FixtureOptions) {
    const { members = 1, engine = "memory", seed = SEED, settings = {} } = options;
    this.random = new Random(seed, "change log");
    this.cluster = new ScriptedCluster([1n, 2n, 3n].slice(0, members), (id) => ({
      hasDatabase: engine === "rocksdb" || (engine === "mixed" && id % 2n === 0n),
      changeLog: { ...defaultConfig().changeLog, ...options.changeLog },
      fs: (fs) => options.fs?.(fs, id) ?? fs,
      node: { settings },
    }));
    this.cluster.stepMs = 20;
  }

  static async start(options: FixtureOptions = {}): Promise<ChangeLogFixture> {
    const fixture = new ChangeLogFixture(options);
    const { cluster } = fixture;
    await cluster.begin();
    await cluster.settle(cluster.leader.node.publish(["http://127.0.0.1:2379"]));
    cluster.leader.node.versionUpgrade.proposeIfSupported();
    await cluster.pass(200);
    const lease = { id: LEASE_ID, ttl: 100_000_000, leaseTimeMs: 0 };
    await cluster.settle(cluster.leader.node.proposer.propose({ kind: "leaseGrant", ...lease }));
    return fixture;
  }

  get running(): ScriptedMember[] {
    return this.cluster.members.filter(({ isRunning }) => isRunning);
  }

  /** Commits one transaction, and applies it to the model. */
  async write(writes: readonly Write[], { author, note, operation } = this.#randomOrigin()): Promise<void> {
    const { cluster } = this;
    const { node } = cluster.leader;
    const origin = {
      authorKind: AUTHOR_KIND,
      author: fromUtf8(author),
      note: fromUtf8(note),
      ...(operation && { operation: fromUtf8(operation) }),
    };
    const request = { compare: [], success: writes.map(operationOf), failure: [] };
    const pending = node.proposer.submitCommand(
      { kind: "txn", request },
      undefined,
      undefined,
      false,
      origin,
    );
    this.revision = (await cluster.settle(pending.promise())).header!.revision;
    this.model.apply(writes, this.revision, { ...origin, timeMs: node.commitTimes.timeOf(this.revision)! });
  }

  #randomOrigin() {
    const { random } = this;
    const operation: string = random.pick(["", "", "", OPERATIONS[0], `${OPERATIONS[1]}:7`]);
    return { author: random.pick(AUTHORS), note: random.pick(NOTES), operation };
  }

  /** Puts the keys together `count` times, always as the same author. */
  async rewrite(keys: readonly string[], count: number, operation = ""): Promise<void> {
    for (let i = 0; i < count; i++) {
      const value = fromUtf8(`beat ${this.revision}`);
      const writes = keys.map((key): Write => ({ kind: "put", key: fromUtf8(key), value, lease: 0n }));
      await this.write(writes, { author: "ann", note: "", operation });
    }
  }

  /** Puts the keys' current values `count` times, as random authors. */
  async repeat(keys: readonly string[], count: number): Promise<void> {
    const current = keys.flatMap((key) =>
      this.model.rangeAt({ key: fromUtf8(key), rangeEnd: EMPTY }, this.revision),
    );
    const writes = current.map(({ key, value, lease }): Write => ({ kind: "put", key, value, lease }));
    for (let i = 0; i < count; i++) await this.write(writes);
  }

  put(key: string, value: string): Promise<void> {
    return this.write([{ kind: "put", key: fromUtf8(key), value: fromUtf8(value), lease: 0n }]);
  }

  /** Commits random puts, deletions and transactions. */
  async writeRandomly(count: number): Promise<void> {
    const { random } = this;
    for (let i = 0; i < count; i++) {
      // A transaction must not write a key twice, so each of its writes has a prefix of its own.
      const prefixes = random.shuffled(PREFIXES).slice(0, random.pick([1, 1, 2, 3]));
      await this.write(prefixes.map((prefix) => this.#randomWrite(prefix)));
    }
  }

  #randomWrite(prefix: string): Write {
    const { random } = this;
    const key = this.#randomKey(prefix);
    if (random.chance(0.06)) return { kind: "delete", ...under(prefix) };
    if (random.chance(0.15)) return { kind: "delete", key, rangeEnd: EMPTY };
    const value = (
      random.chance(0.05) ? "" : `\xff${this.revision}`.repeat(random.pick([1, 20]))
    ) as ByteString;
    return { kind: "put", key, value, lease: random.chance(0.2) ? LEASE_ID : 0n };
  }

  /** One of the keys is longer than the keys in the index of a file, and one is not valid UTF-8. */
  #randomKey(prefix: string): ByteString {
    return `${prefix}${this.random.pick(["1", "2", "3", "3\0", "\xfe", "x".repeat(300)])}` as ByteString;
  }

  /** Commits a compaction, unless the revision is compacted. It does not wait until the changes are saved. */
  async compact(revision = this.revision): Promise<void> {
    const { node } = this.cluster.leader;
    if (revision <= node.kv.compactRevision) return;
    await this.cluster.settle(
      node.proposer.propose({ kind: "compaction", request: { revision, physical: false } }),
    );
  }

  async forget(revision: number, patterns: readonly string[] = []): Promise<void> {
    await this.cluster.settle(
      this.cluster.leader.node.proposer.propose({
        kind: "forget",
        request: { revision, patterns: patterns.map(fromUtf8) },
      }),
    );
  }

  /** Writes and compacts `count` times, which gives each running member one file each time. */
  async addFiles(count: number, writes = 8): Promise<void> {
    for (let i = 0; i < count; i++) {
      await this.writeRandomly(writes - 1);
      await this.put("a/1", `file ${i}`);
      await this.compact();
      await this.waitForCompaction();
    }
  }

  /** Waits until every running member has removed the compacted versions from its store. */
  waitForCompaction(timeoutMs?: number): Promise<void> {
    const { compactRevision } = this.cluster.leader.node.kv;
    const isDone = ({ node }: ScriptedMember) => node.kv.finishedCompactRevision >= compactRevision;
    return this.cluster.until(() => this.running.every(isDone), timeoutMs);
  }

  /** Starts a member, and waits until it has every write and the cluster has a leader. */
  async startMember(id: bigint): Promise<ScriptedMember> {
    const { cluster } = this;
    const member = await cluster.settle(cluster.start(id));
    await cluster.until(() => member.isServing && member.node.kv.currentRevision >= this.revision);
    await this.waitForLeader();
    return member;
  }

  async restart(id: bigint, mode: CrashMode): Promise<ScriptedMember> {
    this.cluster.kill(id, mode);
    return await this.startMember(id);
  }

  waitForLeader(): Promise<void> {
    const { cluster } = this;
    return cluster.until(() => {
      const leader = cluster.members.find(({ isLeader }) => isLeader);
      return leader !== undefined && this.running.every(({ node }) => node.leaderId === leader.id);
    });
  }

  waitForNoGaps({ node }: ScriptedMember): Promise<void> {
    return this.cluster.until(() => node.changeLog.gaps.length === 0, 120_000);
  }

  /** Returns all pages of a query, which by default selects every change with its previous version. */
  async query({ node }: ScriptedMember, given: Partial<PageQuery> = {}) {
    const defaults = { ranges: [allKeys], from: 1, to: this.revision, limit: 50, sizeBytesMax: 1e6 };
    const query: PageQuery = { ...defaults, hasPrevious: true, ...given };
    const changes: StoredChange[] = [];
    const gaps: Gap[] = [];
    const excluded = new Set<ByteString>();
    let hasOtherKeys = false;
    const readPages = async (): Promise<void> => {
      let start: Position | undefined;
      do {
        const page = await queryChanges(node.changeLog, { ...query, start }, async () => {});
        changes.push(...page.changes);
        if (page.gap !== undefined) gaps.push(page.gap);
        for (const prefix of page.excluded) excluded.add(prefix);
        hasOtherKeys ||= page.hasOtherKeys;
        start = page.next;
      } while (start !== undefined);
    };
    await this.cluster.until(() => node.kv.currentRevision >= query.to);
    await this.cluster.settle(readPages(), 120_000);
    return { query, changes, gaps, excluded: [...excluded], hasOtherKeys };
  }

  /** Checks that a query returns exactly the model's changes outside the gaps that it names, and returns those gaps. */
  async checkedGaps(member: ScriptedMember, given: Partial<PageQuery> = {}): Promise<Gap[]> {
    const { query, changes, gaps, hasOtherKeys } = await this.query(member, given);
    const found = new Set(changes.map(describeChange));
    const expected = this.model
      .select(query)
      .filter(
        (change) =>
          !query.skipsRoutine || found.has(describeChange(change)) || !this.model.isInterior(change, query),
      )
      .filter(
        ({ record }) => !gaps.some(({ from, to }) => from <= record.modRevision && record.modRevision <= to),
      );
    assert.deepEqual(changes.map(describeChange), expected.map(describeChange));
    if (
      query.operation &&
      query.operation !== "none" &&
      !query.sinceMs &&
      !query.untilMs &&
      gaps.length === 0
    ) {
      const countIn = (ranges: readonly Interval[]) =>
        this.model
          .select({ ...query, ranges, only: undefined, authors: undefined, note: undefined })
          .filter(({ record }) => !isUnchanged(record)).length;
      assert.equal(hasOtherKeys, countIn([allKeys]) > countIn(query.ranges));
    }
    return gaps;
  }

  /** Checks that a member lists every change in both orders, and has no gap. */
  async assertComplete(member: ScriptedMember): Promise<void> {
    for (const isOldestFirst of [false, true])
      assert.deepEqual(await this.checkedGaps(member, { isOldestFirst }), []);
  }

  /** Reads one page of a past range. */
  readPast({ node }: ScriptedMember, given: Partial<PastRangeQuery> & { revision: number }) {
    const readStore = async (request: RangeRequest) => await node.kv.intact.range(request, request.countOnly);
    const context = { changeLog: node.changeLog, readStore, pause: async () => {} };
    return readPastRange(context, { ...allKeys, limit: 0, keysOnly: false, isCounted: true, ...given });
  }

  /** Checks every page of a past range against the model. Rejects with MissingChangesError if the member does. */
  async assertPastRange(member: ScriptedMember, given: Partial<PastRangeQuery> & { revision: number }) {
    const query = { ...allKeys, limit: 0, keysOnly: false, isCounted: true, ...given };
    const expected = this.model.rangeAt(query, query.revision);
    const records: ChangeRecord[] = [];
    for (let key = query.key; ; key = keyAfter(records.at(-1)!.key)) {
      const page = await this.cluster.settle(this.readPast(member, { ...query, key }), 120_000);
      assert.equal(page.count, query.isCounted ? expected.length - records.length : -1);
      records.push(...page.records);
      if (!page.more) break;
    }
    const shown = expected.map((record) => (query.keysOnly ? { ...record, value: EMPTY } : record));
    assert.deepEqual(records.map(describeRecord), shown.map(describeRecord));
  }

  randomRange(): Interval {
    const { random } = this;
    const key = this.#randomKey(random.pick(PREFIXES));
    return random.pick([
      allKeys,
      under(random.pick(PREFIXES)),
      { key, rangeEnd: EMPTY },
      { key, rangeEnd: OPEN_END },
    ]);
  }

  randomQuery(): Partial<PageQuery> {
    const { random, model, revision } = this;
    const timeMs = () => random.pick(model.changes).record.stamp!.timeMs;
    return {
      ranges: Array.from({ length: random.pick([1, 1, 2]) }, () => this.randomRange()),
      from: random.pick([1, random.between(1, revision)]),
      to: random.pick([revision, random.between(1, revision)]),
      isOldestFirst: random.chance(0.5),
      hasPrevious: random.chance(0.7),
      skipsRoutine: random.chance(0.5),
      keysOnly: random.chance(0.2),
      only: random.pick([undefined, undefined, undefined, "put", "delete"] as const),
      limit: random.pick([1, 3, 20, 1_000]),
      sizeBytesMax: random.pick([1, 2_000, 1e6, 1e6]),
      ...(random.chance(0.2) && { authors: [random.pick(AUTHORS)] }),
      ...(random.chance(0.2) && { note: random.pick(NOTES.slice(1)) }),
      ...(random.chance(0.2) && { operation: random.pick(["none", ...OPERATIONS]) }),
      ...(random.chance(0.2) && { sinceMs: timeMs() }),
      ...(random.chance(0.2) && { untilMs: timeMs() }),
    };
  }

  /** Checks that no running member has had a fatal error. */
  assertNoFailures(): void {
    assert.deepEqual(
      this.running.flatMap(({ failures }) => failures),
      [],
    );
  }
}

function operationOf(write: Write): RequestOp {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  return write.kind === "put"
    ? { case: "put", request: { ...flags, ...write } }
    : { case: "deleteRange", request: { ...flags, ...write } };
}

/** Settings with which a member soon takes a snapshot, so that a restart does not repeat its compactions. */
export const frequentSnapshots = { snapshotCount: 10, snapshotLogBytesMin: 1, snapshotCatchUpEntries: 2 };
