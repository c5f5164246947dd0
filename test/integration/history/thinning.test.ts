import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { until } from "../../support/harness/polling.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore } from "../support/cli-process.ts";

describe("The commands after the change log has thinned a loop", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let thinnedRevision: number;
  const run = (line: string) =>
    metastore([...line.split(" "), "--endpoints", cluster.members[0].endpoint, "--timeout", "30s"]);

  before(async function () {
    await buildCli.call(this);
    cluster = await startCluster({ flags: { "change-log-max-size": "300kB" } });
    const client = cluster.connect();
    await client.put("app/config", "good");
    for (let round = 0; round < 100; round++) await client.put("app/status", randomBytes(5_000));
    await client.kv.compact((await client.put("app/config", "bad")).revision, { physical: true });
    thinnedRevision = await until(async () => {
      for await (const item of client.history("app/status"))
        if (item.type === "thinned") return item.revision;
      return undefined;
    });
  });
  after(async () => {
    await cluster.close();
    await cleanUp();
  });

  it("fail a read of a dropped value, and point to the kept ones", async () => {
    for (const command of ["get app/status", "export app/"]) {
      const { exitCode, stderr } = await run(`${command} --rev ${thinnedRevision}`);
      assert.equal(exitCode, 8, stderr);
      assert.match(stderr, /thinned.*metastore history .*app\/status/s);
      assert.doesNotMatch(stderr, /oldest available/);
    }
  });

  it("fail a rollback that needs a dropped value, and suggest a command that restores the other keys", async () => {
    const { exitCode, stderr } = await run(`rollback app/ --prefix --rev ${thinnedRevision} --yes`);
    assert.equal(exitCode, 8, stderr);
    const suggested = await metastore(
      `${/metastore (undo .*--skip-gaps)/.exec(stderr)?.[1]} --yes`.split(" "),
    );
    assert.match(suggested.stderr, /"app\/status".*thinned/s);
    assert.equal((await cluster.connect().get("app/config"))?.string(), "good");
  });
});
