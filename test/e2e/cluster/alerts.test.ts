/**
 * Causes the faults that the alerts on members, backups and certificates detect, and evaluates the rules' queries in a real
 * Prometheus. As on Kubernetes, a member that is gone has no target. deploy/prometheus/alerts.test.yaml tests the delays.
 */

import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { parse } from "yaml";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { certificate } from "../../unit/tls/tls-fixture.ts";
import { Cluster } from "./harness/index.ts";

const WAIT_MS = 120_000;
const DAY_MS = 86_400_000;
/** Less than the five minutes for which Prometheus keeps a sample current, so that a query can look that far ahead. */
const BACKUP_AGE_SECONDS = 240;

const read = (path: string): string => readFileSync(join(repositoryRoot, path), "utf8");
const rules: { alert: string; expr: string }[] = parse(read("deploy/prometheus/alerts.yaml")).groups[0].rules;
const rule = (name: string): string => rules.find(({ alert }) => alert === `MetaStore${name}`)!.expr;
const membersDown: string = JSON.parse(read("deploy/grafana/dashboard.json"))
  .panels.find(({ title }: { title: string }) => title === "Members down")
  .targets[0].expr.replaceAll("$job", "metastore");
const program = join(repositoryRoot, "bin/run.js");

describe("The alerts on members, backups and certificates, in Prometheus with service discovery", function () {
  this.timeout(4 * WAIT_MS);
  const children: ChildProcess[] = [];
  let folder: string;
  let cluster: Cluster;
  let address: string;

  /** Returns the label of each series of the result, or its value if no label is named. */
  async function query(expr: string, label?: string, atSeconds = Date.now() / 1e3): Promise<string[]> {
    const parameters = new URLSearchParams({ query: expr, time: String(atSeconds) });
    const { data } = JSON.parse(await (await fetch(`http://${address}/api/v1/query?${parameters}`)).text());
    return data.result.map(({ metric, value }: { metric: Record<string, string>; value: string[] }) =>
      label === undefined ? value[1] : metric[label],
    );
  }
  const untilResult = (expected: string[], ...args: Parameters<typeof query>): Promise<void> =>
    untilSucceeds(async () => assert.deepEqual(await query(...args), expected, args[0]), WAIT_MS);

  async function discover(targets = cluster.upMembers.map(({ endpoint }) => endpoint)): Promise<void> {
    writeFileSync(join(folder, "next"), JSON.stringify([{ targets }]));
    renameSync(join(folder, "next"), join(folder, "targets.json"));
    await untilResult(
      targets.map(() => "1"),
      "up",
    );
  }

  async function writeCertificate(daysLeft: number): Promise<void> {
    const endWallMs = Date.now() + daysLeft * DAY_MS;
    const { cert, key } = await certificate("member", { startWallMs: endWallMs - 365 * DAY_MS, endWallMs });
    writeFileSync(join(folder, "cert"), cert);
    writeFileSync(join(folder, "key"), key);
  }

  before(async function () {
    skipIf(this, !findProgram("prometheus") && "prometheus is not installed");
    folder = mkdtempSync(join(tmpdir(), "metastore-alerts-"));
    await writeCertificate(300);
    const flags = [
      `--cert-file=${folder}/cert`,
      `--key-file=${folder}/key`,
      `--backup-max-age=${BACKUP_AGE_SECONDS}s`,
    ];
    cluster = await Cluster.start({
      kind: "metastore",
      size: 3,
      folder,
      isProxied: false,
      hasTlsPort: true,
      flags,
    });
    const config = {
      global: { scrape_interval: "2s" },
      scrape_configs: [
        { job_name: "metastore", file_sd_configs: [{ files: ["targets.json"], refresh_interval: "1s" }] },
      ],
    };
    writeFileSync(join(folder, "prometheus.yml"), JSON.stringify(config));
    address = `127.0.0.1:${await freePort()}`;
    children.push(spawn("prometheus", [`--web.listen-address=${address}`], { cwd: folder, stdio: "ignore" }));
    await discover();
  });

  after(async () => {
    for (const child of children) if (child.kill("SIGKILL")) await once(child, "exit");
    await cluster?.close();
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true });
  });

  it("select nothing while the cluster is healthy", async () => {
    await untilResult(["0"], membersDown);
    for (const name of ["MemberMissing", "RejoinWaiting", "BackupStale", "CertificateExpiring"])
      assert.deepEqual(await query(rule(name)), [], name);
  });

  it("count a backup only if it was stored", async () => {
    const save = (file: string) =>
      promisify(execFile)(process.execPath, [
        program,
        "snapshot",
        "save",
        file,
        "--endpoints",
        cluster.members[0]!.endpoint,
      ]);
    const saved = "max(metastore_backup_saved_timestamp_seconds)";
    // A directory cannot be replaced by the file.
    await assert.rejects(save(cluster.members[0]!.folder));
    assert.match(
      await cluster.members[0]!.process.metrics(),
      /^metastore_backup_saved_timestamp_seconds 0$/m,
    );
    const dueSeconds = Date.now() / 1e3 + BACKUP_AGE_SECONDS;
    assert.deepEqual(await query(rule("BackupStale"), "job", dueSeconds), ["metastore"]);
    assert.equal((await save(join(folder, "backup.snap"))).stderr, "");
    await untilResult(["1"], `${saved} > bool 0`);
    assert.deepEqual(await query(rule("BackupStale"), "job", dueSeconds), []);
  });

  it("select a certificate that expires soon, until it is renewed", async () => {
    await writeCertificate(10);
    await untilResult(["client", "client", "client"], rule("CertificateExpiring"), "side");
    await writeCertificate(300);
    await untilResult([], rule("CertificateExpiring"));
  });

  it("select a certificate that could not be reloaded, until its key matches", async () => {
    writeFileSync(join(folder, "cert"), (await certificate("member")).cert);
    await untilResult(["cert", "cert", "cert"], rule("TlsReloadFailed"), "file");
    await writeCertificate(300);
    await untilResult([], rule("TlsReloadFailed"));
  });

  it("find that the members have the same revocation list", async () => {
    await untilResult(["client"], rule("RevocationListsDiffer").replace("!=", "=="), "side");
    assert.deepEqual(await query(rule("RevocationListsDiffer")), []);
  });

  it("select a member that has no target, until it is removed", async () => {
    const missing = cluster.members[2]!;
    await missing.kill();
    await discover();
    await untilResult([missing.id!.toString(16)], rule("MemberMissing"), "Remote");
    await untilResult(["1"], membersDown);
    await cluster.remove(missing, WAIT_MS);
    await untilResult([], rule("MemberMissing"));
    await untilResult(["0"], membersDown);
  });

  it("select a cluster without targets, and a member without data that has no cluster to join", async () => {
    await discover([]);
    assert.deepEqual(await query(rule("AllMembersDown")), ["1"]);
    assert.deepEqual(await query(membersDown), []);
    const [metrics, client, own, other] = await Promise.all(
      [0, 1, 2, 3].map(async () => `127.0.0.1:${await freePort()}`),
    );
    const flags = [
      "--rejoin",
      "--name=empty",
      `--listen-metrics-urls=http://${metrics}`,
      `--listen-client-urls=http://${client}`,
      `--initial-advertise-peer-urls=http://${own}`,
      `--initial-cluster=empty=http://${own},other=http://${other}`,
    ];
    children.push(spawn(process.execPath, [program, "serve", ...flags], { cwd: folder, stdio: "ignore" }));
    await discover([metrics!]);
    await untilResult([metrics!], rule("RejoinWaiting"), "instance");
  });
});
