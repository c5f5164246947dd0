// The findings of `metastore doctor` that need separate processes or long waits. The others are tested in
// test/integration/doctor/doctor.test.ts.

import assert from "node:assert/strict";
import { renameSync } from "node:fs";
import { join } from "node:path";
import { makeCertificates } from "../../../src/cli/certs/certificate-directory.ts";
import type { Finding } from "../../../src/cli/doctor/finding.ts";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { cleared, commandsOf, doctor, reported, runFix } from "../../integration/doctor/doctor-run.ts";
import { buildCli } from "../../integration/support/cli-build.ts";
import { cleanUp, startTestServer, temporaryFolder } from "../../integration/support/cli-process.ts";
import { buildRevision, checkBuild, findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { replaceOnDisk } from "../../support/harness/replace-on-disk.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { Cluster, type ClusterOptions, type Member } from "./harness/index.ts";

describe("The diagnostic command 'metastore doctor' on a real cluster", function () {
  this.timeout(300_000);
  const cleanUps: (() => unknown)[] = [];
  before(async () => {
    checkBuild();
    await buildCli();
  });
  afterEach(async () => {
    for (const step of cleanUps.splice(0).reverse()) await step();
    cleanUp();
  });

  async function start(options: Partial<ClusterOptions> = {}) {
    const cluster = await Cluster.start({
      kind: "metastore",
      size: 3,
      folder: temporaryFolder(),
      ...options,
    });
    const endpoints = cluster.members.map(({ endpoint }) => endpoint);
    const client = connect({ endpoints, timeoutMs: 30_000 });
    cleanUps.push(
      () => cluster.close(),
      () => client.destroy(),
    );
    return { cluster, client, flags: { endpoints, timeout: "10s" }, last: cluster.members.at(-1)! };
  }

  async function restart(member: Member, ...variables: string[]): Promise<void> {
    await member.stop();
    member.process.wrapper = ["env", ...variables];
    member.spawn();
    await member.ready(60_000);
  }

  function restartWithFault(member: Member, fault: string): Promise<void> {
    const preload = join(repositoryRoot, "test/e2e/cluster/harness/host-faults.cjs");
    return restart(
      member,
      `HOST_FAULT=${fault}`,
      `NODE_OPTIONS=--max-old-space-size=512 --require "${preload}"`,
    );
  }

  /** Runs a fix that contains `member replace`, and starts the new member while that command waits for it. */
  async function replace(finding: Finding, member: Member, client: MetaStoreClient): Promise<void> {
    await member.kill();
    renameSync(join(member.folder, "data"), join(member.folder, `old-${Date.now()}`));
    const startWhenAdded = async (): Promise<void> => {
      await untilSucceeds(async () => {
        const { members } = await client.cluster.memberList();
        assert.ok(members.some(({ isLearner }) => isLearner));
      }, 90_000);
      // The flag is appended to the member's usual command line.
      member.process.wrapper = ["sh", "-c", 'exec "$@" --initial-cluster-state existing', "sh"];
      member.spawn();
    };
    await Promise.all([runFix(finding), startWhenAdded()]);
  }

  async function writeRevisions({ kv }: MetaStoreClient, count: number): Promise<void> {
    for (let i = 0; i < count; i += 200)
      await Promise.all(Array.from({ length: 200 }, (_, key) => kv.put(`k${key}`, "v")));
  }

  for (const kind of ["metastore", "etcd"] as const) {
    describe(`against ${kind}`, () => {
      before(function () {
        skipIf(this, kind === "etcd" && findProgram("etcd") === undefined && "etcd is not on the PATH");
      });

      it("raises no alarm on a healthy cluster under writes and compactions", async () => {
        const { client, flags } = await start({ kind, electionTimeoutMs: 5_000 });
        let isLoaded = true;
        const load = (async () => {
          while (isLoaded) {
            await writeRevisions(client, 600);
            await client.kv.compact((await client.kv.put("last", "")).header.revision);
          }
        })();
        let comparisons = 0;
        for (let run = 0; run < 15; run++) {
          const { findings, checks } = await doctor({ ...flags, timeout: "30s" });
          // Other tests can really slow down the disk of this host.
          const ids = findings.map(({ id }) => id).filter((id) => !id.startsWith("slow-"));
          assert.deepEqual(
            ids,
            [...(kind === "etcd" ? [] : ["unprotected"]), "auth-disabled"],
            JSON.stringify(findings),
          );
          if (checks.some(({ name, result }) => name === "hashes" && result === "passed")) comparisons++;
        }
        isLoaded = false;
        await load;
        assert.ok(comparisons >= 10, `the hashes were compared in only ${comparisons} of 15 runs`);
        await cleared(flags, "hash-mismatch");
      });

      it("reports the loss of the quorum within its timeout if two members hang", async () => {
        const { cluster, flags } = await start({ kind });
        for (const member of cluster.members.slice(1)) member.pause();
        const startedMs = performance.now();
        const { findings, exitCode } = await doctor(flags);
        // The margin is for a slow host. A second request with the full timeout would exceed it.
        assert.ok(performance.now() - startedMs < 13_000);
        assert.deepEqual(
          [exitCode, ...findings.map(({ id }) => id)],
          [4, "no-quorum", "member-down", "member-down", ...(kind === "etcd" ? [] : ["newest-data"])],
        );
        assert.deepEqual(findings.slice(0, 3).flatMap(commandsOf), []);
        await cluster.heal();
        await cleared(flags, "no-quorum", "member-down");
      });

      it("reports endpoints of two clusters", async () => {
        const [one, other] = [await start({ kind, size: 1 }), await start({ kind, size: 1 })];
        const endpoints = [one.last.endpoint, other.last.endpoint];
        const { result } = await reported({ ...one.flags, endpoints }, "clusters-differ");
        assert.equal(result.exitCode, 9);
      });

      it("reports that the history is not being compacted, and suggests a command that fixes this", async () => {
        const { client, flags } = await start({ kind, size: 1, flags: ["--auto-compaction-retention=0"] });
        await writeRevisions(client, 10_000);
        await runFix(await reported(flags, "compaction-missing"));
        await cleared(flags, "compaction-missing");
      });

      it("reports the NOSPACE alarm when given one endpoint, and suggests commands that clear the alarm", async () => {
        const { client, last } = await start({
          kind,
          flags: ["--quota-backend-bytes=4000000", "--auto-compaction-retention=0"],
        });
        const flags = { endpoints: [last.endpoint], timeout: "10s" };
        const fill = async (): Promise<never> => {
          for (;;) await client.kv.put("key", Buffer.alloc(100_000));
        };
        await assert.rejects(fill, { etcdCode: "noSpace" });
        await runFix(await reported(flags, "alarm-nospace"));
        await cleared(flags, "alarm-nospace", "quota-high");
        await client.kv.put("key", "fits");
      });
    });
  }

  it("does not advise a compaction to a member with the default flags", async () => {
    const { client, flags } = await start({ size: 1 });
    await writeRevisions(client, 10_000);
    await cleared(flags, "compaction-missing");
  });

  it("reports a dead member, and suggests a command that replaces it", async () => {
    const { client, flags, last } = await start();
    await last.kill();
    await replace(await reported(flags, "member-down", last.name), last, client);
    await cleared(flags, "member-down", "no-fault-tolerance", "too-few-voters");
  });

  it("reports an isolated member and the loss of quorum, also with a password that no leader can confirm", async () => {
    const { cluster, client, flags, last } = await start();
    const isolate = (): void => cluster.links.split([last.name], cluster.names, { kind: "reset" });
    isolate();
    await reported(flags, "member-no-leader", last.name);
    cluster.links.heal();
    await cleared(flags, "member-no-leader");
    await client.auth.userAdd("root", "secret");
    await client.auth.userGrantRole("root", "root");
    await client.auth.enable();
    const asRoot = { ...flags, user: "root:secret" };
    isolate();
    await reported(asRoot, "member-no-leader", last.name);
    await cluster.members[0]!.kill();
    await reported(asRoot, "no-quorum");
    await reported(asRoot, "member-down", cluster.members[0]!.name);
  });

  it("reports an even number of voters, and suggests a command that promotes a learner", async () => {
    const { cluster, flags } = await start({ size: 4 });
    assert.deepEqual(commandsOf(await reported(flags, "even-voters")), []);
    await cluster.add(true, 60_000);
    await untilSucceeds(async () => runFix(await reported(flags, "even-voters")), 60_000);
    await cleared(flags, "even-voters");
  });

  it("reports a member that applies entries late", async () => {
    const { cluster, flags, last } = await start();
    const failpoint = `127.0.0.1:${await freePort()}`;
    await restart(last, `GOFAIL_HTTP=${failpoint}`);
    const url = `http://${failpoint}/beforeApplyOneEntryNormal`;
    await fetch(url, { method: "PUT", body: 'sleep("20s")' });
    const writer = connect({ endpoints: cluster.members[0]!.endpoint, timeoutMs: 30_000 });
    cleanUps.push(() => writer.destroy());
    await writer.kv.put("key", "value");
    await reported(flags, "member-lagging", last.name);
    await fetch(url, { method: "DELETE" });
    await cleared(flags, "member-lagging");
  });

  it("reports a slow disk, and suggests a command that moves the leadership away from that member", async () => {
    const { cluster, client, flags, last } = await start({ electionTimeoutMs: 3_000 });
    await restartWithFault(last, "slow-disk");
    await untilSucceeds(() => client.maintenance.moveLeader(last.id!), 60_000);
    await until(
      async () => {
        await client.kv.put("key", "value");
        return (
          Number(
            /^etcd_disk_wal_fsync_duration_seconds_count (\d+)/m.exec(await last.process.metrics())?.[1],
          ) >= 10
        );
      },
      "the slow member has written ten times",
      60_000,
    );
    await reported(flags, "slow-fsync", last.name);
    await runFix(await reported(flags, "slow-leader", last.name));
    await cleared(flags, "slow-leader");
    assert.notEqual(await cluster.waitForLeader(), last);
  });

  for (const [fault, id, message] of [
    ["fast-clock", "clock-skew", /member m3 is about (59|6\d) s ahead/],
    ["full-heap", "heap-high", /heap of 537 MB/],
  ] as const) {
    it(`reports the problem '${id}' for the affected member only`, async () => {
      const { flags, last } = await start();
      await restartWithFault(last, fault);
      const finding = await reported(flags, id, last.name);
      assert.match(finding.message, message);
      assert.equal(finding.result.findings.filter((each) => each.id === id).length, 1);
      await restart(last);
      await cleared(flags, id);
    });
  }

  it("reports a commit time in the future after a member's clock was corrected", async () => {
    const { client, flags, last } = await start({ size: 1 });
    await restartWithFault(last, "fast-clock");
    await untilSucceeds(() => client.kv.put("key", "value"), 60_000);
    await restart(last);
    assert.match((await reported(flags, "commit-time-ahead")).message, /^Revision \d+ .* in the future/);
  });

  it("reports a peer certificate that expires soon", async () => {
    const folder = temporaryFolder();
    await makeCertificates([{ name: "n1", hosts: ["127.0.0.1"] }], {
      folder,
      days: 10,
      isOverwriting: false,
    });
    const url = `https://127.0.0.1:${await freePort()}`;
    const { endpoint } = await startTestServer({
      flags: [
        `--listen-peer-urls=${url}`,
        `--initial-advertise-peer-urls=${url}`,
        `--peer-cert-file=${folder}/n1-peer.pem`,
        `--peer-key-file=${folder}/n1-peer.key`,
        `--peer-trusted-ca-file=${folder}/peer-ca.pem`,
      ],
    });
    const { message } = await reported({ endpoints: [endpoint] }, "certificate-expiring");
    assert.match(message, /^The peer certificate of member default .* expires in 9 days/);
  });

  for (const id of ["hash-mismatch", "alarm-corrupt"] as const) {
    it(`reports '${id}' for a member with a corrupted value, and suggests commands that repair the cluster`, async function () {
      skipIf(this, rocksSkipReason);
      const checks = id === "alarm-corrupt" ? ["--corrupt-check-time=1s"] : [];
      const { client, flags, last } = await start({ storage: "rocksdb", flags: checks });
      await client.kv.put("victim", "right");
      await cleared(flags, id);
      await last.stop();
      await replaceOnDisk(join(last.folder, "data/member/db"), "right", "wrong");
      last.spawn();
      await replace(await reported(flags, id, last.name), last, client);
      await cleared(flags, "hash-mismatch", "alarm-corrupt");
    });
  }

  it("reports mixed versions during a rolling upgrade", async () => {
    const { program, remove } = buildRevision("8b050521", temporaryFolder());
    cleanUps.push(remove);
    const { cluster, flags } = await start({ program });
    for (const [index, member] of cluster.members.entries()) {
      member.setProgram(join(repositoryRoot, "bin/run.js"));
      await restart(member);
      if (index === 0)
        assert.match(
          (await reported(flags, "mixed-versions")).message,
          /MetaStore 0\.1\.0 [^;]* on m2 and m3\b/,
        );
    }
    await cleared(flags, "mixed-versions");
  });
});
