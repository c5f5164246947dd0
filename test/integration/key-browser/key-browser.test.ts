import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { type BrowserOptions, KeyBrowser } from "../../../src/cli/tui/browser/key-browser.ts";
import { initialBrowserState, type Row } from "../../../src/cli/tui/browser/state.ts";
import { listBytesMax, mergeSlice, rowBytes } from "../../../src/cli/tui/browser/tree.ts";
import { lineWidth } from "../../../src/cli/tui/styled-line.ts";
import * as library from "../../../src/client/index.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";

const flags: Record<string, string> = { "\n": "enter", "\u001b": "escape", "\b": "backspace" };
const noFlags = { up: false, down: false, enter: false, escape: false, backspace: false, ctrl: false };

describe("The interactive key browser (metastore browse)", function () {
  this.timeout(60_000);
  let cluster: TestCluster;
  let client: library.MetaStoreClient;
  let browser: KeyBrowser;
  let size: { columns: number; rows: number };

  function open(root: string, options: Partial<BrowserOptions> = {}): void {
    size = { columns: 80, rows: 23 };
    const host = { size: () => size, onChange: () => {}, onError: (error: unknown) => assert.ifError(error) };
    const defaults = { client, library, root: fromUtf8(root), separator: "/", canWrite: false };
    browser = new KeyBrowser({ ...defaults, ...options }, host);
    browser.open();
  }

  function type(keys: string): void {
    for (const key of keys) {
      const flag = flags[key];
      browser.press(
        flag === undefined ? { ...noFlags, input: key } : { ...noFlags, input: "", [flag]: true },
      );
    }
  }

  function screen(): string {
    const { lines } = browser.frame();
    assert.ok(lines.length <= size.rows && lines.every((line) => lineWidth(line) <= size.columns));
    return lines.map((line) => line.map(({ text }) => text).join("")).join("\n");
  }

  async function shows(pattern: RegExp): Promise<void> {
    for (const endMs = performance.now() + 30_000; !pattern.test(screen()); await sleep(5)) {
      if (performance.now() > endMs) assert.match(screen(), pattern);
    }
  }

  before(async () => {
    cluster = await startCluster({ members: 1, flags: { "max-txn-ops": 5_000 } });
    client = cluster.connect({ timeoutMs: 30_000 });
    const puts = Array.from({ length: 5_000 }, (_, at) => library.op.put(`many/${10_000 + at}`, ""));
    await client.txn({ then: puts });
  });
  afterEach(() => browser?.close());
  after(() => cluster.close());

  it("shows an empty prefix, then a new key, its change and its deletion", async () => {
    open("live/");
    await shows(/No key starts with live\//);
    await client.put("live/a", "first");
    await shows(/▸ +a +●[\s\S]*first/);
    await client.put("live/a", "second", { note: "\u001b[2J" });
    await shows(/by 127\.0\.0\.1: \\x1b\[2J[\s\S]*second/);
    await client.txn({ then: [library.op.delete("live/a"), library.op.put("live/b", "")] });
    await shows(/▸ +a +✖[\s\S]*The key was deleted/);
  });

  it("expands and collapses prefixes, escapes keys, and switches between formats at any size", async () => {
    await client.put("tree/a/\u001b[2J語", '{"on":true}');
    await client.put("tree/b", "");
    open("tree/");
    await shows(/▸\+ a\/[\s\S]*1 key under this prefix/);
    type("\n");
    await shows(/\\x1b\[2J語/);
    type("j");
    await shows(/"on": true/);
    type("vv");
    assert.match(screen(), /000000 {2}7b 22 6f 6e/);
    for (let columns = 1; columns < 100; columns += 7) {
      size = { columns, rows: columns % 12 };
      screen();
    }
    size = { columns: 80, rows: 23 };
    type("hh");
    assert.doesNotMatch(screen(), /語/);
  });

  it("reads only the keys near the screen, and more as the cursor moves", async () => {
    let keysReadMax = 0;
    const range: typeof client.kv.range = async (...args) => {
      const result = await client.kv.range(...args);
      keysReadMax = Math.max(keysReadMax, result.kvs.length);
      return result;
    };
    const [get, stamps] = [client.get.bind(client), client.stamps.bind(client)];
    open("many/", { client: { kv: { range }, get, stamps } as typeof client });
    await shows(/1 of 69\+/);
    type("G");
    await shows(/▸ +10068[\s\S]*69 of 114\+/);
    assert.ok(keysReadMax <= 1_000, `read ${keysReadMax} keys at once`);
  });

  it("drops the earliest rows when the tree exceeds its memory limit", () => {
    const rowAt = (at: number): Row => {
      return { type: "key", path: fromUtf8(`${100_000 + at}`), depth: 0, parentLength: 0, modRevision: 1 };
    };
    const rows = Array.from({ length: 100_000 }, (_, at) => rowAt(at));
    const tree = { ...initialBrowserState(fromUtf8(""), false).tree, rows, cursor: 99_990 };
    const slice = { from: rows[99_980]!.path, rows: rows.slice(99_980), hasMore: true, revision: 1 };
    const merged = mergeSlice(tree, slice, 0)!;
    assert.ok(merged.rows.length * rowBytes(rows[0]!) <= listBytesMax);
    assert.deepEqual([merged.rows[merged.cursor]!.path, merged.hasStart], ["199990", false]);
  });

  it("searches all pages, and says when it stops at the limit of matches", async () => {
    open("");
    type("/MANY/14999\n");
    await shows(/▸ +many\/14999[\s\S]*Searched for "MANY\/14999": 1 of/);
    type("/many\n");
    await shows(/Stopped searching for "many": 1,000 of/);
  });

  it("steps back and forth through a key's history, including a deletion, and reports when the history is gone", async () => {
    await client.put("past/k", "one");
    await client.delete("past/k");
    await client.put("past/k", "two");
    const { revision } = await client.put("past/k", "three");
    open("past/");
    await shows(/three/);
    const steps = [/changed at[\s\S]*-two[\s\S]*\+three/, /created at[\s\S]*\+two/, /deleted at[\s\S]*-one/];
    for (const step of [...steps, /created at[\s\S]*\+one/, /no older change/]) {
      type("[");
      await shows(step);
    }
    for (const step of steps.toReversed()) {
      type("]");
      await shows(step);
    }
    await client.kv.compact(revision, { forget: true });
    type("[");
    await shows(/history has been compacted/);
    type("\u001b[");
    await shows(/compacted[\s\S]*three/);
  });

  it("offers no write unless it was opened as writable", async () => {
    await client.put("safe/k", "kept");
    open("safe/");
    await shows(/kept/);
    for (const key of "edr") {
      type(key);
      assert.match(screen(), /The browser is read-only/);
    }
  });

  it("edits, deletes and restores a key only after the user types 'yes', and keeps the key's lease in an edit", async () => {
    const { id } = await client.leases.grant(600);
    await client.put("write/k", "old", { lease: id });
    open("write/", { canWrite: true });
    await shows(/old/);
    type("e\b\b\bnew\ny\n");
    assert.match(screen(), /-old[\s\S]*\+new[\s\S]*Type yes/);
    type("yes\n");
    await shows(/version 2[\s\S]*Stored the value/);
    const stored = await client.get("write/k");
    assert.deepEqual([stored?.string(), stored?.lease], ["new", id]);
    type("dyes\n");
    await shows(/The key was deleted/);
    type("[");
    await shows(/deleted at/);
    type("[");
    await shows(/changed at/);
    type("ryes\n");
    await shows(/Stored the value/);
    assert.equal((await client.get("write/k"))?.string(), "new");
  });

  it("writes nothing if the key changes while the confirmation prompt is shown, or if the prompt does not fit on the screen", async () => {
    await client.put("race/k", "mine");
    open("race/", { canWrite: true });
    await shows(/mine/);
    type("d");
    size = { columns: 20, rows: 3 };
    type("yes\n");
    size = { columns: 80, rows: 23 };
    assert.match(screen(), /Delete race\/k\?/);
    await client.put("race/k", "theirs");
    await shows(/●/);
    type("yes\n");
    await shows(/Nothing was written, because another client changed the key/);
    assert.equal((await client.get("race/k"))?.string(), "theirs");
  });

  it("keeps the keys on the screen during an outage, and recovers", async () => {
    open("many/", { client: cluster.connect({ timeoutMs: 500 }) });
    await shows(/10000/);
    await cluster.members[0].kill();
    await shows(/10000[\s\S]*Disconnected/);
    await cluster.members[0].restart();
    await shows(/^(?![\s\S]*Disconnected)/);
  });

  it("explains a denied permission", async () => {
    await client.auth.userAdd("root", "secret");
    await client.auth.userGrantRole("root", "root");
    await client.auth.userAdd("guest", "secret");
    await client.auth.enable();
    open("", { client: cluster.connect({ user: { name: "guest", password: "secret" } }) });
    await shows(/You do not have permission to list all keys[\s\S]*metastore browse PREFIX/);
  });
});
