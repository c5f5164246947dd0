/** Tests the plan and the writes of `import` against a server with low limits, in the test's own process. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { Readable } from "node:stream";
import { formatErrorReport, toErrorReport } from "../../../src/cli/framework/errors/error-report.ts";
import { SpillFile } from "../../../src/cli/plans/index.ts";
import { stoppedError } from "../../../src/cli/plans/report.ts";
import { toSourceToken } from "../../../src/cli/transfer/formats/source.ts";
import { planImport, readEntries, SortedInput } from "../../../src/cli/transfer/index.ts";
import type { ImportOptions } from "../../../src/cli/transfer/plan.ts";
import * as library from "../../../src/client/index.ts";
import { Journal } from "../../../src/plan/journal.ts";
import type { Plan } from "../../../src/plan/plan.ts";
import { startCluster, startServer, type TestCluster } from "../../../src/testing/index.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";
import { write } from "../undo/fixture.ts";

describe("metastore import (loads keys from a file)", function () {
  this.timeout(60_000);
  let cluster: TestCluster;
  let store: { readonly client: library.MetaStoreClient };
  let spillFile: SpillFile;

  before(async () => {
    cluster = await startCluster({ members: 1, flags: { "max-txn-ops": 10, "max-request-bytes": 20_000 } });
    store = { client: cluster.connect({ timeoutMs: 30_000 }) };
    spillFile = new SpillFile();
  });
  beforeEach(() => store.client.delete(library.allKeys));
  after(async () => {
    spillFile.close();
    await cluster.close();
    cleanUp();
  });

  async function plan(
    records: readonly object[] | string,
    options: Partial<ImportOptions> = {},
    using = store,
  ): Promise<Plan> {
    const text =
      typeof records === "string" ? records : records.map((each) => JSON.stringify(each)).join("\n");
    const input = new SortedInput(spillFile, Buffer.from("p/"));
    await readEntries(Readable.from([Buffer.from(text)]), undefined, input);
    const defaults = { namespace: "", prunes: false, leases: "skip", onProgress() {} } as const;
    return (await planImport(using.client, input, { ...defaults, ...options })).plan;
  }
  const apply = (planned: Plan) => write(store.client, planned);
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

  it("keeps existing keys with --ignore-existing, including one that is created after the plan was made", async () => {
    await store.client.put("p/00", "newer");
    const planned = await plan(numbered(3, "old"), { ignoresExisting: true });
    await store.client.put("p/01", "hotfix");
    await apply(planned);
    const { kvs } = await store.client.kv.range(library.allKeys);
    assert.deepEqual(
      kvs.map((kv) => kv.string()),
      ["newer", "hotfix", "old"],
    );
  });

  it("reads fewer keys at a time if a response exceeds maxResponseBytes", async () => {
    await apply(await plan(numbered(20, "v".repeat(6_000))));
    const client = cluster.connect({ maxResponseBytes: 15_000, timeoutMs: 30_000 });
    await assert.rejects(client.kv.range(library.allKeys), { etcdCode: "responseTooLarge" });
    const transaction = client.txn({ then: [library.op.put("q", ""), library.op.get(library.allKeys)] });
    await assert.rejects(transaction, { etcdCode: "responseTooLarge", outcome: "unknown" });
    const { counts } = await plan(numbered(10), { prunes: true }, { client });
    assert.deepEqual([counts.overwrite, counts.delete], [10, 10]);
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
    const input = new SortedInput(spillFile, Buffer.alloc(0));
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
    assert.match(
      await reportOf(plan([{ key: "q", value: "" }])),
      /^2 Error: line 1: .* --prefix.*add --replace-prefix ''/s,
    );
  });

  it("rejects a nested key that collides with a flat key of another value", async () => {
    const report = await reportOf(plan('{"p/a/b": 1,\n"p/a": {"b": 2}}'));
    assert.match(report, /^2 Error: line 2: key "p\/a\/b" appears twice.*line 1/);
  });

  it("protects later changes from etcdctl's JSON in which jq has rounded the cluster ID", async () => {
    await store.client.put("p/a", "exported");
    const { header } = await store.client.kv.range("p/a");
    for (const key of ["p/a", "p/b"]) await store.client.put(key, "later");
    const { revision } = header;
    const kvs = [{ key: btoa("p/a"), value: btoa("edited"), mod_revision: revision }];
    const response = { header: { cluster_id: Number(header.clusterId), revision }, kvs };
    assert.equal((await plan([response], { prunes: true })).counts.conflict, 2);
  });

  it("refuses to delete keys with --prune if the input is empty or was truncated by --limit", async () => {
    assert.match(await reportOf(plan("", { prunes: true })), /has no keys/);
    const response = { revision: 5, count: 9, more: true, kvs: numbered(1) };
    assert.match(await reportOf(plan([response], { prunes: true })), /only a part/);
  });

  it("accepts an empty mapping or array with --force, but never an input without content", async () => {
    await store.client.put("p/a", "v");
    const forced = { prunes: true, acceptsEmpty: true };
    for (const text of ["", " \n", "# note\n", "---\n"])
      assert.match(await reportOf(plan(text, forced)), /^3 .*has no keys.*del --prefix/s);
    for (const text of ["{}", "[]", "---\n{}\n"]) assert.equal((await plan(text, forced)).counts.delete, 1);
  });

  it("accepts an input that is marked as truncated (more: true) only with --partial", async () => {
    const records = [{ key: "p/a", value: "1", more: true }];
    assert.match(await reportOf(plan(records)), /^2 Error: .*only a part/);
    assert.equal((await plan(records, { acceptsPartial: true })).counts.create, 1);
  });

  it("skips the keys that another client wrote after the comparison, and writes the others", async () => {
    for (const each of ["p/01", "p/old"]) await store.client.put(each, "before");
    const planned = await plan(numbered(3), { prunes: true });
    for (const key of ["p/00", "p/01", "p/old"]) await store.client.put(key, "theirs");
    assert.deepEqual(await apply(planned), [
      "conflict p/00",
      "conflict p/01",
      "create p/02",
      "conflict p/old",
    ]);
  });

  /** Returns the records of an export. Without `hasVersions`, they record as little as a YAML export does. */
  async function exported(hasVersions: boolean, { client } = store) {
    const { header, kvs } = await client.kv.range(library.allKeys);
    const sourceOf = (kv: library.KeyValue) => toSourceToken(header, hasVersions ? kv.message : undefined);
    return kvs.map((kv) => ({ key: kv.keyString(), value: kv.string(), source: sourceOf(kv) }));
  }

  for (const hasVersions of [true, false]) {
    it(`keeps what changed after an export ${hasVersions ? "with" : "without"} versions, unless it is forced`, async () => {
      for (const key of ["changed", "deleted", "edited", "removed"]) await store.client.put(`p/${key}`, "1");
      const [changed, deleted, edited] = await exported(hasVersions);
      const records = [changed!, deleted!, { ...edited, value: "2" }, { ...edited, key: "p/new" }];
      for (const key of ["p/changed", "p/created"]) await store.client.put(key, "theirs");
      await store.client.delete("p/deleted");
      assert.deepEqual(await apply(await plan(records, { prunes: true })), [
        "conflict p/changed",
        "conflict p/deleted",
        "overwrite p/edited",
        "create p/new",
        "conflict p/created",
        "delete p/removed",
      ]);
      const forced = await plan(records, { prunes: true, overridesConflicts: true });
      assert.deepEqual(await apply(forced), ["overwrite p/changed", "create p/deleted", "delete p/created"]);
    });
  }

  it("keeps the keys of a cluster that has another timeline, or has not reached the exported revision", async () => {
    await store.client.put("p/b", "theirs");
    const { revision } = await store.client.put("p/a", "theirs");
    const { header } = await store.client.kv.range("p/a");
    const recreated = { ...header, timelineId: "0000000000000001" };
    for (const source of [
      toSourceToken(recreated, { key: "p/a", modRevision: revision }),
      toSourceToken(recreated),
      toSourceToken({ ...header, revision: revision + 1 }),
    ]) {
      const planned = await plan([{ key: "p/a", value: "old", source }], { prunes: true });
      assert.deepEqual(await apply(planned), ["conflict p/a", "conflict p/b"]);
    }
  });

  it("still distinguishes changed from unchanged keys after a forced recovery that kept the exported revision", async () => {
    const dataDir = join(temporaryFolder(), "data");
    const original = await startServer({ dataDir });
    const client = original.connect();
    for (const key of ["p/changed", "p/kept"]) await client.put(key, "1");
    const records = (await exported(true, { client })).map((record) => ({ ...record, value: "2" }));
    await client.put("p/changed", "theirs");
    await original.close();
    const recovered = await startServer({ dataDir, flags: { "force-new-cluster": true } });
    try {
      const using = { client: recovered.connect() };
      const outcomes = await write(using.client, await plan(records, {}, using));
      assert.deepEqual(outcomes, ["conflict p/changed", "overwrite p/kept"]);
    } finally {
      await recovered.close();
    }
  });

  it("creates the keys of another cluster with the same ID, unless they were deleted here", async () => {
    await store.client.put("p/deleted", "v");
    await store.client.delete("p/deleted");
    const { header } = await store.client.kv.range("p/a");
    const records = ["p/deleted", "p/unheard-of"].map((key) => {
      const kv = { key, modRevision: 2 };
      return { key, value: "v", source: toSourceToken({ ...header, timelineId: "0000000000000001" }, kv) };
    });
    assert.deepEqual(await apply(await plan(records)), ["conflict p/deleted", "create p/unheard-of"]);
  });

  it("reports that the transaction in flight may have been applied if the connection is closed", async () => {
    const client = cluster.connect();
    const journal = new Journal(await plan(numbered(32)));
    const onProgress = (): void => void setImmediate(() => client.destroy());
    const written = write(client, journal, { onProgress }).catch((error) => {
      throw stoppedError(error, journal, undefined, undefined);
    });
    assert.match(
      await reportOf(written),
      /8 created, .* 8 unknown, 16 not written yet; .* may have been applied/,
    );
  });

  it("stops after the transaction in flight when it is told to, and can continue", async () => {
    const journal = new Journal(await plan(numbered(32)));
    const stopped = new AbortController();
    await assert.rejects(
      write(store.client, journal, { stop: stopped.signal, onProgress: () => stopped.abort() }),
    );
    const { create, pending, unknown } = journal.counts();
    assert.deepEqual([create, pending, unknown, (await keys()).length], [8, 24, 0, 8]);
    await write(store.client, journal);
    assert.deepEqual([journal.counts().create, (await keys()).length], [32, 32]);
  });

  it("neither overwrites nor prunes a key that has a lease in the store", async () => {
    const { id } = await store.client.leases.grant(600);
    for (const key of ["p/00", "p/lock"]) await store.client.put(key, "held", { lease: id });
    assert.deepEqual(await apply(await plan(numbered(1), { prunes: true })), [
      "leased p/00",
      "leased p/lock",
    ]);
  });

  it("skips, ignores or keeps the leases in the input, as --leases says", async () => {
    const { id } = await store.client.leases.grant(600);
    const records = [{ key: "p/a", value: "v", lease: id.toString(16) }];
    assert.deepEqual(await apply(await plan(records)), ["leased p/a"]);
    await apply(await plan(records, { leases: "ignore" }));
    assert.equal((await store.client.get("p/a"))?.lease, 0n);
    await apply(await plan(records, { leases: "keep" }));
    assert.equal((await store.client.get("p/a"))?.lease, id);
    const planned = await plan([{ ...records[0], key: "p/b" }, ...numbered(1)], { leases: "keep" });
    await store.client.leases.revoke(id);
    assert.deepEqual(await apply(planned), ["create p/00", "leased p/b"]);
    assert.match(
      await reportOf(plan(records, { leases: "keep" })),
      /^2 Error: line 1: lease \w+ does not exist/,
    );
  });
});
