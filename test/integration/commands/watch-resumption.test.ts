import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "../../../src/client/index.ts";
import { cleanUp, startTestServer } from "../support/cli-process.ts";

describe("A watch of a key that has not changed", () => {
  after(cleanUp);

  it("resumes after a compaction of other keys and a crash of its member", async () => {
    const server = await startTestServer();
    await using client = connect({ endpoints: server.endpoint, timeoutMs: 60_000 });
    const watcher = client.watch("config", { onRetry: () => undefined });
    const events = watcher[Symbol.asyncIterator]();
    await once(watcher, "created");
    await client.put("other", "1");
    const { header } = await client.kv.put("other", "2");
    await client.kv.compact(header.revision);
    // The member confirms this watch on the same stream, so everything that it sent before has arrived.
    await once(client.watch("marker", { onRetry: () => undefined }), "created");

    const resumed = once(watcher, "created");
    server.process.kill("SIGKILL");
    await once(server.process, "exit");
    await startTestServer({ port: server.port, dataDir: server.dataDir });
    await resumed;
    const next = events.next();
    await client.put("config", "new");
    assert.equal((await next).value?.kv.string(), "new");
  });
});
