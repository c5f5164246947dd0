// The findings that need separate processes or long waits are tested in test/e2e/cluster/doctor.test.ts.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeCertificates } from "../../../src/cli/certs/certificate-directory.ts";
import { isSkewed, offsetOf } from "../../../src/cli/doctor/clocks.ts";
import { severities } from "../../../src/cli/doctor/finding.ts";
import { commandLines } from "../../../src/cli/doctor/index.ts";
import { type ClusterOptions, startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { generateCertificate } from "../../../src/tls/index.ts";
import { repositoryRoot } from "../../support/harness/index.ts";
import { freePorts } from "../../support/harness/ports.ts";
import { ServerFixture } from "../../unit/server/server-fixture.ts";
import { run } from "../grammar/in-process.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, temporaryFolder } from "../support/cli-process.ts";
import { cleared, commandsOf, doctor, reported, runFix } from "./doctor-run.ts";

describe("The diagnostic command 'metastore doctor'", function () {
  this.timeout(120_000);
  let cluster: TestCluster | undefined;
  before(buildCli);
  afterEach(() => cluster?.close());
  after(cleanUp);

  async function start(options: ClusterOptions = {}) {
    cluster = await startCluster(options);
    return { cluster, flags: { endpoints: cluster.endpoints, timeout: "30s" } };
  }

  it("reports a dead member and the lost fault tolerance as text, lists what it could not check, and exits with 9", async () => {
    const { cluster, flags } = await start({ members: 3 });
    await cluster.members[2]!.kill();
    await cluster.leader();
    const args = ["--endpoints", cluster.members[0].endpoint, "--timeout", "30s"];
    const { stdout, exitCode } = await metastore(["doctor", ...args]);
    const text = stdout.toString();
    assert.match(text, /^WARNING member-down\n {2}Member m3 does not respond at 127/m);
    assert.match(text, /^WARNING no-fault-tolerance\n {2}Only 2 of 3 .*^NOTICE auth-disabled/ms);
    assert.match(
      text,
      new RegExp(`^ +metastore member replace m3 --name m3 --peer-urls \\S+ ${args.join(" ")}$`, "m"),
    );
    assert.match(text, /^NOT CHECKED\n {2}- lag, .*hashes: m3 does not respond$/m);
    assert.equal(exitCode, 9);
    await cluster.members[2]!.restart();
    await cleared(flags, "member-down", "no-fault-tolerance");
  });

  it("prints JSON in which no check has passed, and exits with 4, if no member responds", async () => {
    const { stdout, exitCode } = await metastore(["doctor", "--endpoints", "127.0.0.1:1", "-o", "json"]);
    const { healthy, complete, findings, checks } = JSON.parse(stdout.toString());
    assert.deepEqual([exitCode, healthy, complete], [4, false, false]);
    assert.deepEqual([findings[0].id, findings[0].severity], ["cluster-unreachable", "critical"]);
    assert.ok(checks.every(({ result }: { result: string }) => result !== "passed"));
  });

  it("reports a change log that its size limit cuts short", async () => {
    const { cluster, flags } = await start({ flags: { "change-log-max-size": "30kB" } });
    const { kv } = cluster.connect();
    await cleared(flags, "change-log-cut-short", "change-log-gap");
    for (let i = 0; i < 3; i++) {
      const { header } = await kv.put(`key${i}`, randomBytes(20_000));
      await kv.compact(header.revision, { physical: true });
    }
    await reported(flags, "change-log-cut-short");
  });

  it("names the keys that fill the change log, and reports no loss if thinning was enough", async () => {
    const { cluster, flags } = await start({ flags: { "change-log-max-size": "4MB" } });
    const { kv } = cluster.connect();
    await kv.put("config/a", "good");
    for (let i = 0; i < 30; i++) await kv.put(`blobs/${i}/data`, randomBytes(40_000));
    await kv.compact((await kv.range("any")).header.revision, { physical: true });
    for (let i = 0; i < 30; i++) await kv.put("job/state", randomBytes(200_000));
    await kv.compact((await kv.range("any")).header.revision, { physical: true });
    await reported(flags, "change-log-thinned");
    const text = (
      await metastore(["doctor", "--endpoints", cluster.members[0].endpoint, "--timeout", "30s"])
    ).stdout.toString();
    for (const name of ['"blobs/"', '"job/state"']) assert.ok(text.includes(name), text);
    assert.doesNotMatch(text, /config\/|has deleted/);
  });

  it("reports a nearly full quota and the NOSPACE alarm, and suggests commands that fix both", async () => {
    const { cluster, flags } = await start({
      flags: {
        "quota-backend-bytes": 1_000_000,
        "quota-auto-clear": false,
        "auto-compaction-retention": "0",
      },
    });
    const { kv } = cluster.connect();
    const overwrite = async (times: number): Promise<void> => {
      for (let i = 0; i < times; i++) await kv.put("key", Buffer.alloc(50_000));
    };
    await overwrite(17);
    await runFix(await reported(flags, "quota-high"));
    await cleared(flags, "quota-high");
    await assert.rejects(overwrite(30), { etcdCode: "noSpace" });
    const alarm = await reported(flags, "alarm-nospace");
    assert.equal(alarm.result.checks.find(({ name }) => name === "quota")?.result, "failed");
    await runFix(alarm);
    await cleared(flags, "alarm-nospace", "quota-high");
    await overwrite(1);
  });

  it("suggests no compaction if current data fills the quota", async () => {
    const { cluster, flags } = await start({ flags: { "quota-backend-bytes": 1_000_000 } });
    await cluster.connect().kv.put("key", Buffer.alloc(850_000));
    assert.deepEqual(commandsOf(await reported(flags, "quota-high")), []);
  });

  it("warns that a member with --rejoin verifies no peers, once authentication is enabled", async () => {
    const fixture = new ServerFixture();
    try {
      const peer = `http://127.0.0.1:${(await freePorts(1))[0]}`;
      const rejoin = {
        rejoin: true,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
        "initial-cluster": `default=${peer}`,
      };
      const server = await fixture.start({ ...rejoin, "bcrypt-cost": 4 });
      const flags = { endpoints: server.addresses.client, timeout: "30s" };
      await cleared(flags, "peer-port-unauthenticated");
      const { auth } = fixture.connect(server);
      await auth.userAdd("root", "secret");
      await auth.userGrantRole("root", "root");
      await auth.enable();
      const { result } = await reported({ ...flags, user: "root:secret" }, "peer-port-unauthenticated");
      assert.equal(result.exitCode, 9);
    } finally {
      await fixture.end();
    }
  });

  it("exits with 0 if all findings are only notices, and suggests working commands to enable authentication", async () => {
    const { flags } = await start();
    const finding = await reported(flags, "auth-disabled");
    assert.deepEqual(
      finding.result.findings.map(({ id }) => id),
      ["unprotected", "too-few-voters", "auth-disabled"],
    );
    assert.equal(finding.result.exitCode, 0);
    const folder = temporaryFolder();
    writeFileSync(join(folder, "root.password"), "secret\n");
    await runFix(finding, folder);
    await cleared({ ...flags, user: "root:secret" }, "auth-disabled");
    await assert.rejects(doctor({ ...flags, user: "root:wrong" }), { etcdCode: "authFailed" });
  });

  it("reports a member that never started, and suggests a command that removes it", async () => {
    const { cluster, flags } = await start();
    await cluster.connect().cluster.memberAdd(["http://127.0.0.1:1"], { learner: true });
    await runFix(await reported(flags, "member-not-started"));
    await cleared(flags, "member-not-started");
  });

  for (const sizes of [
    [1, 1, 1],
    [1, 2],
  ]) {
    it(`fails, like cluster health and cluster status, for the endpoints of clusters of ${sizes.join(", ")} members`, async () => {
      const clusters = await Promise.all(sizes.map((members) => startCluster({ members })));
      try {
        const endpoints = clusters.flatMap((each) => each.endpoints);
        for (const line of [
          "doctor",
          "cluster health",
          "cluster health --cluster",
          "cluster status --once",
        ]) {
          const { exitCode, stdout, stderr } = await run([
            ...line.split(" "),
            "--endpoints",
            endpoints.join(),
            "--timeout",
            "30s",
          ]);
          assert.equal(exitCode, 9, `${line}: ${stderr}`);
          assert.doesNotMatch(stdout, /Passed|is healthy/);
          for (const endpoint of endpoints)
            assert.match(
              stdout + stderr,
              new RegExp(`${endpoint} [^;\\n]*has cluster \\w+, timeline \\w{16}`),
              line,
            );
        }
      } finally {
        for (const each of clusters) await each.close();
      }
    });
  }

  it("reports an endpoint that belongs to no member, like cluster status", async () => {
    const { flags } = await start();
    const endpoints = [...flags.endpoints, "127.0.0.1:1"];
    const { message } = await reported({ ...flags, endpoints }, "endpoint-unlisted");
    assert.match(message, /127\.0\.0\.1:1 .*connection refused/);
    const { exitCode, stderr } = await run(["cluster", "status", "--once", "--endpoints", endpoints.join()]);
    assert.equal(exitCode, 9);
    assert.match(stderr, /^127\.0\.0\.1:1: connection refused$/m);
  });

  it("reports the quorum as not checked, and exits with 9, if the time runs out while a leader is known", async () => {
    const { cluster, flags } = await start({ members: 2, flags: { "election-timeout": 5_000 } });
    const leader = await cluster.leader();
    await cluster.members.find((member) => member !== leader)!.isolate();
    const { findings, checks, exitCode } = await doctor({ ...flags, timeout: "2s" });
    assert.equal(
      checks.find(({ name }) => name === "quorum")?.result,
      "incomplete",
      JSON.stringify(findings),
    );
    assert.equal(exitCode, 9);
  });

  describe("with TLS", () => {
    const server = { name: "m1", hosts: ["127.0.0.1"] };
    const admin = { name: "admin", hosts: [] };

    async function startWithTls(folder: string) {
      const [ca, cert, key] = ["ca.pem", "m1.pem", "m1.key"].map((name) => join(folder, name)) as [
        string,
        string,
        string,
      ];
      const { flags } = await start({ flags: { "cert-file": cert, "key-file": key, "trusted-ca-file": ca } });
      return { ...flags, cacert: ca, cert: join(folder, "admin.pem"), key: join(folder, "admin.key") };
    }

    it("reports expiring server and client certificates, and suggests commands that renew them", async () => {
      const folder = temporaryFolder();
      await makeCertificates([server, admin], { folder, days: 10, isOverwriting: false });
      const flags = await startWithTls(folder);
      const { result } = await reported(flags, "certificate-expiring", "m1");
      const findings = result.findings.filter(({ id }) => id === "certificate-expiring");
      assert.equal(findings.length, 2);
      for (const finding of findings) {
        assert.match(finding.message, /expires in 9 days/);
        await runFix(finding);
      }
      await cleared(flags, "certificate-expiring", "certificate-unusable");
    });

    it("reports a certificate that was renewed without its key, until the key arrives", async () => {
      const [folder, renewed] = [temporaryFolder(), temporaryFolder()];
      await makeCertificates([server, admin], { folder, days: 365, isOverwriting: false });
      const flags = await startWithTls(folder);
      cpSync(folder, renewed, { recursive: true });
      await makeCertificates([server], { folder: renewed, days: 365, isOverwriting: true });
      cpSync(join(renewed, "m1.pem"), join(folder, "m1.pem"));
      assert.equal((await reported(flags, "tls-reload-failed", "m1")).result.exitCode, 9);
      cpSync(join(renewed, "m1.key"), join(folder, "m1.key"));
      await cleared(flags, "tls-reload-failed");
    });

    it("reports an expired certificate, and suggests renewing it only if the CA's key is present", async () => {
      const folder = temporaryFolder();
      await makeCertificates([server, admin], { folder, days: 365, isOverwriting: false });
      const read = (name: string): string => readFileSync(join(folder, name), "utf8");
      const issuer = { cert: read("ca.pem"), key: read("ca.key") };
      const expired = await generateCertificate({ ...server, issuer, startWallMs: 1e12, endWallMs: 1.1e12 });
      writeFileSync(join(folder, "m1.pem"), expired.cert);
      writeFileSync(join(folder, "m1.key"), expired.key);
      const flags = await startWithTls(folder);
      rmSync(join(folder, "ca.key"));
      assert.deepEqual(commandsOf(await reported(flags, "certificate-unusable")), []);
      writeFileSync(join(folder, "ca.key"), issuer.key);
      const finding = await reported(flags, "certificate-unusable");
      assert.match(finding.message, /expired at 2004-11-09/);
      await runFix(finding);
      await cleared(flags, "certificate-unusable", "cluster-unreachable");
      const untrusted = await reported(
        { ...flags, cacert: join(folder, "peer-ca.pem") },
        "certificate-unusable",
      );
      assert.match(untrusted.message, /not trusted/);
    });
  });

  it("includes the connection flags, but never a password, in the commands that it suggests", async () => {
    const flags = {
      endpoints: ["a:1", "b:2"],
      cacert: "my ca.pem",
    };
    for (const [credentials, variables] of [
      [{ user: "root:se:cret" }, {}],
      [{ user: "root", "password-file": "-" }, { METASTORE_PASSWORD: "secret" }],
    ] as const)
      assert.equal(
        (await commandLines({ ...flags, ...credentials }, variables)).connected(["alarm", "disarm"]),
        "metastore alarm disarm --endpoints a:1,b:2 --cacert 'my ca.pem' --user root",
      );
  });

  it("does not mistake a long round trip or the resolution of the Date header for clock skew", () => {
    const host = { minMs: 0, maxMs: 0 };
    for (let serverMs = 10_000; serverMs <= 18_000; serverMs += 100)
      assert.equal(isSkewed(offsetOf(serverMs - (serverMs % 1_000), 10_000, 18_000), host), false);
    assert.equal(isSkewed(offsetOf(12_000, 10_000, 10_020), host), true);
    assert.equal(isSkewed(offsetOf(7_000, 10_000, 10_020), host), true);
  });

  it("has the id and severity of every finding listed in docs/reference/formats.md", () => {
    const page = readFileSync(join(repositoryRoot, "docs/reference/formats.md"), "utf8");
    const rows = [...page.matchAll(/^\| `([a-z-]+)` \| (critical|warning|notice) \|/gm)];
    assert.deepEqual(
      rows.map(([, id, severity]) => [id, severity]),
      Object.entries(severities),
    );
  });
});
