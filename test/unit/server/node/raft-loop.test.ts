import assert from "node:assert/strict";
import { limits } from "../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { type LogWriter, RaftLoop } from "../../../../src/server/node/raft-loop.ts";
import {
  confChangeType,
  decodeConfChange,
  type Entry,
  emptyConfState,
  emptyHardState,
  encodeConfChange,
  entryType,
  LOCAL_APPEND,
  LOCAL_APPLY,
  MemoryLog,
  type Message,
  messageType,
  RawNode,
  type ReadState,
  type SnapshotMetadata,
} from "../../../../src/server/raft/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { partialNode } from "../../../support/partial-node.ts";

const ID = 7n;

/** A WAL whose writes become durable when the test calls `sync`, or immediately if `isInstant` is set. */
class FakeLog implements LogWriter {
  readonly batches: Parameters<LogWriter["append"]>[0][] = [];
  readonly waiting: (() => void)[] = [];
  isInstant = false;

  append(batch: Parameters<LogWriter["append"]>[0], done: () => void): void {
    this.batches.push(batch);
    if (this.isInstant) done();
    else this.waiting.push(done);
  }

  sync(): void {
    this.waiting.shift()?.();
  }
}

function setUp(options: { raw?: RawNode; nowStepMs?: number; entriesKept?: number } = {}) {
  const clock = new (class extends SimClock {
    #readMs = 0;
    /** Time by which each read advances the clock. */
    nowStepMs = options.nowStepMs ?? 0;
    override nowMs(): number {
      this.#readMs += this.nowStepMs;
      return super.nowMs() + this.#readMs;
    }
  })();
  const log = new FakeLog();
  const stable = new MemoryLog();
  const raw =
    options.raw ??
    new RawNode({
      id: ID,
      electionTicks: 10,
      stableLog: stable,
      hardState: emptyHardState,
      confState: emptyConfState,
      applyBytesMax: 1_000_000,
      uncommittedBytesMax: 1_000_000,
      prng: createPrng(1),
      log: silentLogger,
    });
  const applied: Entry[] = [];
  const reads: ReadState[] = [];
  const failures: Error[] = [];
  const sent: Message[] = [];
  const installs = { start: (_metadata: SnapshotMetadata): Promise<void> => Promise.resolve() };
  const counts = { cycles: 0, leaderChanges: 0 };
  const control = {
    applyFails: undefined as unknown,
    applying: undefined as Promise<void> | undefined,
    heldUp: undefined as Promise<void> | undefined,
  };
  const node = partialNode({
    memberId: ID,
    settings: { snapshotCatchUpEntries: options.entriesKept ?? 0 },
    clock,
    raft: raw,
    stableLog: stable,
    wal: log,
    state: { membership: { size: 3 } },
    network: { send: (messages) => sent.push(...messages) },
    snapshotTransfer: {
      send: (message) => sent.push(message),
      install: (metadata) => installs.start(metadata),
    },
    proposer: { proposeQueued: () => counts.cycles++ },
    reads: { startNextRound() {}, onReadIndexConfirmed: (states) => reads.push(...states) },
    failpoints: { beforeReady: () => control.heldUp },
    applyCommitted(entries) {
      if (control.applyFails !== undefined) throw control.applyFails;
      for (const entry of entries) {
        applied.push(entry);
        if (entry.type === entryType.confChange) raw.applyConfChange(decodeConfChange(entry.data));
      }
      return control.applying;
    },
    leaderChanged: () => counts.leaderChanges++,
    fail: (error) => failures.push(error),
  });
  const loop = new RaftLoop(node, { hardState: emptyHardState, entries: [] });
  const texts = (): string[] =>
    applied.filter((entry) => entry.data.length > 0).map((entry) => Buffer.from(entry.data).toString());
  /** Runs cycles and completes writes until there is no work left. */
  const settle = (): void => {
    clock.runDeferred();
    while (log.waiting.length > 0) {
      log.sync();
      clock.runDeferred();
    }
  };
  const lead = (): void => {
    raw.bootstrap([{ type: confChangeType.addNode, nodeId: ID, context: new Uint8Array(0) }]);
    loop.runCycle();
    settle();
    raw.campaign();
    loop.wake();
    settle();
    assert.equal(raw.isLeader, true);
    applied.length = 0;
    log.batches.length = 0;
    counts.cycles = 0;
  };
  const propose = (text: string): void => {
    raw.propose(Buffer.from(text));
    loop.wake();
  };
  return {
    clock,
    log,
    stable,
    raw,
    applied,
    reads,
    failures,
    sent,
    installs,
    counts,
    control,
    loop,
    texts,
    settle,
    lead,
    propose,
  };
}

