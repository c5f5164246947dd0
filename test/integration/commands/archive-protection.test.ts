import assert from "node:assert/strict";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { run } from "../grammar/in-process.ts";
import { cleanUp, startCli, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("doctor's check that a cluster is protected", function () {
  this.timeout(120_000);
  after(cleanUp);

  it("counts an archiver that stores the log, and not one that only reads it", async () => {
    const { endpoint } = await startTestServer({ flags: ["--listen-peer-urls=http://127.0.0.1:0"] });
    const connection = ["--endpoints", endpoint, "--timeout", "60s"];
    const isUnprotected = async () =>
      (await run(["doctor", ...connection])).stdout.includes("NOTICE unprotected");
    const client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
    try {
      await client.ready();
      const base = client.maintenance.follow({ position: undefined, checkpointIntervalMs: 0 });
      const { value: start } = await base.next();
      await base.return();
      assert.ok(start?.kind === "baseStart");
      for await (const { kind } of client.maintenance.follow({
        position: start.position,
        checkpointIntervalMs: 0,
      }))
        if (kind === "checkpoint") break;
    } finally {
      client.destroy();
    }
    assert.equal(await isUnprotected(), true);

    const url = join(temporaryFolder(), "archive");
    await startCli(["archive", "run", url, "--plaintext", "--spool", temporaryFolder(), ...connection]);
    await until(async () => !(await isUnprotected()), "the archiver counts", 60_000);
  });
});
