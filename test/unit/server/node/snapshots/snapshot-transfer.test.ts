import assert from "node:assert/strict";
import { EMPTY, fromUtf8 } from "../../../../../src/lib/bytes.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { SnapshotTransfer } from "../../../../../src/server/node/snapshots/snapshot-transfer.ts";
import { emptyConfState, type Message, messageType } from "../../../../../src/server/raft/index.ts";
import { makeMessage } from "../../../../../src/server/raft/messages.ts";
import { encodeStateChunk, type StateChunk } from "../../../../../src/server/state/index.ts";
import { applyTo, createState } from "../../../../simulation/members/state-member.ts";
import { partialNode } from "../../../../support/partial-node.ts";
import { putRequest } from "../node-fixture.ts";

const metadata = { index: 9, term: 2, confState: emptyConfState };
const message = makeMessage({
  type: messageType.snap,
  to: 1n,
  from: 2n,
  term: 2,
  snapshot: { metadata, data: new Uint8Array(0) },
});

async function* stream(chunks: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for (const chunk of chunks) yield chunk;
}

function setUp() {
  const events: string[] = [];
  const state = createState();
  const stored: Uint8Array[] = [];
  const sent: Message[] = [];
  const logged: string[] = [];
  const fixture = {
    committed: 5,
    term: 0,
    writeFails: false,
    freeBytes: Number.POSITIVE_INFINITY,
    hold: undefined as Promise<void> | undefined,
    invalidReason: undefined as string | undefined,
    validateMessage: (): string | undefined => fixture.invalidReason,
  };
  const node = partialNode({
    log: { ...silentLogger, info: (text) => void logged.push(`${text} at ${state.appliedIndex}`) },
    network: {
      sendSnapshot: (each, _state, contentBytes) => {
        sent.push(each);
        events.push(`sent, ${contentBytes} bytes and more`);
      },
    },
    state,
    snapshots: {
      write: async (_metadata, chunks, requiredBytes = 0) => {
        if (requiredBytes > fixture.freeBytes) throw new Error("disk full");
        for await (const chunk of chunks) stored.push(chunk);
        await fixture.hold;
        if (fixture.writeFails) throw new Error("disk full");
        events.push("stored");
        return 1;
      },
      open: async () => ({ chunks: stream(stored) }),
      removeBefore: async () =>
        assert.fail("old files must be removed by the snapshotter, in the background"),
    },
    wal: {
      appendSnapshotRecord: async ({ index }) => void events.push(`marked ${index}`),
      release: (index) => events.push(`released ${index}`),
    },
    snapshotter: {
      pauseFor: async (work: () => Promise<void>) => {
        await work();
        events.push("resumed");
      },
      removeBefore: (index: number) => void events.push(`removed before ${index}`),
    },
    raft: fixture,
    raftLoop: { receive: ([each]) => events.push(`stepped ${each?.snapshot?.metadata.index}`) },
    durable: { sync: async () => void events.push("synced") },
    snapshotInstalled: () =>
      events.push(`restored ${state.appliedIndex}, revision ${state.store.currentRevision}`),
  });
  const transfer = new SnapshotTransfer(node);
  return { transfer, events, state, sent, logged, fixture };
}

function otherState(): Uint8Array[] {
  const other = createState();
  for (let i = 0; i < 3; i++) applyTo(other, { kind: "put", request: putRequest("a", `${i}`) });
  const snapshot = other.openSnapshot();
  const chunks = [...(snapshot.chunks as Iterable<Buffer>)];
  snapshot.close();
  return chunks;
}

