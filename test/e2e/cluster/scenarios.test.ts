import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../../support/harness/polling.ts";
import { Cluster } from "./harness/index.ts";
import { chaosRound } from "./scenarios/chaos-round.ts";
import { scenarios } from "./scenarios/index.ts";
import type { ScenarioOptions } from "./scenarios/scenario.ts";

const seed = Number(process.env["METASTORE_SEED"] ?? 1);
/** Path of the `bin/run.js` or etcd binary to test instead of the default. */
const program = process.env["CLUSTER_PROGRAM"];
/** `CLUSTER_SERVER=etcd` runs the tests against etcd, which validates the harness itself. */
const kind = process.env["CLUSTER_SERVER"] === "etcd" ? "etcd" : "metastore";

describe(`Cluster of real processes (${kind}, METASTORE_SEED=${seed})`, () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-cluster-"));
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));
  const options = (): ScenarioOptions => ({
    kind,
    folder,
    seed,
    log: () => {},
    ...(program === undefined ? {} : { program }),
  });

  for (const { name, guarantee, minutes, run } of scenarios) {
    it(`${guarantee} (${name})`, async function () {
      this.timeout(minutes[1] * 60_000);
      const { violations } = await run(options(), true);
      assert.deepEqual(violations, []);
    });
  }

  // etcd's own tests of these probes block only one direction, which does not cut off a MetaStore member.
  it("fails the health and readiness probes of a partitioned member, but not its liveness probe", async function () {
    this.timeout(90_000);
    const cluster = await Cluster.start({ ...options(), size: 3 });
    try {
      const [cutOff] = cluster.members;
      const statusOf = async (path: string) => (await fetch(`http://${cutOff!.endpoint}${path}`)).status;
      assert.deepEqual(await Promise.all(["/health", "/readyz"].map(statusOf)), [200, 200]);
      cluster.links.split([cutOff!.name], cluster.names.slice(1), { kind: "stall" });
      await until(
        async () => (await cutOff!.admin.status()).leader === 0n,
        "the member has lost its leader",
        30_000,
      );
      assert.deepEqual(await Promise.all(["/health", "/readyz", "/livez"].map(statusOf)), [503, 503, 200]);
    } finally {
      await cluster.close();
    }
  });

  it("violates no guarantee during ten seconds of mixed faults", async function () {
    this.timeout(90_000);
    const { violations } = await chaosRound({ ...options(), seconds: 10, size: 3, clients: 8 });
    assert.deepEqual(violations, []);
  });

  it("is reported as violating linearizability (real-time order) if the test deliberately makes stale reads", async function () {
    this.timeout(90_000);
    const withStaleReads = {
      seconds: 10,
      size: 3,
      clients: 8,
      areReadsStale: true,
      only: ["partition", "slow"],
    };
    const { violations } = await chaosRound({ ...options(), ...withStaleReads });
    assert.ok(violations.some((text) => text.startsWith("real time")));
  });
});
