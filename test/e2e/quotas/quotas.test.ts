/**
 * Checks the quotas per prefix on three real members with both engines: npm test -- quotas
 *
 * The steps share one cluster, and build on each other. Requires `npm run build`.
 */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { checkBuild, findProgram, repositoryRoot, ServerProcess } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { flood, usageOf } from "../../support/quota-flood.ts";
import { Cluster, type Member } from "../cluster/harness/index.ts";

const LIMIT_MS = 60_000;
const program = join(repositoryRoot, "bin", "run.js");
const exceeded = { etcdCode: "quotaExceeded" };

describe("Quotas per prefix on real members", function () {
  this.timeout(600_000);
  let folder: string;
  let cluster: Cluster;
  const cleanups: (() => unknown)[] = [];
  const clientOf = ({ endpoint }: { readonly endpoint: string }): MetaStoreClient => {
    const client = connect({ endpoints: endpoint, timeoutMs: LIMIT_MS });
    cleanups.push(() => client.destroy());
    return client;
  };
  const cli = (...words: string[]) => spawnSync(process.execPath, [program, ...words], { encoding: "utf8" });
  const start = async (name: string, options: { readonly flags?: string[] }) => {
    const started = await Cluster.start({
      kind: "metastore",
      size: 3,
      folder: mkdtempSync(join(folder, name)),
      storage: "mixed",
      isProxied: false,
      // An election would give writes an unknown outcome.
      electionTimeoutMs: 5_000,
      ...options,
    });
    cleanups.push(() => started.close());
    return started;
  };

  before(async () => {
    checkBuild();
    folder = mkdtempSync(join(tmpdir(), "metastore-quotas-"));
    const snapshots = ["--snapshot-count=500", "--snapshot-catchup-entries=100"];
    cluster = await start("flood", { flags: ["--quota-backend-bytes=67108864", ...snapshots] });
    await clientOf(cluster.members[0]!).quotas.set("first/", { maxKeys: 1 });
  });

  after(async () => {
    for (const cleanup of cleanups.reverse()) await cleanup();
    rmSync(folder, { recursive: true, force: true });
  });

  for (const [under, limits, valueBytes] of [
    ["keys/", { maxKeys: 2_000 }, 10],
    ["bytes/", { maxLiveBytes: 8_000_000 }, 20_000],
    ["history/", { maxHistoryBytes: 16_000_000 }, 200_000],
  ] as const) {
    it(`keep ${under} within 130% of its limit under a flood, without an error on another prefix`, async () => {
      const clients = cluster.members.map(clientOf);
      const share = await flood({ clients, under, limits, valueBytes, writersPerMember: 50, rejections: 4 });
      console.log(`      ${under} reached ${(share * 100).toFixed(1)}% of its limit`);
    });
  }

  it("hold from the first request after all members have crashed", async () => {
    const before = await usageOf(clientOf(cluster.members[0]!), "history/");
    await Promise.all(cluster.members.map((member) => member.kill()));
    await cluster.heal(LIMIT_MS);
    for (const client of cluster.members.map(clientOf)) {
      await assert.rejects(client.kv.put("history/hot", Buffer.alloc(200_000)), exceeded);
      await assert.rejects(client.kv.put("keys/new", ""), exceeded);
      assert.deepEqual(await usageOf(client, "history/"), before);
    }
  });

  it("reach a member of either engine in a snapshot", async () => {
    for (const member of cluster.members.slice(0, 2)) {
      await member.stop();
      const client = clientOf(await cluster.waitForLeader(LIMIT_MS));
      const under = `${member.name}/`;
      await client.quotas.set(under, { maxKeys: 1_500 });
      for (let i = 0; i < 15; i++)
        await Promise.all(Array.from({ length: 100 }, (_, j) => client.kv.put(`${under}${i}-${j}`, "")));
      const logFile = join(member.folder, "server.log");
      const logged = readFileSync(logFile, "utf8").length;
      member.spawn();
      await member.ready(LIMIT_MS);
      assert.deepEqual(await usageOf(clientOf(member), under), await usageOf(client, under));
      assert.match(readFileSync(logFile, "utf8").slice(logged), /"applied snapshot"/);
      await assert.rejects(clientOf(member).kv.put(`${under}new`, ""), exceeded);
    }
  });

  it("admit writes through every member immediately after a delete or a compaction", async () => {
    const [first, ...others] = cluster.members.map(clientOf) as [MetaStoreClient, ...MetaStoreClient[]];
    await first.kv.compact((await first.kv.delete(prefix("bytes/"))).header.revision);
    for (const client of others)
      for (const key of ["bytes/new", "history/hot"]) await client.kv.put(key, Buffer.alloc(200_000));
  });

  it("are restored from a backup", async () => {
    const [member] = cluster.members as [Member];
    assert.equal(
      cli("snapshot", "save", join(folder, "backup.db"), "--endpoints", member.endpoint).status,
      0,
    );
    const home = mkdtempSync(join(folder, "restored"));
    const { status, stderr } = cli(
      "snapshot",
      "restore",
      join(folder, "backup.db"),
      "--data-dir",
      join(home, "data"),
    );
    assert.equal(status, 0, stderr);
    const server = await ServerProcess.start({ kind: "metastore", folder: home });
    cleanups.push(() => server.kill());
    await assert.rejects(clientOf(server).kv.put("keys/new", ""), exceeded);
    assert.deepEqual(await usageOf(clientOf(server), "keys/"), await usageOf(clientOf(member), "keys/"));
    await server.kill();
  });

  it("do not keep etcd from restoring the backup, and the CLI then says that etcd has none", async function () {
    skipIf(this, !findProgram("etcdutl") && "etcdutl is not on the PATH");
    const home = mkdtempSync(join(folder, "etcd"));
    execFileSync(
      "etcdutl",
      ["snapshot", "restore", join(folder, "backup.db"), "--data-dir", join(home, "data")],
      { stdio: "pipe" },
    );
    const server = await ServerProcess.start({ kind: "etcd", folder: home });
    cleanups.push(() => server.kill());
    const { count } = await clientOf(server).kv.range(prefix("keys/"), { countOnly: true });
    assert.equal(count, (await usageOf(clientOf(cluster.members[0]!), "keys/")).keys);
    const { status, stderr } = cli("quota", "list", "--endpoints", server.endpoint);
    assert.match(`${status} ${stderr}`, /^1 .*does not support quotas per prefix, because it is etcd/);
    await server.kill();
  });
});