describe("Transfer of Raft snapshots between members", () => {
  it("sends a snapshot of the latest applied state, even if Raft asked for a snapshot at an earlier index", () => {
    const { transfer, sent, events, state } = setUp();
    applyTo(state, { kind: "put", request: putRequest("key", "value") });
    state.beginEntry({ index: 12, term: 2 });
    transfer.send(message);
    assert.deepEqual(events, ["sent, 8 bytes and more"]);
    assert.equal(sent[0]?.snapshot?.metadata.index, 12);
    assert.equal(sent[0]?.to, message.to);
  });

  it("stores a received snapshot before passing its message to Raft", async () => {
    const { transfer, events } = setUp();
    await transfer.receive(message, stream(otherState()));
    assert.deepEqual(events, ["stored", "stepped 9"]);
  });

  it("rejects a snapshot that fits on the disk as a file but could not be installed in the database", async () => {
    const { transfer, events, fixture } = setUp();
    fixture.freeBytes = 2_000;
    await assert.rejects(transfer.receive(message, stream(otherState()), 1_000), /disk full/);
    assert.deepEqual(events, []);
  });

  it("does not store a received snapshot if the receiver has already committed the snapshot's index", async () => {
    const { transfer, events, fixture } = setUp();
    fixture.committed = 9;
    await transfer.receive(message, stream(otherState()));
    assert.deepEqual(events, ["stepped 9"]);
  });

  it("stops receiving without an error if the member catches up from the log meanwhile", async () => {
    const { transfer, events, fixture } = setUp();
    let read = 0;
    async function* slow(): AsyncGenerator<Uint8Array> {
      for (const chunk of [...otherState(), ...otherState()]) {
        read++;
        yield chunk;
        fixture.committed = 9;
      }
    }
    await transfer.receive(message, slow());
    assert.deepEqual(events, ["stepped 9"]);
    assert.equal(read, 2);
  });

  it("stops receiving if the sender's term has ended", async () => {
    const { transfer, events, fixture } = setUp();
    async function* slow(): AsyncGenerator<Uint8Array> {
      for (const chunk of [...otherState(), ...otherState()]) {
        yield chunk;
        fixture.term = message.term + 1;
      }
    }
    await transfer.receive(message, slow());
    assert.deepEqual(events, ["stepped 9"]);
  });

  it("abandons a stalled transfer from the old leader when a new leader sends a snapshot", async () => {
    const { transfer, events, fixture } = setUp();
    async function* silent(): AsyncGenerator<Uint8Array> {
      yield otherState()[0]!;
      await new Promise(() => {});
    }
    const first = transfer.receive(message, silent());
    await new Promise((resolve) => setImmediate(resolve));
    fixture.term = message.term + 1;
    await transfer.receive({ ...message, from: 3n, term: fixture.term }, stream(otherState()));
    await first;
    assert.deepEqual(events, ["stepped 9", "stored", "stepped 9"]);
  });

  it("receives one snapshot at a time, and does not pass a failed one to Raft", async () => {
    const { transfer, events, fixture } = setUp();
    let release = (): void => {};
    fixture.hold = new Promise((resolve) => (release = resolve));
    fixture.writeFails = true;
    const first = assert.rejects(transfer.receive(message, stream(otherState())), /disk full/);
    await assert.rejects(transfer.receive(message, stream([])), /another snapshot/);
    release();
    await first;
    assert.deepEqual(events, []);
    fixture.writeFails = false;
    await transfer.receive(message, stream(otherState()));
    assert.deepEqual(events, ["stored", "stepped 9"]);
  });

  it("records a received snapshot in the WAL and restores the state from it before deleting old files", async () => {
    const { transfer, events, state } = setUp();
    applyTo(state, { kind: "put", request: putRequest("gone", "1") });
    await transfer.receive(message, stream(otherState()));
    events.length = 0;
    await transfer.install(metadata);
    assert.deepEqual(events, [
      "marked 9",
      "restored 9, revision 4",
      "synced",
      "released 9",
      "resumed",
      "removed before 9",
    ]);
    assert.equal(state.store.stats().liveKeys, 1);
  });

  it("logs the same messages as etcd while it installs a received snapshot", async () => {
    const { transfer, logged } = setUp();
    await transfer.receive(message, stream(otherState()));
    await transfer.install(metadata);
    assert.deepEqual(logged.slice(1), [
      "applySnapshot: opened snapshot backend at 0",
      "applied snapshot at 9",
    ]);
  });

  it("rejects a snapshot message without snapshot metadata", async () => {
    const { transfer } = setUp();
    const bare = makeMessage({ type: messageType.snap, to: 1n, from: 2n });
    await assert.rejects(transfer.receive(bare, stream([])), /has no snapshot metadata/);
  });
  it("does not store a snapshot that is malformed or whose message Raft would reject", async () => {
    const { transfer, events, fixture } = setUp();
    const meta = {
      currentRevision: 4,
      compactRevision: 0,
      finishedCompactRevision: 0,
      leaseTimeMs: 0,
      alarms: [],
      members: [],
      removed: [],
      clusterVersion: 0,
      appliedSequences: [],
      keyErasures: [],
      excluded: undefined,
      auth: EMPTY,
      pendingVoters: [],
    };
    const record = {
      key: fromUtf8("a"),
      value: fromUtf8("b"),
      lease: 0n,
      version: 1,
      sub: 0,
      tombstone: false,
      createRevision: 5,
      modRevision: 5,
    };
    const chunk = (each: Partial<StateChunk>): Buffer =>
      encodeStateChunk({ meta: undefined, leases: [], records: [], ...each });
    const invalid: readonly (readonly [Uint8Array[], RegExp])[] = [
      [[], /is empty/],
      [[Buffer.from([1, 2, 3])], /out of range/],
      [
        otherState()
          .slice(1)
          .concat(chunk({ records: [record] })),
        /does not begin with its metadata/,
      ],
      [[...otherState(), chunk({ meta })], /twice/],
      [[chunk({ meta, records: [record] })], /newer than the snapshot's revision/],
      [[chunk({ meta: { ...meta, compactRevision: 9 } })], /inconsistent revisions/],
    ];
    for (const [chunks, reason] of invalid) {
      await assert.rejects(transfer.receive(message, stream(chunks)), {
        name: "DecodeError",
        message: reason,
      });
    }
    fixture.invalidReason = "invalid term";
    await assert.rejects(transfer.receive(message, stream(otherState())), /invalid term/);
    assert.deepEqual(events, []);
  });
});
