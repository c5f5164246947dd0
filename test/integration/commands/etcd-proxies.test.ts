import assert from "node:assert/strict";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { findProgram } from "../../support/harness/programs.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, metastore, startProgram, startTestServer } from "../support/cli-process.ts";

describe("etcd's own proxies in front of MetaStore", function () {
  this.timeout(120_000);
  let client: MetaStoreClient | undefined;
  let endpoint: string;

  before(async function () {
    skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
    ({ endpoint } = await startTestServer());
  });
  afterEach(() => client?.destroy());
  after(cleanUp);

  for (const command of ["gateway", "grpc-proxy"]) {
    it(`etcd ${command} forwards reads, writes, watches and leases`, async () => {
      const proxy = `127.0.0.1:${await freePort()}`;
      startProgram(["etcd", command, "start", `--endpoints=${endpoint}`, `--listen-addr=${proxy}`]);
      await until(
        async () => (await metastore(["put", command, "first", "--endpoints", proxy])).exitCode === 0,
        "the proxy forwards a write",
        60_000,
      );
      client = connect({ endpoints: proxy, timeoutMs: 60_000 });
      assert.equal((await client.get(command))?.value.toString(), "first");

      const watcher = client.watch(command);
      await watcher.created;
      const { id } = await client.leases.grant(600);
      await client.kv.put(command, "leased", { lease: id });
      await client.leases.revoke(id);
      const seen: string[] = [];
      for await (const { type } of watcher) if (seen.push(type) === 2) break;
      assert.deepEqual(seen, ["put", "delete"]);

      const { exitCode, stderr } = await metastore([command, "start"]);
      assert.equal(exitCode, 2);
      assert.ok(stderr.includes(`etcd ${command} start`), stderr);
    });
  }
});
