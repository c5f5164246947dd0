/** Starts real releases of etcd on a backup of MetaStore, as "Move back to etcd" in the migration guide does. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { allKeys, connect, prefix } from "../../../src/client/index.ts";
import {
  cleanUp,
  metastore,
  startTestServer,
  temporaryFolder,
} from "../../integration/support/cli-process.ts";
import { ServerProcess } from "../../support/harness/index.ts";
import { buildEtcd, buildOlderEtcd } from "../etcd-suites/programs.ts";

const alice = { name: "alice", password: "second" };
const root = { name: "root", password: "pw" };

async function keysOn(endpoint: string): Promise<unknown> {
  await using client = connect({ endpoints: endpoint, user: root, timeoutMs: 60_000 });
  const { kvs } = await client.kv.range(allKeys);
  assert.equal(kvs.length, 2);
  return kvs.map((kv) => [kv.keyString(), kv.string(), kv.createRevision, kv.modRevision, kv.lease]);
}

describe("A backup of MetaStore", function () {
  // The first run builds the servers.
  this.timeout(1_200_000);
  const servers: ServerProcess[] = [];
  let backup: string;
  let keys: unknown;

  before(async () => {
    const { endpoint } = await startTestServer();
    await using client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
    const { kv, leases, auth } = client;
    for (const key of ["app/a", "app/a", "app/deleted"]) await kv.put(key, "value");
    await kv.compact((await kv.delete("app/deleted")).header.revision);
    await kv.put("leased", "value", { lease: (await leases.grant(3_000)).id });
    await auth.userAdd(root.name, root.password);
    await auth.userGrantRole(root.name, "root");
    await auth.userAdd(alice.name, "first");
    await auth.userChangePassword(alice.name, alice.password);
    await auth.roleAdd("app");
    await auth.roleGrantPermission("app", "read", prefix("app/"));
    await auth.userGrantRole(alice.name, "app");
    await auth.enable();
    keys = await keysOn(endpoint);
    backup = join(temporaryFolder(), "back.db");
    const env = { METASTORE_USER: `${root.name}:${root.password}` };
    const { exitCode, stderr } = await metastore(["snapshot", "save", backup, "--endpoints", endpoint], {
      env,
    });
    assert.equal(exitCode, 0, stderr);
  });

  after(async () => {
    await Promise.all(servers.map((server) => server.kill()));
    cleanUp();
  });

  for (const version of ["3.6", "3.7"] as const) {
    it(`gives etcd ${version} its keys, leases, users and roles`, async () => {
      const programs = version === "3.7" ? buildEtcd() : buildOlderEtcd(version);
      const folder = temporaryFolder();
      const restore = ["snapshot", "restore", backup, "--data-dir", join(folder, "data")];
      execFileSync(join(programs, "etcdutl"), restore, { stdio: "pipe" });
      const server = await ServerProcess.start({ kind: "etcd", program: join(programs, "etcd"), folder });
      servers.push(server);
      assert.deepEqual(await keysOn(server.endpoint), keys);
      await using client = connect({ endpoints: server.endpoint, user: alice, timeoutMs: 60_000 });
      assert.equal((await client.get("app/a"))?.string(), "value");
      await assert.rejects(client.get("leased"), { code: "PERMISSION_DENIED" });
    });
  }
});
