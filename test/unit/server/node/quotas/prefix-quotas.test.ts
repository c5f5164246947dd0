import assert from "node:assert/strict";
import { compareResult, compareTarget } from "../../../../../src/codec/index.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { defaultConfig } from "../../../../../src/server/config/index.ts";
import { Pending } from "../../../../../src/server/util/pending.ts";
import { createState } from "../../../../simulation/members/state-member.ts";
import { failReads, stub, type TestNode } from "../../../../support/test-node.ts";
import { compareOf, op } from "../../mvcc/store-fixture.ts";
import { compact, del, engines, put, QuotaFixture, remove, set, txn } from "./quota-fixture.ts";

const [OK, EXCEEDED] = ["ok", "quotaExceeded"];
const exists = (key: string) => [
  compareOf(key, { result: compareResult.greater, target: compareTarget.version }),
];
const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));
const countOf = (outcomes: readonly string[], wanted: string) =>
  outcomes.filter((each) => each === wanted).length;
/** Returns a value with which a key of three bytes counts as `costBytes`. */
const costing = (costBytes: number): string => "v".repeat(costBytes - 256 - 3);

for (const engine of engines) {
  describe(`The quota of a prefix (${engine} engine)`, function () {
    this.timeout(60_000);
    let fixture: QuotaFixture;

    beforeEach(async () => {
      fixture = await QuotaFixture.open(engine);
    });

    afterEach(() => {
      assert.deepEqual(fixture.member.failures, []);
      assert.deepEqual(fixture.node.state.alarms.list(), []);
    });

    it("rejects new keys but admits updates, deletes and other prefixes if it is set below the usage", async () => {
      await fixture.inOrder(put("a/1"), put("a/2"), put("a/3"), set("a/", { maxKeys: 2 }));
      assert.deepEqual(
        await fixture.inOrder(put("a/4"), put("a/1", "new"), put("a0"), put("a"), del("a/1"), put("a/1")),
        [EXCEEDED, OK, OK, OK, OK, EXCEEDED],
      );
      assert.deepEqual(await fixture.inOrder(del("a/2"), put("a/4"), put("a/5"), remove("a/"), put("a/5")), [
        OK,
        OK,
        EXCEEDED,
        OK,
        OK,
      ]);
    });

    it("lets existing keys grow to 110% of the limit on bytes, and always lets them shrink", async () => {
      await fixture.inOrder(set("a/", { maxLiveBytes: 1_000 }));
      const sizes = [1_001, 1_000, 1_101, 1_100];
      assert.deepEqual(await fixture.inOrder(...sizes.map((size) => put("a/1", costing(size)))), [
        EXCEEDED,
        OK,
        EXCEEDED,
        OK,
      ]);
      await fixture.inOrder(set("a/", { maxLiveBytes: 300 }));
      assert.deepEqual(await fixture.inOrder(put("a/1", costing(900)), put("a/1", costing(901))), [
        OK,
        EXCEEDED,
      ]);
    });

    it("charges a put with ignore_value for the value that it repeats, until a compaction", async () => {
      await fixture.inOrder(set("a/", { maxHistoryBytes: 30_000 }));
      const repeats = times(10, () => put("a/1", "", { ignoreValue: true }));
      const outcomes = await fixture.concurrently([put("a/1", costing(10_000)), ...repeats]);
      assert.deepEqual(outcomes, [OK, OK, OK, ...times(8, () => EXCEEDED)]);
      assert.deepEqual(await fixture.inOrder(compact(fixture.node.kv.currentRevision), repeats[0]!), [
        OK,
        OK,
      ]);
    });

    it("admits exactly the limit out of concurrent writes, even immediately after a crash", async () => {
      await fixture.inOrder(set("a/", { maxKeys: 30 }));
      assert.equal(countOf(await fixture.concurrently(times(20, (i) => put(`a/${i}`))), OK), 20);
      await fixture.crash();
      const outcomes = await fixture.concurrently(times(20, (i) => put(`a/new${i}`)));
      assert.deepEqual([countOf(outcomes, OK), countOf(outcomes, EXCEEDED)], [10, 10]);
    });

    it("rejects a transaction only if the branches that it takes put under the full prefix", async () => {
      await fixture.inOrder(put("a/1"), put("a/2"), put("b"), set("a/", { maxHistoryBytes: 1 }));
      const toggle = { compare: exists("a/1"), success: [op.del("a/1")], failure: [op.put("a/1")] };
      assert.deepEqual(await fixture.concurrently([txn(toggle), txn(toggle)]), [OK, EXCEEDED]);
      const nested = (key: string) =>
        txn({ success: [op.del("b"), op.txn({ ...toggle, compare: exists(key), success: [op.del(key)] })] });
      const { currentRevision } = fixture.node.kv;
      assert.deepEqual(
        await fixture.inOrder(nested("a/1"), txn({ failure: [op.txn({ success: [op.put("a/3")] })] })),
        [EXCEEDED, EXCEEDED],
      );
      assert.equal(fixture.node.kv.currentRevision, currentRevision);
      assert.deepEqual(await fixture.inOrder(nested("a/2")), [OK]);
      await fixture.crash();
      assert.equal((await fixture.statuses())[0]?.keys, 0);
    });
  });
}

