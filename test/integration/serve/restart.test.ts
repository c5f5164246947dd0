import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { cleanUp, startTestServer, type TestServer } from "../support/cli-process.ts";

describe("client across a kill -9 and restart of its server", function () {
  this.timeout(120_000);
  let server: TestServer;
  let client: MetaStoreClient;

  before(async () => {
    server = await startTestServer();
    client = connect({ endpoints: server.endpoint, timeoutMs: 15_000 });
  });
  after(async () => {
    client.destroy();
    await server.stop();
    cleanUp();
  });

  it("resumes its watch without gaps or duplicates, and keeps its lease and acknowledged writes", async () => {
    const lease = await client.leases.grant(30);
    const keepAlive = client.leases.keepAlive(lease.id);
    const watcher = client.watch(prefix("k/"));
    await watcher.created;
    await client.kv.put("k/1", "before", { lease: lease.id });

    const lost = once(watcher, "disconnected");
    server.process.kill("SIGKILL");
    await Promise.all([once(server.process, "exit"), lost]);
    // The client holds this write until a server is available.
    const pending = client.kv.put("k/2", "after");
    server = await startTestServer({ port: server.port, dataDir: server.dataDir });
    await pending;

    const seen: string[] = [];
    for await (const event of watcher) {
      seen.push(`${event.kv.keyString()}=${event.kv.string()}`);
      if (seen.length === 2) break;
    }
    assert.deepEqual(seen, ["k/1=before", "k/2=after"]);
    assert.equal((await client.get("k/1"))?.string(), "before");
    assert.equal(keepAlive.signal.aborted, false);
    assert.equal((await client.leases.timeToLive(lease.id))?.grantedTtl, 30);
    keepAlive.stop();
  });
});