/** Returns a fake RawNode that always has an empty Ready. */
function alwaysReadyCore(): { core: RawNode; readonly requested: { count: number } } {
  const requested = { count: 0 };
  const core = {
    hasReady: () => true,
    outgoing: (messages: readonly Message[]) => messages,
    ready: () => {
      requested.count++;
      return { softState: undefined, readStates: [], messages: [] };
    },
    tick: () => {},
  } as unknown as RawNode;
  return { core, requested };
}

/** Returns a fake RawNode that delivers one of `batches` per Ready and records the messages it receives. */
function scriptedCore(batches: readonly (readonly Partial<Message>[])[]) {
  const waiting = [...batches];
  const stepped: Partial<Message>[] = [];
  const core = {
    hasReady: () => waiting.length > 0,
    outgoing: (messages: readonly Message[]) => messages,
    ready: () => ({ softState: undefined, readStates: [], messages: waiting.shift() }),
    step: (message: Message) => stepped.push(message),
    receive: (message: Message) => stepped.push(message),
    tick: () => {},
  } as unknown as RawNode;
  return { core, stepped };
}

const appendFor = (fields: Partial<Message>): Partial<Message> => ({
  type: messageType.storageAppend,
  to: LOCAL_APPEND,
  entries: [],
  responses: [],
  ...fields,
});

