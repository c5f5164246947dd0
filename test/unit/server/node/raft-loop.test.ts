import assert from "node:assert/strict";
import { createDeferred } from "../../../../src/lib/async/deferred.ts";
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
  const counts = { turns: 0, leaderChanges: 0 };
  const world = {
    applyFails: undefined as unknown,
    applying: undefined as Promise<void> | undefined,
    heldUp: undefined as Promise<void> | undefined,
  };
  const consensus = new RaftLoop({
    raw,
    stable,
    writer: log,
    clock,
    appliedLogBytesMax: limits.appliedLogBytesMax,
    sink: {
      applyCommitted(entries) {
        if (world.applyFails !== undefined) throw world.applyFails;
        for (const entry of entries) {
          applied.push(entry);
          if (entry.type === entryType.confChange) raw.applyConfChange(decodeConfChange(entry.data));
        }
        return world.applying;
      },
      readIndexConfirmed: (states) => reads.push(...states),
      leaderChanged: () => {
        counts.leaderChanges++;
      },
      beforeCycle: () => {
        counts.turns++;
      },
      beforeReady: () => world.heldUp,
      send: (messages) => sent.push(...messages),
      sendSnapshot: (message) => sent.push(message),
      install: (metadata) => installs.start(metadata),
    },
    memberId: ID,
    durableCommit: 0,
    changeIndex: 0,
    entriesKept: () => options.entriesKept ?? 0,
    onFailure: (error) => failures.push(error),
  });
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
    consensus.runCycle();
    settle();
    raw.campaign();
    consensus.wake();
    settle();
    assert.equal(raw.isLeader, true);
    applied.length = 0;
    log.batches.length = 0;
    counts.turns = 0;
  };
  const propose = (text: string): void => {
    raw.propose(Buffer.from(text));
    consensus.wake();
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
    world,
    consensus,
    texts,
    settle,
    lead,
    propose,
  };
}

