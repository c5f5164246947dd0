/** Checks deploy/prometheus/alerts.yaml with promtool, and against the metrics of real members in trouble. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { connect } from "../../../src/client/index.ts";
import { takeConnectionExceptions } from "../../support/harness/connection-exceptions.ts";
import { findProgram, repositoryRoot, ServerProcess } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { Cluster, type Member } from "../cluster/harness/index.ts";

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly runbook_url: string };
}

interface RuleTest {
  readonly alert_rule_test: readonly {
    readonly alertname: string;
    readonly exp_alerts: readonly unknown[];
  }[];
}

const read = (path: string): string => readFileSync(join(repositoryRoot, path), "utf8");
const promtoolTests = "deploy/prometheus/alerts.test.yaml";
const allRules: readonly Rule[] = parse(read("deploy/prometheus/alerts.yaml")).groups.flatMap(
  (group: { rules: Rule[] }) => group.rules,
);

/** Matches the subset of PromQL that this file can evaluate: one metric, or its increase, compared with a number. */
const expressionPattern =
  /^(?:(?<increase>increase)\()?(?<metric>\w+)\{job="metastore"(?:, (?<label>\w+="[^"]*"))?\}(?:\[15m\]\))? (?<operator>==|>) (?<bound>[\d.]+)$/;

/** Rules that this file does not trigger on real members. test/e2e/cluster/prometheus.test.ts and alerts.test.ts beside it run them in Prometheus. */
const untriggered = [
  "AllMembersDown",
  "RequestsFailing",
  "SlowDisk",
  "EventLoopBlocked",
  "CorruptAlarm",
  "MemberMissing",
  "RejoinWaiting",
  "BackupStale",
  "Unprotected",
  "CertificateExpiring",
  "TlsReloadFailed",
  "RevocationListsDiffer",
];
/** The rules for members. operations.slow.test.ts checks the metrics of the archiver's rule, and record.test.ts the recorder's. */
const rules = allRules.filter(
  ({ alert, expr }) =>
    !untriggered.includes(alert.replace("MetaStore", "")) && !/metastore-(archiver|recorder)/.test(expr),
);

/** Returns the metrics of a member, with the `up` metric that Prometheus adds to each scrape. */
async function scrape(server: ServerProcess): Promise<string> {
  try {
    return `${await server.metrics()}\n# TYPE up gauge\nup 1\n`;
  } catch {
    return "up 0\n";
  }
}

function isFiring(alert: string, now: string, before = now): boolean {
  const { expr } = rules.find((rule) => rule.alert === alert) ?? assert.fail(`no rule is named ${alert}`);
  const {
    increase,
    metric,
    label = "",
    operator,
    bound,
  } = expressionPattern.exec(expr)?.groups ?? assert.fail(expr);
  const values = (text: string): number[] =>
    [...text.matchAll(new RegExp(`^${metric}(?:\\{.*\\})? (\\S+)$`, "gm"))]
      .filter(([line]) => line.includes(label))
      .map(([, value]) => Number(value));
  const earlier = values(before);
  return values(now)
    .map((value, i) => (increase ? value - earlier[i]! : value))
    .some((value) => (operator === ">" ? value > Number(bound) : value === Number(bound)));
}

describe("The Prometheus alert rules", () => {
  it("pass their promtool tests", function () {
    skipIf(this, !findProgram("promtool") && "promtool is not installed");
    this.timeout(60_000);
    const options = { cwd: repositoryRoot, encoding: "utf8" } as const;
    const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", promtoolTests], options);
    assert.equal(status, 0, stdout + stderr);
  });

  it("each have a promtool test in which they fire, and one in which they do not", () => {
    const cases = parse(read(promtoolTests)).tests.flatMap(
      (test: RuleTest) => test.alert_rule_test,
    ) as RuleTest["alert_rule_test"];
    for (const { alert } of allRules) {
      const outcomes = cases
        .filter(({ alertname }) => alertname === alert)
        .map(({ exp_alerts }) => exp_alerts.length > 0);
      assert.deepEqual(new Set(outcomes), new Set([true, false]), alert);
    }
  });

  it("each link to an existing runbook section, and are listed in the monitoring guide with their severity", () => {
    const guide = read("docs/operations/monitoring.md");
    for (const { alert, labels, annotations } of allRules) {
      const [path = "", anchor] = annotations.runbook_url.split("#");
      const anchors = [...read(path).matchAll(/^#+ (.*)$/gm)].map(([, title]) =>
        title!.toLowerCase().replaceAll(" ", "-"),
      );
      assert.ok(anchors.includes(anchor!), `${alert}: ${path} has no section ${anchor}`);
      assert.ok(guide.includes(`[\`${alert}\`](troubleshooting.md#${anchor}) | ${labels.severity} |`), alert);
    }
  });
});

describe("The Prometheus alert rules that have thresholds, tested on running members", function () {
  this.timeout(60_000);
  const fired = new Set<string>();
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-alerts-"));
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));
  const waitUntilFiring = async (alert: string, server: ServerProcess, before?: string): Promise<void> => {
    await until(async () => isFiring(alert, await scrape(server), before), `${alert} fires`, 15_000);
    fired.add(alert);
  };

  it("stay silent while the cluster is healthy, and fire when the leader changes often, a member goes down or quorum is lost", async () => {
    const cluster = await Cluster.start({ kind: "metastore", size: 3, folder, isProxied: false });
    try {
      const [first, second, third] = cluster.members as [Member, Member, Member];
      const healthy = await scrape(first.process);
      for (const { alert, expr } of rules) {
        const { metric } =
          expressionPattern.exec(expr)?.groups ?? assert.fail(`the test cannot parse the expression ${expr}`);
        assert.match(healthy, new RegExp(`^# TYPE ${metric} `, "m"));
        assert.equal(isFiring(alert, healthy), false, alert);
      }
      for (const next of [second, third, second, third, second]) {
        const leader = (await cluster.leader()) ?? assert.fail("no leader");
        if (leader !== next) await leader.admin.moveLeader(next.id!);
      }
      await waitUntilFiring("MetaStoreManyLeaders", first.process, healthy);
      await third.kill();
      await waitUntilFiring("MetaStoreMemberDown", third.process);
      await second.kill();
      await waitUntilFiring("MetaStoreNoLeader", first.process);
    } finally {
      await cluster.close();
    }
  });

  it("fire when the storage quota or a prefix's quota is nearly used up, and when the NOSPACE alarm is raised", async () => {
    const flags = ["--quota-backend-bytes=300000"];
    const server = await ServerProcess.start({ kind: "metastore", folder, flags });
    const client = connect({ endpoints: server.endpoint });
    try {
      await client.kv.put("a", Buffer.alloc(280_000));
      await waitUntilFiring("MetaStoreQuotaFilling", server);
      await client.quotas.set("a", { maxLiveBytes: 300_000 });
      await waitUntilFiring("MetaStorePrefixQuotaFilling", server);
      assert.equal(isFiring("MetaStoreNoSpaceAlarm", await scrape(server)), false);
      await assert.rejects(client.kv.put("b", Buffer.alloc(100_000)), /database space exceeded/);
      await waitUntilFiring("MetaStoreNoSpaceAlarm", server);
    } finally {
      client.destroy();
      await server.kill();
    }
  });

  it("fire when the size limit of the change log has deleted recent changes", async () => {
    const server = await ServerProcess.start({
      kind: "metastore",
      folder,
      flags: ["--change-log-max-size=100"],
    });
    const client = connect({ endpoints: server.endpoint });
    try {
      for (const value of ["1", "2"])
        await client.kv.compact((await client.kv.put("a", value)).header.revision, { physical: true });
      await waitUntilFiring("MetaStoreUndoImpaired", server);
    } finally {
      client.destroy();
      await server.kill();
    }
  });

  it("fire while the disk hangs, when the health checks fail and doctor names the member too", async () => {
    const failpoint = `127.0.0.1:${await freePort()}`;
    const server = await ServerProcess.prepare({ kind: "metastore", folder });
    server.wrapper = ["env", `GOFAIL_HTTP=${failpoint}`];
    server.spawn();
    const client = connect({ endpoints: server.endpoint, timeoutMs: 30_000 });
    const probe = (): Promise<number[]> =>
      Promise.all(
        ["health", "readyz", "livez"].map(
          async (path) => (await fetch(`http://${server.endpoint}/${path}`)).status,
        ),
      );
    try {
      await server.ready(60_000);
      await fetch(`http://${failpoint}/raftAfterSave`, { method: "PUT", body: 'sleep("60s")' });
      void client.kv.put("a", "b").catch(() => undefined);
      await waitUntilFiring("MetaStoreDiskStalled", server);
      assert.deepEqual(await probe(), [503, 503, 200]);
      const command = ["bin/run.js", "doctor", "--endpoints", server.endpoint];
      const doctor = spawnSync(process.execPath, command, { cwd: repositoryRoot, encoding: "utf8" });
      assert.match(doctor.stdout, /disk-stalled.*The\s+disk\s+of\s+member\s+\S+\s+has\s+stalled/s);
      assert.notEqual(doctor.status, 0);
    } finally {
      client.destroy();
      await server.kill();
    }
  });

  it("fire if the heap or the memory is nearly used up", async () => {
    const preload = join(folder, "ballast.cjs");
    // The ballast is 86% of the heap limit, and the process pretends to be in a container that it fills.
    writeFileSync(
      preload,
      `globalThis.ballast = Array.from({ length: 440 }, () => new Array(65_536).fill(0));
      process.constrainedMemory = () => 256 * 2 ** 20;`,
    );
    const nodeFlags = ["--max-old-space-size=256", `--require=${preload}`];
    const server = await ServerProcess.start({ kind: "metastore", folder, nodeFlags });
    try {
      await waitUntilFiring("MetaStoreHeapFilling", server);
      await waitUntilFiring("MetaStoreMemoryFilling", server);
    } finally {
      await server.kill();
    }
  });

  it("fire if an exception has closed a connection", async () => {
    const preload = join(repositoryRoot, "test/integration/support/planted-bugs.cjs");
    const server = await ServerProcess.start({
      kind: "metastore",
      folder,
      nodeFlags: [`--require=${preload}`],
    });
    try {
      const before = await scrape(server);
      await assert.rejects(fetch(`http://${server.endpoint}/throw/listener`));
      await waitUntilFiring("MetaStoreConnectionExceptions", server, before);
    } finally {
      await server.kill();
    }
    assert.equal(takeConnectionExceptions().length, 1);
  });

  it("have each been triggered by at least one test in this file", () => {
    assert.deepEqual([...fired].sort(), rules.map(({ alert }) => alert).sort());
  });
});
