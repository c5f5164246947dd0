import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "../../../src/client/index.ts";
import { inPidNamespace, pidNamespaceSkipReason } from "../../contract/pid-namespace.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("data directory shared by two containers", function () {
  this.timeout(120_000);
  after(cleanUp);

  for (const engine of ["memory", "rocksdb"]) {
    it(`stays locked against a second server until the first one is killed (${engine} engine)`, async function () {
      const skipReason = pidNamespaceSkipReason ?? (engine === "rocksdb" ? rocksSkipReason : undefined);
      skipIf(this, skipReason);
      const flags = ["--listen-peer-urls=http://127.0.0.1:0", `--storage=${engine}`];
      const options = { dataDir: temporaryFolder(), flags, under: inPidNamespace };
      const first = await startTestServer(options);
      const client = connect({ endpoints: first.endpoint });
      try {
        await client.kv.put("a", "1");
        await assert.rejects(startTestServer(options), /exited with 2:.*data directory .* is in use/s);
        await client.kv.put("b", "2");
      } finally {
        client.destroy();
        // Killing unshare also kills the server, which closes its output.
        const closed = once(first.process, "close");
        first.process.kill("SIGKILL");
        await closed;
      }
      const next = await startTestServer(options);
      const nextClient = connect({ endpoints: next.endpoint });
      try {
        assert.equal((await nextClient.get("b"))?.string(), "2");
      } finally {
        nextClient.destroy();
        const closed = once(next.process, "close");
        next.process.kill("SIGKILL");
        await closed;
      }
    });
  }
});
