import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkBuild } from "../../support/harness/build.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import { WAIT_LIMIT_MS } from "../disk/program.ts";
import { persist, Workload } from "../disk/workload.ts";
import { Deployment } from "./deployment.ts";
import { describeRow, dimensions, type Row, rows } from "./rows.ts";

describe("Configuration matrix", function () {
  this.timeout(5 * WAIT_LIMIT_MS);
  before(checkBuild);

  it("has a row for every pair of values of two dimensions", () => {
    const values = Object.entries(dimensions).flatMap(([name, choices]) =>
      choices.map((value) => ({ name: name as keyof Row, value })),
    );
    const pairs = values.flatMap((left) =>
      values.filter(({ name }) => name > left.name).map((right) => [left, right]),
    );
    const missing = pairs.filter(
      (pair) => !rows.some((row) => pair.every(({ name, value }) => row[name] === value)),
    );
    assert.deepEqual(missing, []);
  });

  for (const row of process.env["METASTORE_FULL"] === "1" ? rows : rows.slice(0, 1)) {
    it(`keeps its data through a snapshot, a restart, a kill, a replacement and a restore: ${describeRow(row)}`, async () => {
      const folder = mkdtempSync(join(tmpdir(), "metastore-matrix-"));
      const deployment = new Deployment(row, folder);
      try {
        await exercise(row, deployment);
      } finally {
        await deployment.killAll();
        rmSync(folder, { recursive: true, force: true });
      }
    });
  }
});

async function exercise(row: Row, deployment: Deployment): Promise<void> {
  const workload = new Workload();
  const write = (): Promise<void> => persist(WAIT_LIMIT_MS, () => workload.write(deployment.client, 3));
  /** Checks that the cluster accepts writes, that every member has all data, and that authentication is as configured. */
  const check = async (): Promise<void> => {
    for (const { client } of deployment.members) await persist(WAIT_LIMIT_MS, () => workload.verify(client));
    await write();
    const { members } = await untilSucceeds(() => deployment.client.cluster.memberList(), WAIT_LIMIT_MS);
    assert.equal(members.filter(({ isLearner }) => !isLearner).length, row.size);
    const read = deployment.asAnonymous(({ kv }) => kv.range("any"));
    await (row.auth === "none" ? read : assert.rejects(read, /user name is empty|permission denied/));
  };

  await deployment.create();
  await write();
  await persist(WAIT_LIMIT_MS, () => workload.fillSegment(deployment.client));
  for (const member of deployment.members) {
    await until(
      () => member.countLogged("saved snapshot") > 0,
      "each member has saved a snapshot",
      WAIT_LIMIT_MS,
    );
  }
  await check();

  await Promise.all(deployment.members.map((member) => member.stop()));
  await deployment.start();
  await check();

  // The kill interrupts writes.
  const interrupted = workload
    .write(deployment.client, Number.POSITIVE_INFINITY)
    .catch((error: Error) => error);
  const { plain } = workload.acknowledged;
  await until(() => workload.acknowledged.plain > plain, "writes are in flight", WAIT_LIMIT_MS);
  await deployment.killAll();
  assert.ok(!((await interrupted) instanceof assert.AssertionError), String(await interrupted));
  await deployment.start();
  await check();

  const added = await deployment.replaceMember();
  assert.ok(added.countLogged("applied snapshot") > 0, "the new member has not received a snapshot");
  await check();

  await persist(WAIT_LIMIT_MS, () => workload.verify(deployment.client));
  await deployment.saveBackup();
  await deployment.killAll();
  await deployment.restoreBackup();
  await deployment.start();
  await check();
}