describe("The loop that drives Raft", () => {
  it("combines all proposals of one event-loop iteration into one WAL write", () => {
    const fixture = setUp();
    fixture.lead();
    for (const text of ["a", "b", "c"]) fixture.propose(text);
    assert.equal(fixture.counts.cycles, 0);
    fixture.clock.runDeferred();
    assert.equal(fixture.counts.cycles, 1);
    assert.deepEqual(
      fixture.log.batches.map((batch) => batch.entries.length),
      [3],
    );
  });

  it("ignores incoming messages after stop()", () => {
    const { core, stepped } = scriptedCore([]);
    const { loop } = setUp({ raw: core });
    const heartbeat = { type: messageType.heartbeat, from: 9n, to: ID } as Message;
    loop.receive([heartbeat]);
    loop.stop();
    loop.receive([heartbeat]);
    assert.deepEqual(stepped, [heartbeat]);
  });

  it("applies entries in order, and only after they are durable", () => {
    const fixture = setUp();
    fixture.lead();
    fixture.propose("a");
    fixture.clock.runDeferred();
    fixture.propose("b");
    fixture.clock.runDeferred();
    assert.deepEqual(fixture.texts(), []);
    fixture.log.sync();
    assert.deepEqual(fixture.texts(), ["a"]);
    fixture.settle();
    assert.deepEqual(fixture.texts(), ["a", "b"]);
  });

  it("applies entries that were committed during a slow apply once that apply finishes", async () => {
    const fixture = setUp();
    fixture.lead();
    let ended = (): void => {};
    fixture.control.applying = new Promise((resolve) => (ended = resolve));
    for (const text of ["long", "a", "b", "c"]) {
      fixture.propose(text);
      fixture.settle();
    }
    assert.deepEqual(fixture.texts(), ["long"]);
    fixture.control.applying = undefined;
    ended();
    await fixture.loop.settled();
    assert.deepEqual(fixture.texts(), ["long", "a", "b", "c"]);
  });

  it("persists a new commit index with the next entries instead of in a write of its own", () => {
    const fixture = setUp();
    fixture.lead();
    fixture.propose("a");
    fixture.settle();
    assert.equal(fixture.log.batches.length, 1);
    const { committed } = fixture.raw;
    fixture.propose("b");
    fixture.settle();
    assert.equal(fixture.log.batches.length, 2);
    assert.equal(fixture.log.batches[1]?.hardState?.commit, committed);
  });

  it("starts an election after enough ticks and reports the new leader", () => {
    const fixture = setUp();
    fixture.raw.bootstrap([{ type: confChangeType.addNode, nodeId: ID, context: new Uint8Array(0) }]);
    fixture.loop.runCycle();
    fixture.settle();
    for (let i = 0; i < 20; i++) fixture.loop.tick();
    fixture.settle();
    assert.equal(fixture.raw.isLeader, true);
    assert.ok(fixture.counts.leaderChanges > 0);
  });

  it("passes confirmed ReadIndex results to its listener", () => {
    const fixture = setUp();
    fixture.lead();
    fixture.raw.readIndex(Buffer.from([5]));
    fixture.loop.wake();
    fixture.settle();
    assert.deepEqual(fixture.reads, [{ index: fixture.raw.committed, context: Buffer.from([5]) }]);
  });

  it("is not re-entered if a WAL write completes synchronously", () => {
    const fixture = setUp();
    fixture.lead();
    fixture.log.isInstant = true;
    fixture.propose("a");
    fixture.clock.runDeferred();
    assert.deepEqual(fixture.texts(), ["a"]);
    assert.equal(fixture.counts.cycles, 1);
  });

  it("yields to Node's event loop after 8 ms of work, and then continues", () => {
    const { core, requested } = alwaysReadyCore();
    const fixture = setUp({ raw: core, nowStepMs: 3 });
    fixture.loop.runCycle();
    assert.equal(requested.count, 3);
    fixture.loop.tick();
    assert.equal(requested.count, 3);
    let cycles = 0;
    fixture.clock.defer(() => {
      cycles = fixture.counts.cycles;
      fixture.loop.stop();
    });
    fixture.clock.runDeferred();
    assert.equal(cycles, 2);
  });

  it("drops applied entries from memory in batches of about 100", () => {
    const fixture = setUp();
    fixture.lead();
    for (let i = 0; i < 99; i++) fixture.propose("x");
    fixture.settle();
    const before = fixture.stable.firstIndex();
    assert.equal(before, 1);
    for (let i = 0; i < 10; i++) fixture.propose("y");
    fixture.settle();
    assert.equal(fixture.stable.firstIndex(), fixture.raw.committed + 1);
    fixture.propose("z");
    fixture.settle();
    assert.equal(fixture.texts().at(-1), "z");
  });

  it("keeps between 10 and 20 applied entries in memory if entriesKept is 10", () => {
    const fixture = setUp({ entriesKept: 10 });
    fixture.lead();
    const held: number[] = [];
    for (let i = 0; i < 60; i++) {
      fixture.propose("x");
      fixture.settle();
      held.push(fixture.raw.committed - fixture.stable.firstIndex() + 1);
    }
    assert.deepEqual([Math.min(...held.slice(10)), Math.max(...held)], [10, 20]);
  });

  it("handles no Ready while paused by the beforeReady failpoint, and one Ready each time it is resumed", async () => {
    const fixture = setUp();
    fixture.lead();
    const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    fixture.control.heldUp = first.promise;
    fixture.propose("a");
    fixture.raw.readIndex(Buffer.from("r"));
    fixture.settle();
    fixture.raw.tick = () => assert.fail("Raft must not tick while the loop is paused");
    fixture.loop.tick();
    fixture.loop.runCycle();
    assert.deepEqual([fixture.log.batches.length, fixture.reads.length], [0, 0]);
    fixture.control.heldUp = second.promise;
    first.resolve();
    await first.promise;
    fixture.settle();
    assert.deepEqual([fixture.log.batches.length, fixture.reads.length, fixture.texts()], [1, 1, []]);
    fixture.control.heldUp = undefined;
    second.resolve();
    await second.promise;
    assert.deepEqual(fixture.texts(), ["a"]);
  });

  it("stops permanently and reports the error once if applying throws", () => {
    const fixture = setUp();
    fixture.lead();
    fixture.control.applyFails = new Error("apply is broken");
    fixture.propose("a");
    fixture.clock.runDeferred();
    fixture.propose("b");
    fixture.clock.runDeferred();
    fixture.log.sync();
    assert.deepEqual(
      fixture.failures.map((error) => error.message),
      ["apply is broken"],
    );
    fixture.control.applyFails = undefined;
    const cycles = fixture.counts.cycles;
    fixture.log.sync();
    fixture.loop.tick();
    fixture.loop.wake();
    fixture.loop.runCycle();
    fixture.settle();
    assert.equal(fixture.counts.cycles, cycles);
    assert.deepEqual(fixture.texts(), []);
    assert.equal(fixture.failures.length, 1);
  });

  it("wraps a thrown value that is not an Error", () => {
    const fixture = setUp();
    fixture.lead();
    fixture.control.applyFails = "no error object";
    fixture.propose("a");
    fixture.settle();
    assert.equal(fixture.failures[0]?.message, "no error object");
  });

  it("sends appends to peers immediately, and responses only after the WAL write is durable", () => {
    const toPeer = { type: messageType.app, to: 8n };
    const response = { type: messageType.appResp, to: 9n } as Message;
    const toSelf = { type: messageType.appResp, to: ID } as Message;
    const entries = [{ term: 1, index: 1, type: entryType.normal, data: Buffer.from("a") }];
    const { core, stepped } = scriptedCore([[appendFor({ entries, responses: [response, toSelf] }), toPeer]]);
    const fixture = setUp({ raw: core });
    fixture.loop.runCycle();
    assert.deepEqual(fixture.sent, [toPeer]);
    assert.deepEqual(stepped, []);
    fixture.log.sync();
    assert.deepEqual(fixture.sent, [toPeer, response]);
    assert.deepEqual(stepped, [toSelf]);
  });

  it("applies and announces a committed membership change only after the commit index is on disk", () => {
    const hardState = { term: 1, vote: ID, commit: 3 };
    const entry = (index: number, type: Entry["type"] = entryType.normal): Entry => ({
      term: 1,
      index,
      type,
      data: Buffer.from("x"),
    });
    const change = {
      ...entry(2, entryType.confChange),
      data: encodeConfChange({ type: confChangeType.addNode, nodeId: 8n, context: new Uint8Array(0) }),
    };
    const apply = (...entries: Entry[]) => ({
      type: messageType.storageApply,
      to: LOCAL_APPLY,
      entries,
      responses: [],
    });
    const announcing = { type: messageType.app, to: 8n, commit: 3 };
    const other = { type: messageType.app, to: 8n, commit: 1 };
    const appended = { type: messageType.appResp, to: ID } as Message;
    const { core } = scriptedCore([
      [appendFor({ entries: [entry(1), change], responses: [appended] })],
      [announcing, other, appendFor({ hardState }), apply(entry(1), change)],
      [apply(entry(3))],
    ]);
    const fixture = setUp({ raw: Object.assign(core, { applyConfChange: () => emptyConfState }) });
    fixture.loop.runCycle();
    assert.deepEqual([fixture.applied, fixture.sent], [[], [other]]);
    assert.deepEqual(fixture.log.batches[1], { hardState, entries: [], isCommitAwaited: true });
    fixture.log.sync();
    assert.deepEqual([fixture.applied, fixture.sent], [[], [other]]);
    fixture.log.sync();
    assert.deepEqual(fixture.sent, [other, announcing]);
    assert.deepEqual(
      fixture.applied.map(({ index }) => index),
      [1, 2, 3],
    );
  });

  it("installs a snapshot before writing later entries, and resets the log to its index", async () => {
    const metadata = { index: 7, term: 2, confState: emptyConfState };
    const taken = { type: messageType.appResp, to: 9n } as Message;
    const hardState = { term: 2, vote: 0n, commit: 7 };
    const entries = [{ term: 2, index: 8, type: entryType.normal, data: Buffer.from("a") }];
    const { core } = scriptedCore([
      [appendFor({ snapshot: { metadata, data: new Uint8Array(0) }, hardState, responses: [taken] })],
      [appendFor({ entries })],
    ]);
    const fixture = setUp({ raw: core });
    let install = (): void => {};
    fixture.installs.start = () => new Promise((resolve) => (install = resolve));
    fixture.loop.runCycle();
    assert.deepEqual(fixture.log.batches, []);
    assert.equal(fixture.loop.isInstalling, true);
    install();
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(fixture.loop.isInstalling, false);
    assert.equal(fixture.stable.lastIndex(), 7);
    assert.equal(fixture.stable.term(7), 2);
    assert.deepEqual(fixture.sent, []);
    assert.deepEqual(fixture.log.batches[0], { hardState, entries: [] });
    fixture.log.sync();
    assert.deepEqual(fixture.sent, [taken]);
  });

  it("fails if a snapshot cannot be installed", async () => {
    const metadata = { index: 7, term: 2, confState: emptyConfState };
    const snapshot = { metadata, data: new Uint8Array(0) };
    const fixture = setUp({ raw: scriptedCore([[appendFor({ snapshot })]]).core });
    fixture.installs.start = () => Promise.reject(new Error("the file is corrupt"));
    fixture.loop.runCycle();
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(fixture.failures[0]?.message, "the file is corrupt");
  });

  it("limits the applied log entries that it keeps in memory to appliedLogBytesMax bytes", () => {
    const fixture = setUp();
    fixture.lead();
    const entryBytes = limits.appliedLogBytesMax / 4;
    for (let i = 0; i < 6; i++) {
      fixture.raw.propose(new Uint8Array(entryBytes));
      fixture.loop.wake();
      fixture.settle();
    }
    assert.equal(fixture.applied.length, 6);
    assert.equal(fixture.stable.sizeBytes, limits.appliedLogBytesMax);
    assert.equal(fixture.stable.lastIndex() - fixture.stable.firstIndex(), 3);
  });

  it("applies nothing after stop(), even if a write in flight completes", () => {
    const fixture = setUp();
    fixture.lead();
    fixture.propose("a");
    fixture.clock.runDeferred();
    fixture.loop.stop();
    fixture.log.sync();
    fixture.settle();
    assert.deepEqual(fixture.texts(), []);
    assert.deepEqual(fixture.failures, []);
  });
});
