import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "yaml";
import { connect } from "../../../src/client/index.ts";
import { ServerProcess } from "../../support/harness/index.ts";
import { Cluster, type Member, readCommandBlocks, until } from "../cluster/harness/index.ts";

interface Rule {
  readonly alert: string;
  readonly expr: string;
}

const [block = ""] = readCommandBlocks("operations/deployment.md").get("Alerts") ?? [];
const [, file = ""] = /^cat > alerts.yml <<'END'\n(.*?)^END$/ms.exec(block) ?? [];
const rules: readonly Rule[] = parse(file).groups[0].rules;

/** As much of Prometheus' language as the rules use: one metric of each member, or its increase, against a number. */
const language =
  /^(?:(?<increase>increase)\()?(?<metric>\w+)(?:\{job="metastore"\})?(?:\[15m\]\))? (?<operator>==|>) (?<bound>[\d.]+)$/;

/** What Prometheus knows of one member after a scrape. */
async function scrape(server: ServerProcess): Promise<string> {
  try {
    return `${await server.metrics()}\n# TYPE up gauge\nup 1\n`;
  } catch {
    return "up 0\n";
  }
}

function isTrue(alert: string, now: string, before = now): boolean {
  const { expr } = rules.find((rule) => rule.alert === alert) ?? assert.fail(`there is no ${alert}`);
  const { increase, metric, operator, bound } = language.exec(expr)?.groups ?? assert.fail(expr);
  const values = (text: string): number[] =>
    [...text.matchAll(new RegExp(`^${metric}(?:\\{.*\\})? (\\S+)$`, "gm"))].map(([, value]) => Number(value));
  const earlier = values(before);
  return values(now)
    .map((value, i) => (increase ? value - earlier[i]! : value))
    .some((value) => (operator === ">" ? value > Number(bound) : value === Number(bound)));
}

describe("The alert rules of docs/operations/deployment.md", function () {
  this.timeout(60_000);
  const tried = new Set<string>();
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-alerts-"));
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));
  const fires = async (alert: string, server: ServerProcess, before?: string): Promise<void> => {
    await until(`${alert} fires`, 15_000, async () => isTrue(alert, await scrape(server), before));
    tried.add(alert);
  };

  it("are quiet in a healthy cluster, and tell of leaders that change, a member that is down, and a lost majority", async () => {
    const cluster = await Cluster.start({ kind: "metastore", size: 3, folder, isProxied: false });
    try {
      const [first, second, third] = cluster.members as [Member, Member, Member];
      const healthy = await scrape(first.process);
      for (const { alert, expr } of rules) {
        const { metric } = language.exec(expr)?.groups ?? assert.fail(`the test cannot read ${expr}`);
        assert.match(healthy, new RegExp(`^# TYPE ${metric} `, "m"));
        assert.equal(isTrue(alert, healthy), false, alert);
      }
      for (const next of [second, third, second, third, second]) {
        const leader = (await cluster.leader()) ?? assert.fail("no leader");
        if (leader !== next) await leader.admin.moveLeader(next.id!);
      }
      await fires("MetaStoreManyLeaders", first.process, healthy);
      await third.kill();
      await fires("MetaStoreMemberDown", third.process);
      await second.kill();
      await fires("MetaStoreNoLeader", first.process);
    } finally {
      await cluster.close();
    }
  });

  it("tell of a quota that fills, and of the alarm when it is full", async () => {
    const flags = ["--quota-backend-bytes=300000"];
    const server = await ServerProcess.start({ kind: "metastore", folder, flags });
    const client = connect({ endpoints: server.endpoint });
    try {
      await client.kv.put("a", Buffer.alloc(280_000));
      await fires("MetaStoreQuotaFilling", server);
      assert.equal(isTrue("MetaStoreAlarm", await scrape(server)), false);
      await assert.rejects(client.kv.put("b", Buffer.alloc(100_000)), /database space exceeded/);
      await fires("MetaStoreAlarm", server);
    } finally {
      client.close();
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
      await fires("MetaStoreHeapFilling", server);
      await fires("MetaStoreMemoryFilling", server);
    } finally {
      await server.kill();
    }
  });

  it("are all tried here", () => {
    assert.deepEqual([...tried].sort(), rules.map(({ alert }) => alert).sort());
  });
});
