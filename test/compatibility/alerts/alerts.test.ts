/**
 * Checks that etcd's standard alert rules fire for MetaStore when they fire for etcd, and that metrics with etcd's
 * names have etcd's types, labels and buckets. It uses the build in dist/, promtool, and the etcd on the PATH.
 *
 * Exactly the alerts that a condition lists must fire, apart from its side effects. The healthy conditions also forbid the alerts
 * for latency, so run the suite on an otherwise idle host.
 */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Cluster } from "../../e2e/cluster/harness/index.ts";
import { findProgram } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { type Condition, conditions, type Scene, type Server } from "./conditions.ts";
import { firingAlerts, nameOf, type Scrape, scrape } from "./evaluation.ts";
import { rules } from "./rules.ts";

/** Time for which a condition is observed again if its alerts are wrong. A server needs time to notice a fault. */
const SETTLE_MS = 120_000;

function requireProgram(context: Mocha.Context, program: string | undefined): void {
  skipIf(
    context,
    program !== undefined && findProgram(program) === undefined && `${program} is not on the PATH`,
  );
}

async function inCluster<T>(
  server: Server,
  { size, quotaBytes }: Pick<Condition, "size" | "quotaBytes">,
  run: (scene: Scene, folder: string) => Promise<T>,
): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), "metastore-alerts-"));
  const cleanups: Scene["cleanups"] = [async () => rmSync(folder, { recursive: true, force: true })];
  try {
    const cluster = await Cluster.start({
      ...(server === "etcd" ? { kind: "etcd" } : { kind: "metastore", storage: server }),
      size,
      folder,
      electionTimeoutMs: 2_500,
      flags: ["--metrics=extensive", `--quota-backend-bytes=${quotaBytes ?? 2 ** 27}`],
    });
    cleanups.push(() => cluster.close());
    const leader = await cluster.waitForLeader();
    return await run(
      { cluster, leader, followers: cluster.members.filter((each) => each !== leader), cleanups },
      folder,
    );
  } finally {
    for (const cleanup of cleanups.reverse()) await cleanup();
  }
}

describe("etcd's standard alert rules", function () {
  this.timeout(600_000);

  it("each have a condition in which they must fire for etcd", () => {
    const covered = new Set(conditions.flatMap(({ fires }) => fires("etcd")));
    assert.deepEqual([...covered].sort(), Object.keys(rules).sort());
  });

  for (const server of ["etcd", "memory", "rocksdb"] as const)
    for (const condition of conditions) {
      const expected = [...condition.fires(server)].sort();
      it(`on ${server}, fire ${expected.join(", ") || "nothing"} if ${condition.title}`, async function () {
        for (const program of ["promtool", condition.program, server === "etcd" ? "etcd" : undefined])
          requireProgram(this, program);
        await inCluster(server, condition, async (scene, folder) => {
          await condition.enter?.(scene);
          const deadlineMs = performance.now() + SETTLE_MS;
          let before = await scrape(scene.cluster.members);
          for (;;) {
            await condition.act(scene);
            const after = await scrape(scene.cluster.members);
            const all = await firingAlerts(before, after, condition.isTrend ?? false, folder);
            const firing = all.filter((name) => !condition.tolerated?.includes(name));
            if (firing.join() === expected.join() || performance.now() > deadlineMs)
              return assert.deepEqual(firing, expected);
            console.log(`      so far: ${firing.join(", ") || "no alerts"}`);
            before = after;
          }
        });
      });
    }
});

describe("The metrics that have etcd's names", function () {
  this.timeout(600_000);

  /** Describes each metric by its type, the names of its labels and the bounds of its buckets. */
  function shapesOf({ samples, types }: Scrape): Map<string, string> {
    const parts = new Map<string, Set<string>>();
    for (const series of samples.keys()) {
      const family = types.has(nameOf(series))
        ? nameOf(series)
        : nameOf(series).replace(/_(bucket|sum|count)$/, "");
      const shape = parts.get(family) ?? new Set([types.get(family) ?? ""]);
      for (const [, label = "", value] of series.matchAll(/(\w+)="([^"]*)"/g))
        shape.add(label === "le" ? Number(value).toPrecision(6) : label);
      parts.set(family, shape);
    }
    return new Map([...parts].map(([family, shape]) => [family, [...shape].sort().join(" ")]));
  }

  /** The metrics whose values depend only on the requests, and not on timing or on the implementation. */
  const exact =
    /^etcd_(server_(has_leader|is_le\w+|proposals_(failed_total|pending)|quota_\w+)|network_(known|active)_peers|mvcc_(put|delete)_total|debugging_(auth_revision|lease_(granted|revoked)_total|lease_ttl_total_(sum|count)|mvcc_(\w+_revision|keys_total|events_total|total_put_size_in_bytes|(slow_)?watcher_total|watch_stream_total)))$/;

  function totalsOf({ samples }: Scrape): Record<string, number> {
    const totals: Record<string, number> = {};
    for (const [series, value] of samples)
      if (exact.test(nameOf(series))) totals[nameOf(series)] = (totals[nameOf(series)] ?? 0) + value;
    return totals;
  }

  const afterWorkload = (server: Server): Promise<Scrape> =>
    inCluster(server, { size: 3 }, async (scene) => {
      await conditions[0]!.act(scene);
      const { kv } = scene.leader.admin.client;
      await kv.compact((await kv.put("deleted", "")).header.revision, { physical: true });
      await kv.delete("deleted");
      for (const member of scene.cluster.members) await member.admin.client.kv.range("small");
      return await scrape(scene.cluster.members);
    });

  for (const server of ["memory", "rocksdb"] as const)
    it(`have etcd's types, labels, buckets and counts on ${server} after the same requests`, async function () {
      requireProgram(this, "etcd");
      const [theirs, ours] = [await afterWorkload("etcd"), await afterWorkload(server)];
      const [theirShapes, ourShapes] = [shapesOf(theirs), shapesOf(ours)];
      const shared = [...ourShapes.keys()].filter(
        (name) => /^(etcd|grpc)_/.test(name) && theirShapes.has(name),
      );
      assert.ok(shared.length > 60, `only ${shared.length} metrics are shared`);
      const describeAll = (shapes: Map<string, string>) =>
        shared.map((name) => `${name}: ${shapes.get(name)}`);
      assert.deepEqual(
        [describeAll(ourShapes), totalsOf(ours)],
        [describeAll(theirShapes), totalsOf(theirs)],
      );
    });
});
