/**
 * `npm test -- cron`: runs the scheduled job of the coordination guide in three processes, and restarts them in turn
 * with SIGTERM. Options: `[--restarts N] [--server etcd]`.
 *
 * The suite serves the address that the job calls, so it decides when each job ends. Two jobs must never overlap, and each process
 * must finish its job and exit with 0. A control runs first. It resigns at SIGTERM without waiting for its job, and the suite
 * fails unless it finds that overlap.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect, prefix } from "../../../src/client/index.ts";
import { checkBuild, repositoryRoot, ServerProcess } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { Program } from "../../support/harness/program.ts";
import { runAsOneTest } from "../../support/harness/summary.ts";

const INSTANCE_COUNT = 3;
/** Time for which a job continues after SIGTERM. It exceeds the example's period, so a successor would start a job. */
const JOB_MS = 1_500;
/** The same for one job. It exceeds the client's default timeout and the default TTL together. */
const LONG_JOB_MS = 17_000;
const WAIT_MS_MAX = 120_000;

const { values } = parseArgs({
  options: { restarts: { type: "string", default: "50" }, server: { type: "string", default: "metastore" } },
});
const restartCount = Number(values.restarts);
const kind = values.server;
assert.ok(Number.isInteger(restartCount) && restartCount > 0, "--restarts must be a positive integer");
assert.ok(kind === "metastore" || kind === "etcd", "--server must be metastore or etcd");

function replaced(code: string, text: string, replacement: string): string {
  assert.ok(code.includes(text), `the example does not contain ${text}`);
  return code.replace(text, replacement);
}

function readExample(): string {
  const guide = readFileSync(join(repositoryRoot, "docs/guides/coordination.md"), "utf8");
  const [, code] = /^## Run a scheduled job.*?^```ts\n(.*?)\n^```$/ms.exec(guide) ?? [];
  assert.ok(code, "the guide has no example of a scheduled job");
  const lines = code.split("\n");
  assert.ok(lines.length <= 12, `the example has ${lines.length} lines, but may have 12`);
  assert.ok(Math.max(...lines.map(({ length }) => length)) <= 110, "the example has a line that is too long");
  return code;
}

/** The service that the example calls. A job lasts from its request until `finishAll()`. */
class Jobs {
  readonly running: ServerResponse[] = [];
  overlapCount = 0;
  /** Number of jobs whose process did not wait for the response. */
  abandonedCount = 0;
  readonly server = createServer((_, response) => {
    if (this.running.push(response) > 1) this.overlapCount += 1;
    response.on("close", () => {
      if (!response.writableEnded) this.abandonedCount += 1;
    });
  });

  finishAll(): void {
    for (const response of this.running.splice(0)) response.end();
  }
}

/**
 * Restarts the leader `count` times during its job. `whileStopping` decides how long the job continues after
 * SIGTERM.
 */
async function restartInTurn(
  code: string,
  endpoint: string,
  count: number,
  whileStopping: (jobs: Jobs, restart: number) => Promise<unknown>,
): Promise<Pick<Jobs, "overlapCount" | "abandonedCount">> {
  const jobs = new Jobs();
  await once(jobs.server.listen(0, "127.0.0.1"), "listening");
  const { port } = jobs.server.address() as AddressInfo;
  const program = replaced(code, "reports.internal", `127.0.0.1:${port}`);
  const client = connect({ endpoints: endpoint, timeoutMs: WAIT_MS_MAX });
  /** The instances in the order of their campaigns, so that the first one leads. */
  const instances: Program[] = [];
  const startInstance = async (): Promise<void> => {
    const options = { cwd: repositoryRoot, env: { METASTORE_ENDPOINTS: endpoint } };
    const instance = new Program([process.execPath, "--input-type=module", "--eval", program], options);
    instances.push(instance);
    const hasJoined = async () => (await client.kv.range(prefix("cron/"))).count === instances.length;
    await until(hasJoined, () => `an instance campaigns; ${instance.describe()}`, WAIT_MS_MAX);
  };
  try {
    while (instances.length < INSTANCE_COUNT) await startInstance();
    for (let restart = 1; restart <= count; restart++) {
      await until(() => jobs.running.length > 0, "the leader starts a job", WAIT_MS_MAX);
      const leader = instances[0]!;
      void leader.kill("SIGTERM");
      await whileStopping(jobs, restart);
      jobs.finishAll();
      await leader.succeed(WAIT_MS_MAX);
      instances.shift();
      await startInstance();
    }
    return { overlapCount: jobs.overlapCount, abandonedCount: jobs.abandonedCount };
  } finally {
    await Promise.all(instances.map((instance) => instance.kill()));
    await client.delete(prefix("cron/"));
    client.destroy();
    jobs.server.close();
  }
}

checkBuild();
const example = readExample();
const folder = mkdtempSync(join(tmpdir(), "metastore-cron-"));
const server = await ServerProcess.start({ kind, folder });

async function checkExample(): Promise<void> {
  const resigning = replaced(
    example,
    "  for (",
    '  process.once("SIGTERM", () => leader.resign());\n  for (',
  );
  const control = await restartInTurn(resigning, server.endpoint, 1, (jobs) =>
    until(() => jobs.overlapCount > 0, "the jobs of the control overlap", WAIT_MS_MAX),
  );
  console.log(`control, which resigns at SIGTERM: ${control.overlapCount} overlap in 1 restart`);

  const { overlapCount, abandonedCount } = await restartInTurn(
    example,
    server.endpoint,
    restartCount,
    (_, restart) => sleep(restart === 1 ? LONG_JOB_MS : JOB_MS),
  );
  console.log(
    `example: ${overlapCount} overlaps and ${abandonedCount} abandoned jobs in ${restartCount} restarts`,
  );
  assert.deepEqual({ overlapCount, abandonedCount }, { overlapCount: 0, abandonedCount: 0 });
}

process.exitCode = await runAsOneTest(() =>
  checkExample().finally(async () => {
    await server.kill();
    rmSync(folder, { recursive: true, force: true });
  }),
);
