import assert from "node:assert/strict";
import type { TxnRequest, TxnResponse } from "../../../../src/codec/index.ts";
import { Lessor } from "../../../../src/server/lease/index.ts";
import { Store } from "../../../../src/server/mvcc/index.ts";
import { Applier } from "../../../../src/server/node/applier.ts";
import { entryType } from "../../../../src/server/raft/index.ts";
import { type Command, encodeCommand, StateMachine } from "../../../../src/server/state/index.ts";
import { DiskEngine } from "../../../../src/server/storage/index.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { applyingNode } from "../../../simulation/members/log-member.ts";
import { createState, digestOf } from "../../../simulation/members/state-member.ts";
import { compareOf, deleteOf, op, putOf, txnOf, yieldControl } from "../mvcc/store-fixture.ts";

/** The values add up to 8 times the size limit of a response, and 16 times `LOADED_BYTES_MAX`. */
const KEYS = 200;
const VALUE_BYTES = 4_000;
const READ_BYTES_MAX = 100_000;
const LOADED_BYTES_MAX = 50_000;
const incarnation = { proposer: 1n, incarnationId: 7 };
const value = "v".repeat(VALUE_BYTES);
const keyOf = (i: number): string => `k${String(i).padStart(3, "0")}`;
const keys = Array.from({ length: KEYS }, (_, i) => keyOf(i));

const txn = (request: Partial<TxnRequest>): Command => ({ kind: "txn", request: txnOf(request) });

/**
 * Creates a state machine with the disk engine, and a reference with the memory engine that gets the same
 * commands.
 */
async function setUp() {
  const database = new SimDiskDatabase({ seed: 1 });
  const engine = await DiskEngine.open({
    database,
    cacheSizeBytes: 0,
    readBytesMax: READ_BYTES_MAX,
    yieldControl,
    onFailure: (error) => assert.fail(error),
  });
  const lessor = new Lessor();
  const state = new StateMachine(new Store({ engine, leases: lessor, yieldControl }), lessor);
  const results: unknown[] = [];
  const node = applyingNode(state, incarnation, ([, result]) => results.push(result));
  node.proposer.beginIncarnation = () => assert.fail("the log has no later incarnation");
  const applier = new Applier(node);
  const reference = createState();
  let index = 0;
  /** Applies the commands to both state machines and checks that their digests match. */
  const apply = async (commands: readonly Command[], by = incarnation): Promise<unknown[]> => {
    results.length = 0;
    const entries = commands.map((command) => {
      const id = { ...by, sequence: ++index };
      return { term: 1, index, type: entryType.normal, data: encodeCommand(id, command) };
    });
    await applier.applyEntries(entries);
    for (const command of commands) await reference.apply(command);
    await engine.sync();
    assert.equal(await digestOf(state), await digestOf(reference));
    return [...results];
  };
  await apply(keys.map((key) => ({ kind: "put", request: putOf(key, value) })));
  return { state, engine, apply };
}

/** Records, for each prefetch, how many requests were loaded and how many were made. */
function watchLoads({ loader }: DiskEngine): (readonly [loaded: number, wanted: number])[] {
  const loads: (readonly [number, number])[] = [];
  const { load } = loader;
  loader.load = async (readSet) => {
    const loaded = await load(readSet);
    loads.push([loaded, readSet.length]);
    return loaded;
  };
  return loads;
}

