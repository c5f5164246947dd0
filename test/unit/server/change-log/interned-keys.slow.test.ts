/** Only Node 26 and later intern the keys of a Map, so only there can this test fail. `key-table.ts` explains the cost. */

import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { createRangeRequest, type RequestOp } from "../../../../src/codec/index.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { ChangeLogFixture, under } from "./change-log-fixture.ts";

const TRANSACTIONS = 50;
const PUTS = 100;

function putOf(key: string): RequestOp {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  return { case: "put", request: { key: fromUtf8(key), value: EMPTY, lease: 0n, ...flags } };
}

describe("The keys of a member with the memory engine", () => {
  before(() => setFlagsFromString("--allow-natives-syntax"));
  after(() => setFlagsFromString("--no-allow-natives-syntax"));

  it("are not interned by writes, a compaction or the change log", async () => {
    const isInterned = runInNewContext("(key) => %IsInternalizedString(key)") as (key: string) => boolean;
    // A string that has been interned refers to its copy, until a garbage collection replaces it.
    const collect = runInNewContext("() => %CollectGarbage(0)") as () => void;

    // The fixture's own writes would put the keys into the Maps of its model.
    const fixture = await ChangeLogFixture.start();
    const { cluster } = fixture;
    const { node } = cluster.leader;
    for (let txn = 0; txn < TRANSACTIONS; txn++) {
      const success = Array.from({ length: PUTS }, (_, put) => putOf(`key/${txn}/${put}`));
      await cluster.settle(
        node.proposer.propose({ kind: "txn", request: { compare: [], success, failure: [] } }),
      );
    }
    await fixture.compact(node.kv.currentRevision);
    await cluster.settle(node.kv.compactionFinished());
    assert.equal(node.changeLog.savedRevision, node.kv.currentRevision);

    collect();
    const { kvs } = await node.kv.range({ ...createRangeRequest(), ...under("key/") });
    assert.equal(kvs.length, TRANSACTIONS * PUTS);
    assert.equal(kvs.filter(({ key }) => isInterned(key)).length, 0);
  });
});
