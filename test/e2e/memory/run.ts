/**
 * Fills members that run under an enforced memory limit until they report NOSPACE, and checks that they recover.
 *
 *   npm test -- memory [--limit 256,2048] [--size 32,1000,100000,1000000] [--engine memory,rocksdb]
 *                          [--scenario restart,snapshot] [--quota MIB]
 *
 * Limits are in MiB and value sizes in bytes. `restart` uses one member, and `snapshot` (not run by default) uses three.
 * `--quota` replaces the default quota, to shorten the RocksDB runs. Creating a cgroup needs Linux, and usually root.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkBuild, ServerProcess } from "../../support/harness/index.ts";
import { Cluster } from "../cluster/harness/index.ts";
import { MemoryCgroup } from "./cgroup.ts";
import { fillAndRecover, installOverFullStore, type Outcome } from "./scenarios.ts";

const MIB = 1_048_576;
const { values: options } = parseArgs({
  options: {
    limit: { type: "string", default: "256,2048" },
    size: { type: "string", default: "32,1000,100000,1000000" },
    engine: { type: "string", default: "memory,rocksdb" },
    scenario: { type: "string", default: "restart" },
    quota: { type: "string", default: "0" },
  },
});

interface Run {
  readonly folder: string;
  readonly flags: readonly string[];
  readonly valueBytes: number;
  /** Runs the server in its own memory-limited cgroup, starting with its next spawn. */
  readonly confine: (server: ServerProcess) => void;
}

const scenarios: Record<string, (run: Run) => Promise<Outcome>> = {
  async restart({ folder, flags, valueBytes, confine }) {
    const server = await ServerProcess.prepare({ kind: "metastore", folder, flags });
    confine(server);
    return await fillAndRecover(server, valueBytes).finally(() => server.kill());
  },
  async snapshot({ folder, flags, valueBytes, confine }) {
    const allFlags = [...flags, "--snapshot-catchup-entries=1"];
    const cluster = await Cluster.start({
      kind: "metastore",
      size: 3,
      folder,
      flags: allFlags,
      isProxied: false,
    });
    try {
      for (const member of cluster.members) {
        await member.kill();
        confine(member.process);
      }
      await cluster.heal(120_000);
      return await installOverFullStore(cluster, valueBytes);
    } finally {
      await cluster.close();
    }
  },
};

/** Runs one combination and prints its row. The files of a failed run are kept. */
async function runOne(scenario: string, engine: string, limitMib: number, valueBytes: number): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "metastore-memory-"));
  const cgroups: MemoryCgroup[] = [];
  const confine = (server: ServerProcess): void => {
    const cgroup = new MemoryCgroup(limitMib * MIB);
    cgroups.push(cgroup);
    server.wrapper = cgroup.wrapper;
  };
  // The long election timeout also lengthens the time that a request may take on a busy machine.
  const flags = [
    `--storage=${engine}`,
    `--quota-backend-bytes=${Number(options.quota) * MIB}`,
    "--election-timeout=10000",
  ];
  const name = `${scenario}, ${engine}, limit ${limitMib} MiB, values of ${valueBytes} B`;
  const startMs = performance.now();
  try {
    const run = scenarios[scenario];
    if (run === undefined) throw new Error(`--scenario must be restart or snapshot, not ${scenario}`);
    const { keys, quotaBytes, peakBytes } = await run({ folder, flags, valueBytes, confine });
    const seconds = Math.round((performance.now() - startMs) / 1_000);
    console.log(
      `ok      ${name}: quota ${quotaBytes / MIB} MiB, ${keys} keys, peak ${Math.round(peakBytes / MIB)} MiB, ${seconds} s`,
    );
    rmSync(folder, { recursive: true });
  } catch (error) {
    console.log(`FAILED  ${name} (files in ${folder}):`, error);
    process.exitCode = 1;
  } finally {
    for (const cgroup of cgroups) cgroup.remove();
  }
}

function reasonToSkip(): string | undefined {
  try {
    new MemoryCgroup(256 * MIB).remove();
    return undefined;
  } catch (error) {
    return `cannot enforce a memory limit with a cgroup: ${(error as Error).message}`;
  }
}

const skipReason = reasonToSkip();
if (skipReason !== undefined) console.log(`skipped: ${skipReason}`);
else {
  checkBuild();
  for (const scenario of options.scenario.split(",")) {
    for (const engine of options.engine.split(",")) {
      for (const limit of options.limit.split(",")) {
        for (const size of options.size.split(","))
          await runOne(scenario, engine, Number(limit), Number(size));
      }
    }
  }
}