describe("Applier with the disk engine and commands that access more data than fits in memory", () => {
  it("loads the old values from disk a few at a time when many puts overwrite large values", async () => {
    const { engine, apply } = await setUp();
    const loads = watchLoads(engine);
    await apply(keys.map((key) => ({ kind: "put", request: putOf(key, "small") })));
    const most = Math.max(...loads.map(([loaded]) => loaded));
    assert.ok(most <= 33 && most * VALUE_BYTES > LOADED_BYTES_MAX, `${most} keys in one batch`);
    assert.ok(loads.length >= KEYS / 33);
    await engine.close();
  });

  it("applies a transaction whose puts need many large old values because they set ignoreValue or prevKv", async () => {
    const { engine, apply } = await setUp();
    const success = keys.slice(0, 100).map((key) => op.put(key, "", { ignoreValue: true }));
    const [first] = (await apply([txn({ success })])) as [TxnResponse];
    assert.equal(first.responses.length, 100);
    const giveBack = keys.slice(0, 100).map((key) => op.put(key, "small", { prevKv: true }));
    const [second] = await apply([txn({ success: giveBack })]);
    assert.match(String(second), /was applied, but its response is too large/);
    await engine.close();
  });

  it("checks the write buffer before each command that copies a value", async () => {
    const { engine, apply } = await setUp();
    const loads = watchLoads(engine);
    const copy: Command = { kind: "put", request: putOf("k000", "", { ignoreValue: true }) };
    const nested = txn({ success: [op.txn({ success: [op.put("k000", "", { ignoreValue: true })] })] });
    await apply([copy, copy, nested, nested]);
    assert.deepEqual(loads, Array(4).fill([1, 1]));
    await engine.close();
  });

  it("bounds the copies of a transaction at the same byte as the memory engine, also after a snapshot", async () => {
    const { state, engine } = await setUp();
    const restored = createState();
    const [snapshot, restore] = [state.openSnapshot(), restored.beginRestore()];
    for await (const chunk of snapshot.chunks) await restore.load(chunk);
    snapshot.close();
    await restore.prepare();
    restore.finish();
    const copy = txn({ success: keys.map((key) => op.put(key, "", { ignoreValue: true })) });
    const copiedBytes = KEYS * VALUE_BYTES;
    const bound = BigInt(state.sizeBytes + copiedBytes);
    await engine.loader.load(state.prefetchRequests(copy));
    for (const each of [state, restored]) {
      const applyWithin = async (bytesMax: bigint) =>
        await each.apply(copy, true, each === restored, undefined, undefined, bytesMax);
      await assert.rejects(applyWithin(bound - 1n), { code: "noSpace", copiedBytes });
      await applyWithin(bound);
      assert.equal(each.store.stats().records, 2 * KEYS);
    }
    await engine.close();
  });

  it("compares, deletes and counts a large range in one transaction", async () => {
    const { state, engine, apply } = await setUp();
    const compare = [
      compareOf("k", { rangeEnd: "l" as never, target: 3, union: { case: "value", value: value as never } }),
    ];
    const request = { compare, success: [op.del("k", "l"), op.put("after", "1")], failure: [op.put("no")] };
    const [result] = (await apply([txn(request)])) as [TxnResponse];
    assert.equal(result.succeeded, true);
    const [deleted] = result.responses;
    assert.ok(deleted?.case === "deleteRange" && deleted.response.deleted === KEYS);
    assert.equal(state.store.stats().liveKeys, 1);
    await engine.close();
  });

  it("applies a transaction's writes but returns an error if the response would be too large", async () => {
    const { state, engine, apply } = await setUp();
    const lost = /was applied, but its response is too large/;
    const { currentRevision } = state.store;
    assert.match(
      String(await apply([txn({ success: [op.put("a"), op.range("k", { rangeEnd: "l" })] })])),
      lost,
    );
    const keysOnly = op.range("k", { rangeEnd: "l", keysOnly: true });
    const [result] = (await apply([txn({ success: [op.put("a"), keysOnly] })])) as [TxnResponse];
    assert.ok(result.responses[1]?.case === "range" && result.responses[1].response.kvs.length === KEYS);
    const deletion: Command = txn({ success: [{ case: "deleteRange", request: deleteOf("k", "l", true) }] });
    assert.match(String(await apply([deletion])), lost);
    assert.equal(state.store.currentRevision, currentRevision + 3);
    await engine.close();
  });

  it("skips the range reads in a transaction that another member proposed, because no local client needs the result", async () => {
    const { engine, apply } = await setUp();
    const loads = watchLoads(engine);
    const success = [op.put("a"), op.range("k", { rangeEnd: "l" })];
    assert.deepEqual(await apply([txn({ success })], { proposer: 2n, incarnationId: 7 }), []);
    assert.ok(loads.every(([loaded, wanted]) => loaded === wanted));
    await engine.close();
  });
});
