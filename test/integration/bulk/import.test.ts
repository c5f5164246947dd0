/** Tests the plan and the writes of `import` against a server with low limits, in the test's own process. */

import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { formatErrorReport, toErrorReport } from "../../../src/cli/errors/error-report.ts";
import {
  applyPlan,
  makePlan,
  type Plan,
  readEntries,
  SortedInput,
  Spool,
} from "../../../src/cli/transfer/index.ts";
import type { PlanOptions, Store } from "../../../src/cli/transfer/plan.ts";
import * as library from "../../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";

describe("metastore import (loads keys from a file)", function () {
  this.timeout(60_000);
  let cluster: TestCluster;
  let store: Store;
  let spool: Spool;

  before(async () => {
    cluster = await startCluster({ members: 1, flags: { "max-txn-ops": 10, "max-request-bytes": 20_000 } });
    store = { client: cluster.connect({ timeoutMs: 30_000 }), library };
    spool = new Spool();
  });
  beforeEach(() => store.client.delete(library.allKeys));
  after(async () => {
    spool.close();
    await cluster.close();
  });

  async function plan(
    records: readonly object[] | string,
    options: Partial<PlanOptions> = {},
    using = store,
  ): Promise<Plan> {
    const text =
      typeof records === "string" ? records : records.map((each) => JSON.stringify(each)).join("\n");
    const input = new SortedInput(spool, Buffer.from("p/"));
    await readEntries(Readable.from([Buffer.from(text)]), undefined, input);
    return makePlan(using, input, {
      prunes: false,
      leases: "ignore",
      recordsBefore: false,
      onProgress() {},
      ...options,
    });
  }
  const apply = (planned: Plan) => applyPlan(store, planned, () => undefined);
  const numbered = (count: number, value = "v") =>
    Array.from({ length: count }, (_, index) => ({ key: `p/${String(index).padStart(2, "0")}`, value }));
  const keys = async () => (await store.client.kv.range(library.allKeys)).kvs.map((kv) => kv.keyString());
  const reportOf = (work: Promise<unknown>) =>
    work.then(
      () => assert.fail("the import succeeded"),
      (error: unknown) => `${toErrorReport(error).exitCode} ${formatErrorReport(toErrorReport(error))}`,
    );

  it("splits its transactions to fit the server's limits on operations and bytes", async () => {
    await apply(await plan(numbered(50, "v".repeat(6_000))));
    assert.equal((await keys()).length, 50);
  });

  it("reads fewer keys at a time if a response exceeds responseBytesMax", async () => {
    await apply(await plan(numbered(20, "v".repeat(6_000))));
    const client = cluster.connect({ responseBytesMax: 15_000, timeoutMs: 30_000 });
    await assert.rejects(client.kv.range(library.allKeys), { etcdCode: "responseTooLarge" });
    const write = client.txn().do(library.op.put("q", ""), library.op.range(library.allKeys));
    await assert.rejects(write.commit(), { etcdCode: "responseTooLarge", outcome: "unknown" });
    const { counts } = await plan(numbered(10), { prunes: true, recordsBefore: true }, { client, library });
    assert.deepEqual([counts.update, counts.delete], [10, 10]);
  });

  it("writes nothing if the last entry is too large for the server", async () => {
    const planned = await plan([...numbered(30), { key: "p/z", value: "v".repeat(20_000) }]);
    assert.match(await reportOf(apply(planned)), /^2 Error: line 31: key "p\/z" .* too large/);
    assert.deepEqual(await keys(), []);
  });

  it("accepts identical duplicates, and names both lines of conflicting ones", async () => {
    assert.equal((await plan([...numbered(2), ...numbered(2)])).counts.create, 2);
    assert.match(
      await reportOf(plan([...numbered(2), ...numbered(1, "w")])),
      /^2 Error: line 3: .* in line 1/,
    );
  });

  it("sorts an input that is too large for one in-memory batch, and finds duplicate keys across batches", () => {
    const input = new SortedInput(spool, Buffer.alloc(0));
    const keyOf = (index: number): string => String(index).padStart(3, "0").padEnd(100_000);
    const add = (index: number, value: string) =>
      input.add({ key: Buffer.from(keyOf(index)), value: Buffer.from(value), origin: input.count + 1 });
    for (let index = 0; index < 200; index++) add((index * 37) % 200, "v");
    assert.deepEqual(
      [...input].map(({ key }) => Number(key)),
      [...Array(200).keys()],
    );
    add(0, "w");
    assert.throws(() => [...input], /^UsageError: line 201: .* in line 1$/);
  });

  it("deletes keys with --prune only under the given prefix, and rejects input keys outside that prefix", async () => {
    for (const key of ["p", "p/00", "p/old", "p0"]) await store.client.put(key, "v");
    await apply(await plan(numbered(2), { prunes: true }));
    assert.deepEqual(await keys(), ["p", "p/00", "p/01", "p0"]);
    assert.match(await reportOf(plan([{ key: "q", value: "" }])), /^2 Error: line 1: .* --prefix/);
  });

  it("refuses to delete keys with --prune if the input is empty or was truncated by --limit", async () => {
    assert.match(await reportOf(plan("", { prunes: true })), /has no keys/);
    const response = { revision: 5, count: 9, more: true, kvs: numbered(1) };
    assert.match(await reportOf(plan([response], { prunes: true })), /only a part/);
  });

  it("accepts an input that is marked as truncated (more: true) only with --partial", async () => {
    const records = [{ key: "p/a", value: "1", more: true }];
    assert.match(await reportOf(plan(records)), /^2 Error: .*only a part/);
    assert.equal((await plan(records, { acceptsPartial: true })).counts.create, 1);
  });

  for (const [action, key] of [
    ["create", "p/00"],
    ["update", "p/01"],
    ["prune", "p/old"],
  ] as const) {
    it(`does not ${action} a key that another client wrote after the import compared it with the input`, async () => {
      for (const each of ["p/01", "p/old"]) await store.client.put(each, "before");
      const planned = await plan(numbered(2), { prunes: true });
      await store.client.put(key, "theirs");
      assert.match(
        await reportOf(apply(planned)),
        new RegExp(`^6 Error: .* "${key}" .*; nothing was written`),
      );
      assert.equal((await store.client.get(key))?.string(), "theirs");
    });
  }

  it("reports exactly what it wrote before a conflict", async () => {
    const planned = await plan(numbered(32));
    await store.client.put("p/20", "theirs");
    assert.match(
      await reportOf(apply(planned)),
      /16 of 32 changes were written .* the last one was the put of "p\/15"/,
    );
    assert.deepEqual(await keys(), [...numbered(16).map(({ key }) => key), "p/20"]);
  });

  it("reports that the transaction in flight may have been applied if the connection is closed", async () => {
    const client = cluster.connect();
    const closeSoon = (): void => void setImmediate(() => client.destroy());
    const report = await reportOf(applyPlan({ client, library }, await plan(numbered(32)), closeSoon));
    assert.match(
      report,
      /8 of 32 changes were written .* from the put of "p\/08" to the put of "p\/15", may have been/,
    );
  });

  it("ignores, skips or keeps the leases in the input, as --leases says", async () => {
    const { id } = await store.client.leases.grant(600);
    const records = [{ key: "p/a", value: "v", lease: id.toString(16) }];
    assert.equal((await plan(records, { leases: "skip" })).counts.skipped, 1);
    const ignoring = await plan(records);
    await apply(ignoring);
    assert.deepEqual([ignoring.leasesDropped, (await store.client.get("p/a"))?.lease], [1, 0n]);
    await apply(await plan(records, { leases: "keep" }));
    assert.equal((await store.client.get("p/a"))?.lease, id);
    await store.client.leases.revoke(id);
    assert.match(
      await reportOf(plan(records, { leases: "keep" })),
      /^2 Error: line 1: lease \w+ does not exist/,
    );
  });
});
