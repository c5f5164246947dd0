import assert from "node:assert/strict";
import { EMPTY } from "../../../../../src/lib/bytes.ts";
import { createPrng, type Prng } from "../../../../../src/lib/prng.ts";
import type { Command } from "../../../../../src/server/state/index.ts";
import type { VersionedRecord } from "../../../../../src/server/storage/index.ts";
import { MemoryEngine } from "../../../../../src/server/storage/index.ts";
import { randomCommands } from "../../../../simulation/workload/commands.ts";
import { bytes, op, putOf, StoreDriver, txnOf } from "../../mvcc/store-fixture.ts";
import { compact, del, engines, put, QuotaFixture, remove, set, txn } from "./quota-fixture.ts";

const prefixes = ["key1", "key2", "key5", "\xff"];
const unreachable = { maxKeys: 1e9, maxHistoryBytes: 1e12 };

function sizeOf(records: readonly VersionedRecord[]): number {
  return records.reduce(
    (sum, { key, value, stamp }) => sum + 256 + key.length + value.length + (stamp?.note.length ?? 0),
    0,
  );
}

/** Computes the usage from all stored records. */
async function scan({ node: { kv } }: QuotaFixture, prefix: string) {
  const snapshot = kv.openSnapshot();
  const records: VersionedRecord[] = [];
  for await (const page of snapshot.pages) records.push(...page.filter(({ key }) => key.startsWith(prefix)));
  snapshot.close();
  const live = [...new Map(records.map((record) => [record.key, record])).values()].filter(
    (each) => !each.tombstone,
  );
  const history = records.filter((each) => !each.tombstone && each.modRevision > snapshot.compactRevision);
  return { keys: live.length, liveBytes: sizeOf(live), historyBytes: sizeOf(history) };
}

function randomRound(prng: Prng, revision: number): Command[] {
  const commands = randomCommands(prng, 40).filter(({ kind }) => kind !== "compaction");
  const prefix = () => prefixes[prng.below(prefixes.length)]!;
  for (const command of [
    set(prefix(), unreachable),
    set(prefix(), unreachable),
    remove(prefix()),
    put(`key1${prng.below(10)}`, "", { ignoreValue: true }),
    put(`\xff\xff${prng.below(3)}`, "last"),
    txn({ success: [op.txn({ success: [op.put("key2", "nested"), op.del("key15", "key17")] })] }),
    compact(revision - prng.below(30)),
  ])
    commands.splice(prng.below(commands.length), 0, command);
  return commands;
}

describe("The usage of a prefix", function () {
  this.timeout(120_000);

  for (const engine of engines) {
    it(`matches a full scan after random writes, expiries, compactions, quota changes and restarts (${engine} engine)`, async () => {
      let keysSeen = 0;
      for (let seed = 1; seed <= (process.env["METASTORE_FULL"] ? 50 : 1); seed++) {
        const fixture = await QuotaFixture.open(engine, seed);
        const prng = createPrng(seed);
        for (let round = 0; round < 8; round++) {
          await fixture.concurrently(randomRound(prng, fixture.node.kv.currentRevision));
          if (round % 3 === 1) await (prng.below(2) === 0 ? fixture.restart() : fixture.crash("torn"));
          // A count begins here, and the next commands are applied while it runs.
          void fixture.node.prefixQuotas.list();
          await fixture.concurrently([put("key10", "x"), del("key20", "key23"), put("key5", "y")]);
          if (round === 5) await fixture.pass(3_000);
          for (const { rule, isCounting: _, ...usage } of await fixture.statuses()) {
            const expected = await fixture.settle(scan(fixture, rule.prefix));
            assert.deepEqual(usage, expected, `seed ${seed}, round ${round}, prefix ${rule.prefix}`);
            keysSeen += usage.keys;
          }
        }
        assert.deepEqual(fixture.member.failures, []);
      }
      assert.ok(keysSeen > 20);
    });
  }

  it("keeps at most 256 rows of history, and overstates it by at most 1/64 after a compaction", async () => {
    const { store } = new StoreDriver(new MemoryEngine());
    store.usage.track([bytes("a")]);
    const usage = store.usage.find(bytes("a"))!;
    await store.usage.count(() => {});
    for (let i = 0; i < 5_000; i++) {
      store.put(putOf("a"));
      assert.ok(usage.history.rows.length <= 256);
    }
    for (let kept = 4_900; kept >= 0; kept -= 100) {
      store.compact(store.currentRevision - kept);
      const excess = usage.historyBytes - kept * 257;
      assert.ok(
        excess >= 0 && excess <= (kept === 0 ? 0 : (5_000 * 257) / 64),
        `${excess} with ${kept} puts`,
      );
    }
  });

  it("is counted in pages, and includes the writes and compactions in between", async () => {
    const { store } = new StoreDriver(new MemoryEngine());
    const success = Array.from({ length: 3_000 }, (_, i) => op.put(`a${1_000 + i}`));
    await store.txn(txnOf({ success }));
    store.usage.track([bytes("a")]);
    const counted = store.usage.count(() => {});
    await store.deleteRange({ key: bytes("a3999"), rangeEnd: EMPTY, prevKv: false });
    store.put(putOf("a3998", "1234"));
    store.compact(store.currentRevision - 1);
    await counted;
    const { keys, liveBytes, historyBytes } = store.usage.find(bytes("a"))!;
    assert.deepEqual([keys, liveBytes, historyBytes], [2_999, 2_999 * 261 + 4, 265]);
  });
});
