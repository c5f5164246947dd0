/** Tests the logic of `ls`, `du` and `edit` against a server in the test's own process. */

import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Hierarchy, type HierarchyEntry } from "../../../src/cli/browse/index.ts";
import type { Connected } from "../../../src/cli/framework/connected.ts";
import { formatErrorReport, toErrorReport } from "../../../src/cli/framework/errors/error-report.ts";
import * as library from "../../../src/client/index.ts";
import { usageOf } from "../../../src/commands/du.ts";
import { editKey } from "../../../src/commands/edit.ts";
import { treeLines } from "../../../src/commands/ls.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";

describe("The CLI commands for browsing and editing keys", function () {
  this.timeout(60_000);
  let cluster: TestCluster;
  let client: library.MetaStoreClient;
  let connected: Connected;

  before(async () => {
    cluster = await startCluster({ members: 1, flags: { "max-request-bytes": 20_000 } });
    client = cluster.connect({ timeoutMs: 30_000 });
    connected = { client, library, isTimeoutSet: false, timeoutMs: 30_000, options: {} };
    for (const key of ["t/", "t/a", "t/a/b/c", "t/a/d", "t/z/y", "t0"])
      await client.put(Buffer.from(key), "12345");
  });
  after(async () => {
    await cluster.close();
    cleanUp();
  });

  const levels = (prefix: string, depth: number) => ({ prefix: fromUtf8(prefix), separator: "/", depth });
  async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
    const all: T[] = [];
    for await (const item of items) all.push(item);
    return all;
  }

  it("ls does not read every key below a nested prefix, and lists all entries at the same revision", async () => {
    for (let batch = 0; batch < 30; batch++) {
      const puts = Array.from({ length: 100 }, (_, index) =>
        library.op.put(`l/${batch % 3}/${batch}-${index}`, ""),
      );
      await client.txn({ then: puts });
    }
    let keysRead = 0;
    const range: typeof client.kv.range = async (...args) => {
      const result = await client.kv.range(...args);
      keysRead += result.kvs.length;
      await client.put("l/late", "");
      return result;
    };
    const counting = { kv: { range } } as library.MetaStoreClient;
    const entries = await collect(new Hierarchy({ client: counting, library }, levels("l/", 1)).entries());
    assert.deepEqual(
      entries.map(({ path }) => path),
      ["l/0/", "l/1/", "l/2/"],
    );
    assert.ok(keysRead < 100, `read ${keysRead} keys`);
    assert.equal((await collect(new Hierarchy(connected, levels("l/", 2)).entries())).length, 3_001);
  });

  it("tree shows both a key and a nested prefix if they have the same name, and stops at --depth", async () => {
    const draw = async (depth: number): Promise<string[]> => {
      const entries: HierarchyEntry[] = await collect(
        new Hierarchy(connected, levels("t/", depth)).entries(),
      );
      return treeLines(entries, levels("t/", depth));
    };
    assert.deepEqual(await draw(1), ['├── ""', "├── a", "├── a/", "└── z/"]);
    const whole = [
      '├── ""',
      "├── a",
      "├── a/",
      "│   ├── b/",
      "│   │   └── c",
      "│   └── d",
      "└── z/",
      "    └── y",
    ];
    assert.deepEqual(await draw(Number.POSITIVE_INFINITY), whole);
  });

  it("du counts each key towards every prefix that contains it", async () => {
    const rows = await collect(usageOf(client.list(library.prefix("t/")).pages(), levels("t/", 2)));
    const expected = ["t/a/b/ 1 12", "t/a/ 2 22", "t/z/ 1 10", "t/ 5 47"];
    assert.deepEqual(
      rows.map(({ prefix, keys, bytes }) => `${prefix} ${keys} ${bytes}`),
      expected,
    );
  });

  /** Edits a key with a shell script as the editor. */
  function edit(key: string, script: string, using = connected): Promise<number | undefined> {
    const path = join(temporaryFolder(), "editor.sh");
    writeFileSync(path, script);
    return editKey(using, Buffer.from(key), { editor: `sh ${path}`, keepsNewline: false });
  }

  /** Returns the exit code of a failed edit, and the text in the file that its error names. */
  async function failureOf(editing: Promise<unknown>): Promise<[number, string]> {
    const report = toErrorReport(
      await editing.then(
        () => assert.fail("the edit succeeded"),
        (error) => error,
      ),
    );
    const file = /your text is in (\S+)/.exec(formatErrorReport(report))![1]!;
    const text = readFileSync(file, "utf8");
    rmSync(dirname(file), { recursive: true });
    return [report.exitCode, text];
  }

  const readingWith = (range: typeof client.kv.range): Connected => ({
    ...connected,
    client: { kv: { range }, txn: client.txn.bind(client) } as library.MetaStoreClient,
  });

  it("edit stores nothing if the cluster has begun a new timeline meanwhile", async () => {
    await client.put("e/timeline", "old");
    let reads = 0;
    const recreated = readingWith(async (key) => {
      const result = await client.kv.range(key);
      return { ...result, header: { ...result.header, timelineId: String(++reads) } };
    });
    assert.deepEqual(await failureOf(edit("e/timeline", 'echo mine > "$1"', recreated)), [6, "mine"]);
    assert.equal((await client.get("e/timeline"))?.string(), "old");
  });

  it("edit keeps the key's lease, and removes its temporary file, which only the owner can read", async () => {
    const { id } = await client.leases.grant(600);
    await client.put("e/../app.yaml", "old", { lease: id });
    await edit("e/../app.yaml", 'echo "$(ls -ld "$(dirname "$1")" "$1" | cut -c1-10 | xargs) $1" > "$1"');
    const kv = (await client.get("e/../app.yaml"))!;
    const [, file] = /^drwx------ -rw------- (\S+app\.yaml)$/.exec(kv.string()) ?? assert.fail(kv.string());
    assert.deepEqual([kv.lease, existsSync(dirname(file!))], [id, false]);
  });

  it("edit stores nothing if the file was emptied", async () => {
    for (const value of ["a", "a\n"]) {
      await client.put("e/emptied", value);
      for (const script of [': > "$1"', 'echo > "$1"'])
        await assert.rejects(edit("e/emptied", script), /nothing was stored: the file is empty/);
      assert.equal((await client.get("e/emptied"))?.string(), value);
    }
  });

  it("edit removes the editor's final newline only if the value had none", async () => {
    await client.put("e/plain", "a");
    await client.put("e/lines", "a\n");
    assert.equal(await edit("e/plain", 'echo a > "$1"'), undefined);
    for (const key of ["e/plain", "e/lines", "e/new"]) await edit(key, 'echo b > "$1"');
    const values = await Promise.all(["e/plain", "e/lines", "e/new"].map((key) => client.get(key)));
    assert.deepEqual(
      values.map((kv) => kv?.string()),
      ["b", "b\n", "b"],
    );
  });

  it("edit saves the user's text in a file and leaves the key alone if another client changed the key meanwhile", async () => {
    await client.put("e/conflict", "old");
    const racing = readingWith((key) =>
      client.kv.range(key).finally(() => client.put("e/conflict", "theirs")),
    );
    assert.deepEqual(await failureOf(edit("e/conflict", 'echo mine > "$1"', racing)), [6, "mine"]);
    assert.equal((await client.get("e/conflict"))?.string(), "theirs");
  });

  it("edit saves the user's text in a file if the editor fails or the server rejects the value", async () => {
    assert.deepEqual(await failureOf(edit("e/failed", 'echo mine > "$1"; exit 3')), [1, "mine"]);
    assert.deepEqual(await failureOf(edit("e/failed", 'printf %030000d 0 > "$1"')), [1, "0".repeat(30_000)]);
    assert.equal(await client.get("e/failed"), undefined);
  });

  it("edit rejects a binary value", async () => {
    await client.put("e/binary", Buffer.of(0xff));
    await assert.rejects(edit("e/binary", "true"), /is binary/);
  });
});
