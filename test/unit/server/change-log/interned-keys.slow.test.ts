/** V8 interns the keys of a Map. `key-table.ts` explains the cost. */

import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { createRangeRequest, type RequestOp } from "../../../../src/codec/index.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import type { ScriptedMember } from "../../../simulation/members/scripted-cluster.ts";
import { ChangeLogFixture, frequentSnapshots, under } from "./change-log-fixture.ts";

const TRANSACTIONS = 50;
const PUTS = 100;
const LEASE_ID = 1n;

function putOf(key: string, lease = 0n): RequestOp {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false };
  return { case: "put", request: { key: fromUtf8(key), value: EMPTY, lease, ...flags } };
}

/** Writes one leased key, and then many without a lease. The fixture's own writes would put them into the Maps of its model. */
async function startWithKeys(): Promise<ChangeLogFixture> {
  const fixture = await ChangeLogFixture.start({ settings: frequentSnapshots });
  const { cluster } = fixture;
  const { proposer } = cluster.leader.node;
  const commit = (success: RequestOp[]) =>
    cluster.settle(proposer.propose({ kind: "txn", request: { compare: [], success, failure: [] } }));
  await cluster.settle(proposer.propose({ kind: "leaseGrant", id: LEASE_ID, ttl: 100_000, leaseTimeMs: 0 }));
  await commit([putOf("leased", LEASE_ID)]);
  for (let txn = 0; txn < TRANSACTIONS; txn++)
    await commit(Array.from({ length: PUTS }, (_, put) => putOf(`key/${txn}/${put}`)));
  return fixture;
}

async function countInternedKeys({ node }: ScriptedMember): Promise<number> {
  const isInterned = runInNewContext("(key) => %IsInternalizedString(key)") as (key: string) => boolean;
  // A string that has been interned refers to its copy, until a garbage collection replaces it.
  runInNewContext("%CollectGarbage(0)");
  const { kvs } = await node.kv.range(createRangeRequest(under("key/")));
  assert.equal(kvs.length, TRANSACTIONS * PUTS);
  return kvs.filter(({ key }) => isInterned(key)).length;
}

describe("The keys without a lease of a member with the memory engine", () => {
  before(() => setFlagsFromString("--allow-natives-syntax"));
  after(() => setFlagsFromString("--no-allow-natives-syntax"));

  it("are not interned by writes, a compaction or the change log", async () => {
    const fixture = await startWithKeys();
    const { cluster } = fixture;
    const { kv, changeLog } = cluster.leader.node;
    await fixture.compact(kv.currentRevision);
    await cluster.settle(kv.compactionFinished());
    assert.equal(changeLog.savedRevision, kv.currentRevision);
    assert.equal(await countInternedKeys(cluster.leader), 0);
  });

  it("are not interned when a snapshot that also has a leased key is loaded", async () => {
    const fixture = await startWithKeys();
    await fixture.cluster.pass(1_000);
    assert.equal(await countInternedKeys(await fixture.restart(1n, "clean")), 0);
  });
});
