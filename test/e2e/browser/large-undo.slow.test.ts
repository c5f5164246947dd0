/** Tests that the console and the CLI undo all of a large entry, although the search for the list ends before its start. */

import assert from "node:assert/strict";
import type { MetaStoreClient } from "../../../src/index.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { op, prefix, startCluster } from "./built-package.ts";
import { useChromium } from "./chromium.ts";

const KEY_COUNT = 50_000;
const TRANSACTION_KEYS = 125;

/**
 * Adds a second whenever the search reads the clock, so that it reaches its time limit after a few pages on any host. The
 * deadlines of requests stay as they are.
 */
const hurryClock = String.raw`{
  const now = performance.now.bind(performance);
  let addedMs = 0;
  const isSearch = () => new Error().stack.split("\n").slice(0, 5).some((frame) => /\.search /.test(frame));
  performance.now = () => now() + (isSearch() ? (addedMs += 1000) : 0);
}`;

describe("An entry of 50,000 keys that a script wrote without an operation", function () {
  this.timeout(600_000);
  let cluster: TestCluster;
  let client: MetaStoreClient;
  beforeEach(async () => {
    cluster = await startCluster({ members: 1 });
    client = cluster.connect();
    await client.kv.put("big/earlier", "stays", { note: "other work" });
    for (let first = 0; first < KEY_COUNT; first += TRANSACTION_KEYS) {
      const keys = Array.from({ length: TRANSACTION_KEYS }, (_, at) => `big/item-${first + at}`);
      await client.txn({ then: keys.map((key) => op.put(key, "mistake")) });
    }
  });
  afterEach(() => cluster.close());

  async function assertAllUndone(): Promise<void> {
    const { kvs, count } = await client.kv.range(prefix("big/"), { limit: 1 });
    assert.deepEqual([count, String(kvs[0]?.key)], [1, "big/earlier"]);
  }

  describe("in the web console", () => {
    const chromium = useChromium();

    it("is undone as a whole if the search is cut short, and the dialog states its real size", async () => {
      const page = await chromium.open(`http://${cluster.endpoints[0]}/ui/leases`);
      page.setDefaultTimeout(240_000);
      await page.evaluate(hurryClock);
      await page.getByRole("link", { name: "Changes" }).click();
      const entry = page.getByRole("article");
      await entry.getByText("May have begun earlier").waitFor();
      const listedCount = Number(/Created (\d+) keys/.exec(await entry.innerText())![1]);
      assert.ok(listedCount < KEY_COUNT);

      await entry.getByRole("button", { name: "Undo…" }).click();
      const dialog = page.getByRole("dialog");
      await dialog.getByRole("switch").click();
      assert.match(await dialog.innerText(), /Changes to 50000 keys.*This undo deletes 50000 keys/s);
      assert.doesNotMatch(await dialog.innerText(), new RegExp(`\\b${listedCount} keys|begun earlier`));
      await dialog.getByRole("button", { name: "Delete 50000 keys" }).click();
      await dialog.getByText("Undone. Restored the earlier state of 50000 keys.").waitFor();
      await assertAllUndone();
    });
  });

  describe("on the command line", () => {
    async function run(...args: string[]): Promise<string> {
      const [node, ...command] = metastoreCommand([...args, `--endpoints=${cluster.endpoints[0]}`]);
      const preload = `--import=data:text/javascript,${encodeURIComponent(hurryClock)}`;
      const program = new Program([node!, preload, ...command]);
      await program.succeed(240_000);
      return program.stdout;
    }

    it("is undone as a whole by its listed ID if the search is cut short", async () => {
      // Only the list for a terminal has a time limit.
      const listed = await run("log", "-o", "table");
      assert.match(listed, /or earlier/);
      assert.ok(Number(/created (\d+) keys/i.exec(listed)?.[1]) < KEY_COUNT, listed);
      await run("undo", /^\S+/.exec(listed)![0], "--yes");
      await assertAllUndone();
    });
  });
});