describe("PrefixQuotas", function () {
  this.timeout(60_000);

  it("counts only the costlier branch of a transaction, for each prefix separately", async () => {
    const fixture = await QuotaFixture.open("memory");
    await fixture.inOrder(set("a/", { maxKeys: 2 }), set("\xff", { maxKeys: 1 }));
    const both = [op.put("a/1"), op.put("a/2"), op.put("\xff\xff")];
    assert.deepEqual(
      await fixture.inOrder(
        txn({ success: [...both, op.put("\xff")] }),
        txn({ success: both, failure: both }),
      ),
      [EXCEEDED, OK],
    );
    await fixture.inOrder(del("a/2", "\0"));
    assert.deepEqual(
      (await fixture.statuses()).map(({ keys }) => keys),
      [1, 0],
    );
  });

  it("keeps at most a tenth of a limit in flight, and makes the other writes wait", async () => {
    const fixture = await QuotaFixture.open("memory");
    await fixture.inOrder(set("a/", { maxKeys: 50 }), put("a/0"));
    let pendingMax = 0;
    fixture.node.kv.onCommit(() => {
      pendingMax = Math.max(pendingMax, fixture.node.proposals.pending);
    });
    assert.equal(countOf(await fixture.concurrently(times(40, (i) => put(`a/${i}`))), OK), 40);
    assert.equal(pendingMax, 5);
  });

  it("keeps a proposal with an unknown outcome in flight until the member has caught up", async () => {
    const fixture = await QuotaFixture.open("memory");
    await fixture.inOrder(set("a/", { maxKeys: 10 }), put("a/0"));
    const heal = failReads(fixture.node as TestNode, new RequestError("timeout"));
    const lost = new Pending<unknown>();
    fixture.node.prefixQuotas.submit(put("a/1"), 0, undefined, () => lost);
    lost.reject(new RequestError("timeout"));
    const waiting = fixture.outcomeOf(put("a/2"));
    await fixture.pass(fixture.node.requestTimeoutMs + 200);
    assert.equal(await waiting, "tooManyRequests");
    heal();
    assert.deepEqual(await fixture.inOrder(put("a/2")), [OK]);
  });

  it("catches up before it rejects a write, in case another member has applied a delete", async () => {
    const fixture = await QuotaFixture.open("memory");
    await fixture.inOrder(set("a/", { maxKeys: 1 }), put("a/1"));
    stub(fixture.node.reads, { waitForReadIndex: async () => void (await fixture.outcomeOf(del("a/1"))) });
    assert.deepEqual(await fixture.inOrder(put("a/2")), [OK]);
  });

  it("limits the memory of the writes that wait for one prefix, without affecting others", async () => {
    const memory = { ...defaultConfig().memory, proposalBytes: 400_000 };
    const fixture = await QuotaFixture.open("memory", 1, { settings: { memory } });
    await fixture.inOrder(set("a/", { maxKeys: 1 }), set("b/", { maxKeys: 2 }), put("a/1"));
    const flood = times(20, () => put("a/1", "v".repeat(10_000)));
    const outcomes = await fixture.concurrently([...flood, put("b/1"), put("b/2"), del("a/2")]);
    assert.deepEqual(outcomes, [...times(8, () => OK), ...times(12, () => "tooManyRequests"), OK, OK, OK]);
  });

  it("rejects the waiting writes when the member stops", async () => {
    const fixture = await QuotaFixture.open("memory");
    stub(fixture.node.kv.usage, { count: () => Promise.withResolvers<void>().promise });
    await fixture.inOrder(set("a/", { maxKeys: 1 }));
    const waiting = fixture.outcomeOf(put("a/1"));
    await fixture.pass(50);
    await fixture.settle(fixture.member.close());
    assert.equal(await waiting, "tooManyRequests");
  });
});

describe("Quotas", () => {
  const one = { maxKeys: 1 };

  it("rejects an empty or long prefix, a rule without a limit, an overlap and the removal of an unknown rule", () => {
    const state = createState();
    state.apply(set("a/b/", one));
    for (const [command, code] of [
      [set("", one), "quotaInvalid"],
      [set("x".repeat(limits.quotaPrefixBytesMax + 1), one), "quotaInvalid"],
      [set("x", {}), "quotaInvalid"],
      [set("a/", one), "quotaOverlap"],
      [set("a/b/c", one), "quotaOverlap"],
      [remove("a/"), "quotaNotFound"],
    ] as const)
      assert.throws(() => state.apply(command), { code });
    assert.equal(state.quotas.stored?.rules.length, 1);
  });

  it("rejects a further prefix at the limit on rules, but still replaces a rule", () => {
    const state = createState();
    const rules = times(limits.quotasMax, (i) => set(`${i}/`, one).request);
    state.quotas.restore({ rules });
    assert.throws(() => state.apply(set("x", one)), { code: "quotasTooMany" });
    state.apply(set("0/", { maxKeys: 2 }));
  });
});
