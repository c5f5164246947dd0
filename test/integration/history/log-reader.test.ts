/** Checks the reader behind `log` against a member in this process, with limits that small histories exceed. */

import assert from "node:assert/strict";
import { PastStore } from "../../../src/cli/past/past-store.ts";
import { parseChoice } from "../../../src/cli/undo/index.ts";
import { type Detail, type LogEntry, LogReader } from "../../../src/cli/undo/log-reader.ts";
import { allKeys, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { limits } from "../../../src/lib/limits.ts";
import { watchCatchUpLimits } from "../../../src/server/watch/catch-up.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { selectChoice } from "../../../src/undo/index.ts";

const lineOf = ({ revision, counts }: LogEntry): string =>
  `${revision} +${counts.created} ~${counts.changed} -${counts.deleted}`;

describe("LogReader", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let root: MetaStoreClient;
  let store: MetaStoreClient;
  let testNumber = 0;
  const readers: LogReader[] = [];
  const put = async (key: string, value = ""): Promise<number> => (await store.put(key, value)).revision;

  async function open(
    options: { rev?: string; prefixes?: string[]; detail?: Detail } = {},
  ): Promise<LogReader> {
    const { prefixes = [], detail = "summary" } = options;
    const pastStore = await PastStore.open({ client: store });
    const choice = parseChoice(
      prefixes.map((each) => Buffer.from(each)),
      options,
    );
    const selection = await selectChoice(pastStore, choice);
    readers.push(new LogReader(pastStore, { selection, detail, onExcluded: assert.fail }));
    return readers.at(-1)!;
  }

  async function list(reader: LogReader): Promise<string[]> {
    const lines: string[] = [];
    for await (const entry of reader.newestFirst()) lines.push(lineOf(entry));
    return lines;
  }

  before(async () => {
    cluster = await startCluster();
    root = cluster.connect({ timeoutMs: 60_000 });
  });
  beforeEach(() => {
    store = cluster.connect({ timeoutMs: 60_000, namespace: `${testNumber++}/` });
  });
  afterEach(() => {
    Object.assign(watchCatchUpLimits, { revisionBytesMax: limits.watchRevisionBytesMax });
    for (const reader of readers.splice(0)) reader.close();
  });
  after(() => cluster?.close());

  it("lists each revision of several prefixes once, newest first, across several pages", async () => {
    const expected: string[] = [];
    for (let index = 0; index < 50; index++) {
      const { header } = await store.txn({
        then: [op.put(`b/${index}`, ""), op.put(`a/${index}`, ""), op.put("c", "")],
      });
      expected.unshift(
        `${await put(`${"ab"[index % 2]}/single${index}`)} +1 ~0 -0`,
        `${header.revision} +2 ~0 -0`,
      );
    }
    assert.deepEqual(await list(await open({ prefixes: ["a/", "b/"] })), expected);
  });

  it("lists and follows a revision that is too large for a watch", async () => {
    const from = (await store.txn({ then: [op.put("a/1", ""), op.put("a/2", ""), op.put("b", "")] })).header
      .revision;
    const entries = (await open()).follow(0, { onLive: () => undefined, onInterrupted: assert.fail });
    await entries.next();
    Object.assign(watchCatchUpLimits, { revisionBytesMax: 1 });
    const change = store.txn({ then: [op.delete(prefix("a/")), op.put("b", ""), op.put("c", "")] });
    const to = (await change).header.revision;
    assert.deepEqual(await list(await open()), [`${to} +1 ~1 -2`, `${from} +3 ~0 -0`]);
    assert.equal(lineOf((await entries.next()).value!), `${to} +1 ~1 -2`);
    await entries.return();
  });

  it("holds only part of a large revision in memory, and yields all of it in groups", async () => {
    for (const key of ["a", "b", "c"]) await put(key, "v".repeat(600_000));
    const { revision } = await store.delete(allKeys);
    const reader = await open({ rev: String(revision), detail: "patch" });
    const entry = (await reader.newestFirst().next()).value!;
    const groups = [...reader.groupsOf(entry)].map((group) =>
      group.map(({ key, before }) => `${key} ${before?.value.length}`),
    );
    assert.deepEqual([entry.changes.length, groups], [1, [["a 600000", "b 600000"], ["c 600000"]]]);
  });

  it("continues in the change log if a compaction happens between two pages", async () => {
    const written = await Promise.all(Array.from({ length: 300 }, () => put("k")));
    const reader = await open();
    const revisions: number[] = [];
    for await (const { revision } of reader.newestFirst())
      if (revisions.push(revision) === 1) await root.kv.compact(revision, { physical: true });
    assert.deepEqual([revisions, reader.gaps], [written.sort((left, right) => right - left), []]);
  });
});
