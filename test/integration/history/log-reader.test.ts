/** Checks the reader behind `log` against a member in this process, with limits that small histories exceed. */

import assert from "node:assert/strict";
import { type LogEntry, type LogQuery, LogReader, logLimits } from "../../../src/cli/log/log-reader.ts";
import { allKeys, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { limits } from "../../../src/lib/limits.ts";
import { watchCatchUpLimits } from "../../../src/server/watch/catch-up.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";

const lineOf = ({ summary: { revision, counts } }: LogEntry): string =>
  `${revision} +${counts.created} ~${counts.changed} -${counts.deleted}`;

describe("LogReader", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let root: MetaStoreClient;
  let store: ReturnType<MetaStoreClient["namespace"]>;
  let testNumber = 0;
  const open = (query: Partial<LogQuery> = {}, small: Partial<typeof logLimits> = {}): LogReader =>
    new LogReader(store, { target: allKeys, detail: "summary", ...query }, { ...logLimits, ...small });
  const put = async (key: string, value = ""): Promise<number> => (await store.put(key, value)).revision;

  async function list(reader: LogReader, to: number, from = 1): Promise<string[]> {
    const lines: string[] = [];
    for await (const entry of reader.newestFirst(from, to)) lines.push(lineOf(entry));
    return lines;
  }

  before(async () => {
    cluster = await startCluster();
    root = cluster.connect({ timeoutMs: 60_000 });
  });
  beforeEach(() => {
    store = root.namespace(`${testNumber++}/`);
  });
  afterEach(() => Object.assign(watchCatchUpLimits, { revisionBytesMax: limits.watchRevisionBytesMax }));
  after(() => cluster?.close());

  it("lists each revision once, newest first, even if the windows and batches overflow", async () => {
    const expected: string[] = [];
    for (let index = 0; index < 20; index++) {
      expected.unshift(`${await put(`k${index}`)} +1 ~0 -0`);
      if (index % 3 === 0) await root.put("unrelated", "");
    }
    const to = await put("after", "");
    const small = { firstWindowRevisions: 2, windowBytesMax: 3_000, batchRevisionsMax: 2 };
    assert.deepEqual(await list(open({}, small), to - 1), expected);
  });

  it("leaves out changes to leased keys, but not a change that adds or removes a lease", async () => {
    const { id: lease } = await root.leases.grant(600);
    const created = await put("config");
    await store.put("lock", "", { lease });
    await store.put("lock", "renewed", { lease });
    const attached = (await store.put("config", "", { lease })).revision;
    const detached = await put("config");
    const { revision: to } = await store.delete("lock");
    const reader = open();
    const expected = [`${detached} +0 ~1 -0`, `${attached} +0 ~1 -0`, `${created} +1 ~0 -0`];
    assert.deepEqual([await list(reader, to), reader.leasedCount], [expected, 3]);
    assert.deepEqual(await list(open({ hasLeased: true, isDeletionRequired: true }), to), [`${to} +0 ~0 -1`]);
  });

  it("lists and follows a revision that is too large for a watch", async () => {
    const from = (await store.txn().do(op.put("a/1", ""), op.put("a/2", ""), op.put("b", "")).commit()).header
      .revision;
    const entries = open().follow(from, { onLive: () => undefined, onInterrupted: assert.fail });
    await entries.next();
    Object.assign(watchCatchUpLimits, { revisionBytesMax: 1 });
    const change = store.txn().do(op.delete(prefix("a/")), op.put("b", ""), op.put("c", ""));
    const to = (await change.commit()).header.revision;
    assert.deepEqual(await list(open(), to, from), [`${to} +1 ~1 -2`, `${from} +3 ~0 -0`]);
    assert.equal(lineOf((await entries.next()).value), `${to} +1 ~1 -2`);
    await entries.return(undefined as never);
  });

  it("holds only part of a large revision, and reads all of it again in groups", async () => {
    for (const key of ["a", "b", "c"]) await put(key, "v".repeat(600_000));
    const { revision } = await store.delete(allKeys);
    const reader = open({ detail: "patch" });
    const { summary } = (await reader.newestFirst(revision, revision).next()).value!;
    const groups: string[][] = [];
    for await (const group of reader.allChanges(summary))
      groups.push(group.map(({ key, before }) => `${key} ${before?.value.length}`));
    assert.deepEqual([summary.omitted, groups], [1, [["a 600000", "b 600000"], ["c 600000"]]]);
  });

  it("ends at a compaction that happens between two windows, and lists the compaction revision", async () => {
    await put("k");
    const [compacted, , to] = [await put("k"), await put("k"), await put("k")];
    const reader = open({}, { firstWindowRevisions: 1 });
    const revisions: number[] = [];
    for await (const { summary } of reader.newestFirst(1, to))
      if (revisions.push(summary.revision) === 1) await root.kv.compact(compacted, { physical: true });
    assert.deepEqual([revisions, reader.compactRevision], [[to, to - 1, compacted], compacted]);
  });
});
