/** Runs the queries of the Grafana dashboard and the alert rules in a real Prometheus that scrapes three members under load. */

import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parse } from "yaml";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { Cluster } from "./harness/index.ts";

interface Panel {
  readonly title: string;
  readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[];
}

interface Series {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [time: number, value: string];
}

const read = (path: string): string => readFileSync(join(repositoryRoot, path), "utf8");
const rulesFile = "deploy/prometheus/alerts.yaml";
const dashboard: { panels: Panel[]; templating: { list: { type: string; query: string }[] } } = JSON.parse(
  read("deploy/grafana/dashboard.json"),
);
const WAIT_MS = 120_000;

/** Replaces the dashboard's variables as Grafana does when all members are selected. */
const interpolate = (expr: string): string =>
  expr.replaceAll("$job", "metastore").replaceAll("$instance", ".+").replaceAll("$__rate_interval", "20s");

/** Writes, reads, watches and uses leases until `signal` is aborted. One request in each round fails on purpose. */
async function generateLoad(client: MetaStoreClient, signal: AbortSignal): Promise<void> {
  client
    .watch(prefix("load/"))
    .on("event", () => {})
    .on("error", () => {});
  for (let round = 0; !signal.aborted; round++) {
    try {
      const { id } = await client.leases.grant(2);
      await Promise.all(
        Array.from({ length: 20 }, (_, i) => client.kv.put(`load/${i}`, `${round}`, { lease: id })),
      );
      await client.kv.range("load/0");
      await client.leases.revoke(id + 1n);
    } catch {
      // The revocation names a lease that does not exist, and other requests fail while members are killed.
    }
    await sleep(50);
  }
}

