import assert from "node:assert/strict";
import { mock } from "node:test";
import { op } from "../../../src/client/index.ts";
import type { RunningServer } from "../../../src/server/server.ts";
import { LoadedReads } from "../../../src/server/storage/disk/loaded-reads.ts";
import { ServerFixture } from "./server-fixture.ts";

/** Makes every prefetch lose the ranges that it has read, until the mocks are restored. */
const plantMissedPrefetch = () => mock.method(LoadedReads.prototype, "addRange", () => undefined);

describe("A prefetch that has missed a range, on RocksDB", function () {
  this.timeout(60_000);
  let fixture: ServerFixture;
  let server: RunningServer;
  beforeEach(async () => {
    fixture = new ServerFixture();
    server = await fixture.start({ storage: "rocksdb" });
  });
  afterEach(async () => {
    mock.restoreAll();
    await fixture.end();
  });

  for (const [name, read] of [
    ["a range", (client) => client.kv.range("a/")],
    ["a read-only transaction", (client) => client.txn({ then: [op.get("a/")] })],
  ] as const satisfies [string, (client: ReturnType<ServerFixture["connect"]>) => unknown][]) {
    it(`fails only ${name}, and the member keeps serving on the same connection`, async () => {
      const client = fixture.connect(server);
      await client.put("a/1", "1");
      const watcher = client.watch("a/", { onRetry: assert.ifError });
      await watcher.created;
      const planted = plantMissedPrefetch();
      await assert.rejects(read(client), { code: "UNKNOWN", message: /prefetched/ });
      assert.equal(planted.mock.callCount(), 1);
      assert.ok(fixture.logged().includes("request failed with an unexpected error"));
      mock.restoreAll();
      await client.put("a/2", "2");
      assert.equal((await watcher[Symbol.asyncIterator]().next()).value?.key, "a/2");
      assert.equal((await client.kv.range("a/")).count, 2);
    });
  }

  it("stops the member if it happens while a command is applied", async () => {
    const client = fixture.connect(server);
    await client.put("a/1", "1");
    plantMissedPrefetch();
    await assert.rejects(client.txn({ then: [op.put("b", ""), op.get("a/")] }));
    assert.equal((await server.fatal).name, "MissedPrefetchError");
  });
});