/** Returns a fake RawNode that always has an empty Ready. */
function stubbornCore(): { core: RawNode; readonly asked: { count: number } } {
  const asked = { count: 0 };
  const core = {
    hasReady: () => true,
    outgoing: (messages: readonly Message[]) => messages,
    ready: () => {
      asked.count++;
      return { softState: undefined, readStates: [], messages: [] };
    },
    tick: () => {},
  } as unknown as RawNode;
  return { core, asked };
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

describe("RaftLoop", () => {
  it("handles all proposals of one event-loop iteration in one cycle with one WAL write", () => {
    const world = setUp();
    world.lead();
    for (const text of ["a", "b", "c"]) world.propose(text);
    assert.equal(world.counts.turns, 0);
    world.clock.runDeferred();
    assert.equal(world.counts.turns, 1);
    assert.deepEqual(
      world.log.batches.map((batch) => batch.entries.length),
      [3],
    );
  });

  it("ignores incoming messages after stop()", () => {
    const { core, stepped } = scriptedCore([]);
    const { consensus } = setUp({ raw: core });
    const heartbeat = { type: messageType.heartbeat, from: 9n, to: ID } as Message;
    consensus.receive([heartbeat]);
    consensus.stop();
    consensus.receive([heartbeat]);
    assert.deepEqual(stepped, [heartbeat]);
  });

  it("applies entries in order, and only after they are durable", () => {
    const world = setUp();
    world.lead();
    world.propose("a");
    world.clock.runDeferred();
    world.propose("b");
    world.clock.runDeferred();
    assert.deepEqual(world.texts(), []);
    world.log.sync();
    assert.deepEqual(world.texts(), ["a"]);
    world.settle();
    assert.deepEqual(world.texts(), ["a", "b"]);
  });

  it("applies the queued batches after an asynchronous apply finishes", async () => {
    const world = setUp();
    world.lead();
    let ended = (): void => {};
    world.world.applying = new Promise((resolve) => (ended = resolve));
    for (const text of ["long", "a", "b", "c"]) {
      world.propose(text);
      world.settle();
    }
    assert.deepEqual(world.texts(), ["long"]);
    world.world.applying = undefined;
    ended();
    await world.consensus.settled();
    assert.deepEqual(world.texts(), ["long", "a", "b", "c"]);
  });

  it("persists a new commit index with the next entries instead of in a write of its own", () => {
    const world = setUp();
    world.lead();
    world.propose("a");
    world.settle();
    assert.equal(world.log.batches.length, 1);
    const { committed } = world.raw;
    world.propose("b");
    world.settle();
    assert.equal(world.log.batches.length, 2);
    assert.equal(world.log.batches[1]?.hardState?.commit, committed);
  });

  it("starts an election after enough ticks and reports the new leader", () => {
    const world = setUp();
    world.raw.bootstrap([{ type: confChangeType.addNode, nodeId: ID, context: new Uint8Array(0) }]);
    world.consensus.runCycle();
    world.settle();
    for (let i = 0; i < 20; i++) world.consensus.tick();
    world.settle();
    assert.equal(world.raw.isLeader, true);
    assert.ok(world.counts.leaderChanges > 0);
  });

  it("passes confirmed read states to its sink", () => {
    const world = setUp();
    world.lead();
    world.raw.readIndex(Buffer.from([5]));
    world.consensus.wake();
    world.settle();
    assert.deepEqual(world.reads, [{ index: world.raw.committed, context: Buffer.from([5]) }]);
  });

  it("does not start a nested cycle if a write completes synchronously", () => {
    const world = setUp();
    world.lead();
    world.log.isInstant = true;
    world.propose("a");
    world.clock.runDeferred();
    assert.deepEqual(world.texts(), ["a"]);
    assert.equal(world.counts.turns, 1);
  });

  it("yields to the event loop after 8 ms and continues in the next cycle", () => {
    const { core, asked } = stubbornCore();
    const world = setUp({ raw: core, nowStepMs: 3 });
    world.consensus.runCycle();
    assert.equal(asked.count, 3);
    world.consensus.tick();
    assert.equal(asked.count, 3);
    let turns = 0;
    world.clock.defer(() => {
      turns = world.counts.turns;
      world.consensus.stop();
    });
    world.clock.runDeferred();
    assert.equal(turns, 2);
  });

  it("drops applied entries from memory once there are more than 100", () => {
    const world = setUp();
    world.lead();
    for (let i = 0; i < 99; i++) world.propose("x");
    world.settle();
    const before = world.stable.firstIndex();
    assert.equal(before, 1);
    for (let i = 0; i < 10; i++) world.propose("y");
    world.settle();
    assert.equal(world.stable.firstIndex(), world.raw.committed + 1);
    world.propose("z");
    world.settle();
    assert.equal(world.texts().at(-1), "z");
  });

  it("keeps between entriesKept and twice that many applied entries, even for a small value", () => {
    const world = setUp({ entriesKept: 10 });
    world.lead();
    const held: number[] = [];
    for (let i = 0; i < 60; i++) {
      world.propose("x");
      world.settle();
      held.push(world.raw.committed - world.stable.firstIndex() + 1);
    }
    assert.deepEqual([Math.min(...held.slice(10)), Math.max(...held)], [10, 20]);
  });

  it("pauses writes, reads and ticks at the beforeReady failpoint, and processes one Ready per release", async () => {
    const world = setUp();
    world.lead();
    const [first, second] = [createDeferred<void>(), createDeferred<void>()];
    world.world.heldUp = first.promise;
    world.propose("a");
    world.raw.readIndex(Buffer.from("r"));
    world.settle();
    world.raw.tick = () => assert.fail("Raft must not tick while the loop is paused");
    world.consensus.tick();
    world.consensus.runCycle();
    assert.deepEqual([world.log.batches.length, world.reads.length], [0, 0]);
    world.world.heldUp = second.promise;
    first.resolve();
    await first.promise;
    world.settle();
    assert.deepEqual([world.log.batches.length, world.reads.length, world.texts()], [1, 1, []]);
    world.world.heldUp = undefined;
    second.resolve();
    await second.promise;
    assert.deepEqual(world.texts(), ["a"]);
  });

  it("stops permanently and reports the error once if applying throws", () => {
    const world = setUp();
    world.lead();
    world.world.applyFails = new Error("apply is broken");
    world.propose("a");
    world.clock.runDeferred();
    world.propose("b");
    world.clock.runDeferred();
    world.log.sync();
    assert.deepEqual(
      world.failures.map((error) => error.message),
      ["apply is broken"],
    );
    world.world.applyFails = undefined;
    const turns = world.counts.turns;
    world.log.sync();
    world.consensus.tick();
    world.consensus.wake();
    world.consensus.runCycle();
    world.settle();
    assert.equal(world.counts.turns, turns);
    assert.deepEqual(world.texts(), []);
    assert.equal(world.failures.length, 1);
  });

  it("wraps a thrown value that is not an Error", () => {
    const world = setUp();
    world.lead();
    world.world.applyFails = "no error object";
    world.propose("a");
    world.settle();
    assert.equal(world.failures[0]?.message, "no error object");
  });

  it("sends appends to peers immediately, and responses only after the WAL write is durable", () => {
    const toPeer = { type: messageType.app, to: 8n };
    const answer = { type: messageType.appResp, to: 9n } as Message;
    const toSelf = { type: messageType.appResp, to: ID } as Message;
    const entries = [{ term: 1, index: 1, type: entryType.normal, data: Buffer.from("a") }];
    const { core, stepped } = scriptedCore([[appendFor({ entries, responses: [answer, toSelf] }), toPeer]]);
    const world = setUp({ raw: core });
    world.consensus.runCycle();
    assert.deepEqual(world.sent, [toPeer]);
    assert.deepEqual(stepped, []);
    world.log.sync();
    assert.deepEqual(world.sent, [toPeer, answer]);
    assert.deepEqual(stepped, [toSelf]);
  });

  it("neither announces nor applies a membership change before its commit index is durable", () => {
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
    const telling = { type: messageType.app, to: 8n, commit: 3 };
    const other = { type: messageType.app, to: 8n, commit: 1 };
    const appended = { type: messageType.appResp, to: ID } as Message;
    const { core } = scriptedCore([
      [appendFor({ entries: [entry(1), change], responses: [appended] })],
      [telling, other, appendFor({ hardState }), apply(entry(1), change)],
      [apply(entry(3))],
    ]);
    const world = setUp({ raw: Object.assign(core, { applyConfChange: () => emptyConfState }) });
    world.consensus.runCycle();
    assert.deepEqual([world.applied, world.sent], [[], [other]]);
    assert.deepEqual(world.log.batches[1], { hardState, entries: [], isCommitAwaited: true });
    world.log.sync();
    assert.deepEqual([world.applied, world.sent], [[], [other]]);
    world.log.sync();
    assert.deepEqual(world.sent, [other, telling]);
    assert.deepEqual(
      world.applied.map(({ index }) => index),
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
    const world = setUp({ raw: core });
    let install = (): void => {};
    world.installs.start = () => new Promise((resolve) => (install = resolve));
    world.consensus.runCycle();
    assert.deepEqual(world.log.batches, []);
    assert.equal(world.consensus.isInstalling, true);
    install();
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(world.consensus.isInstalling, false);
    assert.equal(world.stable.lastIndex(), 7);
    assert.equal(world.stable.term(7), 2);
    assert.deepEqual(world.sent, []);
    assert.deepEqual(world.log.batches[0], { hardState, entries: [] });
    world.log.sync();
    assert.deepEqual(world.sent, [taken]);
  });

  it("fails if a snapshot cannot be installed", async () => {
    const metadata = { index: 7, term: 2, confState: emptyConfState };
    const snapshot = { metadata, data: new Uint8Array(0) };
    const world = setUp({ raw: scriptedCore([[appendFor({ snapshot })]]).core });
    world.installs.start = () => Promise.reject(new Error("the file is corrupt"));
    world.consensus.runCycle();
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(world.failures[0]?.message, "the file is corrupt");
  });

  it("keeps at most appliedLogBytesMax of applied entries in memory, even if they are few", () => {
    const world = setUp();
    world.lead();
    const entryBytes = limits.appliedLogBytesMax / 4;
    for (let i = 0; i < 6; i++) {
      world.raw.propose(new Uint8Array(entryBytes));
      world.consensus.wake();
      world.settle();
    }
    assert.equal(world.applied.length, 6);
    assert.equal(world.stable.sizeBytes, limits.appliedLogBytesMax);
    assert.equal(world.stable.lastIndex() - world.stable.firstIndex(), 3);
  });

  it("applies nothing after stop(), even if a write in flight completes", () => {
    const world = setUp();
    world.lead();
    world.propose("a");
    world.clock.runDeferred();
    world.consensus.stop();
    world.log.sync();
    world.settle();
    assert.deepEqual(world.texts(), []);
    assert.deepEqual(world.failures, []);
  });
});