describe("Prometheus scraping a three-member cluster under load", function () {
  this.timeout(2 * WAIT_MS);
  const stop = new AbortController();
  let folder: string | undefined;
  let cluster: Cluster;
  let client: MetaStoreClient | undefined;
  let prometheus: ChildProcess | undefined;
  let address: string;

  async function query(expr: string): Promise<Series[]> {
    const response = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query: expr })}`);
    const text = await response.text();
    assert.ok(response.ok, `${expr}: ${text}`);
    return JSON.parse(text).data.result;
  }

  /** Waits until the panel with this title shows the given values, in ascending order. */
  async function waitForPanel(title: string, expected: readonly number[]): Promise<void> {
    const expr =
      dashboard.panels.find((panel) => panel.title === title)?.targets?.[0]?.expr ?? assert.fail(title);
    await untilSucceeds(async () => {
      const values = (await query(interpolate(expr))).map(({ value }) => Number(value[1]));
      assert.deepEqual(values.sort(), expected, title);
    }, WAIT_MS);
  }

  before(async function () {
    skipIf(this, !findProgram("prometheus") && "prometheus is not installed");
    folder = mkdtempSync(join(tmpdir(), "metastore-prometheus-"));
    cluster = await Cluster.start({
      kind: "metastore",
      size: 3,
      folder,
      isProxied: false,
      flags: ["--metrics=extensive"],
    });
    const targets = cluster.members.map(({ endpoint }) => endpoint);
    const config = {
      global: { scrape_interval: "2s", evaluation_interval: "2s" },
      rule_files: [join(repositoryRoot, rulesFile)],
      scrape_configs: [{ job_name: "metastore", static_configs: [{ targets }] }],
    };
    writeFileSync(join(folder, "prometheus.yml"), JSON.stringify(config));
    address = `127.0.0.1:${await freePort()}`;
    const flags = [
      "--config.file=prometheus.yml",
      "--storage.tsdb.path=tsdb",
      `--web.listen-address=${address}`,
      "--log.level=error",
    ];
    prometheus = spawn("prometheus", flags, { cwd: folder, stdio: ["ignore", "ignore", "inherit"] });
    client = connect({ endpoints: targets });
    await client.quotas.set("load/", { maxKeys: 1_000 });
    void generateLoad(client, stop.signal);
    await waitForPanel("Members up", [3]);
  });

  after(async () => {
    stop.abort();
    client?.destroy();
    if (prometheus?.kill("SIGKILL")) await once(prometheus, "exit");
    await cluster?.close();
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true });
  });

  it("returns a number for every query of the dashboard, with the labels that its legend uses", async () => {
    const targets = dashboard.panels.flatMap(({ title, targets = [] }) =>
      targets.map((target) => ({ title, ...target })),
    );
    assert.ok(targets.length > 0);
    for (const { title, expr, legendFormat } of targets) {
      await untilSucceeds(async () => {
        const series = (await query(interpolate(expr))).find(({ value }) =>
          Number.isFinite(Number(value[1])),
        );
        assert.ok(series, `the panel "${title}" has no data for ${expr}`);
        for (const [, label] of legendFormat.matchAll(/\{\{(\w+)\}\}/g))
          assert.ok(series.metric[label!], `${title}: ${label}`);
      }, WAIT_MS);
    }
  });

  it("returns values for every query variable of the dashboard", async () => {
    for (const variable of dashboard.templating.list.filter(({ type }) => type === "query")) {
      const [, selector = "", label = ""] = /^label_values\((.*), (\w+)\)$/.exec(variable.query) ?? [];
      assert.ok((await query(interpolate(selector)))[0]?.metric[label], variable.query);
    }
  });

  it("finds data for the queries of the alert rules, and fires none while the cluster is healthy", async () => {
    for (const { alert, expr } of parse(read(rulesFile)).groups[0].rules as {
      alert: string;
      expr: string;
    }[]) {
      // These series exist only while an alarm is active. test/e2e/docs/alert-rules.slow.test.ts raises one.
      if (alert.endsWith("Alarm")) continue;
      // These queries find data only if something is wrong. alerts.test.ts causes that.
      if (/(MemberMissing|RejoinWaiting|BackupStale|CertificateExpiring)$/.test(alert)) continue;
      // This cluster has no TLS. That of alerts.test.ts has.
      if (/(TlsReloadFailed|RevocationListsDiffer)$/.test(alert)) continue;
      // This cluster has no archiver. test/e2e/deploy/kubernetes/scenario.test.ts stops one.
      if (alert.endsWith("ArchiveStale")) continue;
      // This query needs an hour of samples.
      if (alert.endsWith("Unprotected")) continue;
      // The load causes only the error NotFound, so that code stands in for the server errors.
      const measured = expr
        .replace(/^absent/, "")
        .replace(/ (>|==) [\d.]+$/, "")
        .replace("Unavailable", "NotFound");
      await untilSucceeds(async () => assert.notDeepEqual(await query(measured), [], alert), WAIT_MS);
    }
    assert.deepEqual(await query('ALERTS{alertstate="firing"}'), []);
  });

  it("scrapes only metrics that the metrics reference describes, and every metric in it", async () => {
    const scraped = [...(await cluster.members[0]!.process.metrics()).matchAll(/^# TYPE (\w+) (\w+)$/gm)];
    const documented = [...read("docs/reference/metrics.md").matchAll(/^\| `(\w+)` \| (\w+) \|/gm)];
    // The reference describes runtime metrics in prose, and audit metrics exist only with --audit-log.
    const comparable = (matches: RegExpMatchArray[]): string[] =>
      matches
        .map(([, name, type]) => `${name} ${type}`)
        .filter((line) => !/^(process|nodejs|os_fd|metastore_audit)_/.test(line))
        .sort();
    assert.deepEqual(comparable(scraped), comparable(documented));
  });

  it("shows the loss of quorum in the dashboard's health panels, and fires the alerts for it", async () => {
    const [down, noLeader, follower, leader] = [0, 1, 2, 3];
    await waitForPanel("Member state", [follower, follower, leader]);
    await waitForPanel("Leader", [1]);
    await waitForPanel("Alarms", [0]);
    for (const member of cluster.members.slice(1)) await member.kill();
    await waitForPanel("Member state", [down, down, noLeader]);
    await waitForPanel("Members down", [2]);
    await waitForPanel("Leader", [0]);
    await untilSucceeds(async () => {
      const firing = (await query('ALERTS{alertstate="firing"}')).map(({ metric }) => metric["alertname"]);
      assert.ok(
        firing.includes("MetaStoreMemberDown") && firing.includes("MetaStoreNoLeader"),
        firing.join(),
      );
    }, WAIT_MS);
  });
});
