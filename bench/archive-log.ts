/**
 * Measures what it costs to read changes from an archive in SeaweedFS: the CPU time and the peak memory of `log`, compared with a restore
 * of the same writes, and the objects that a query for recent changes downloads.
 *
 * Usage: `npm run bench -- archive-log [--writes 1000000] [--keys 50000] [--repeat 2]`
 *
 * All writes are in one chain, so that both commands replay all of them. Requires `weed` and `npm run build`.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { connect } from "../src/client/index.ts";
import { newestPoint, readCatalog } from "../src/tools/archive/index.ts";
import { createKeyFile, openStore } from "../src/tools/archive/store/index.ts";
import { Seaweed } from "../test/support/archive/seaweed.ts";
import { checkBuild, noUserConfig, ServerProcess } from "../test/support/harness/index.ts";
import { until } from "../test/support/harness/polling.ts";
import { metastoreCommand, Program } from "../test/support/harness/program.ts";
import { PutConnection } from "./harness/put-connection.ts";

const { values: flags } = parseArgs({
  options: {
    writes: { type: "string", default: "1000000" },
    keys: { type: "string", default: "50000" },
    repeat: { type: "string", default: "2" },
  },
});

const PREFIXES = 20;
const WRITERS = 200;
const COMPACTIONS = 10;
/** Longer than the time by which a reader widens a period for the skew of clocks. */
const PAUSE_MS = 15_000;
const WAIT_MS = 600_000;
const [writes, keys] = [Number(flags.writes), Number(flags.keys)];

checkBuild();
const folder = mkdtempSync(join(tmpdir(), "metastore-archive-log-"));
const s3 = await Seaweed.start();
const server = await ServerProcess.start({ kind: "metastore", folder: join(folder, "member") });
const client = connect({ endpoints: server.endpoint, timeoutMs: WAIT_MS });
const url = `s3://${s3.bucket}/prod`;
const identity = join(folder, "key.txt");
const recipient = await createKeyFile(identity);
const store = await openStore(url, { access: "read", env: s3.env });

/** The chain of each object that has been downloaded. */
let downloads: string[] = [];
const proxy = createServer((incoming, response) => {
  const { method, headers, url: path = "" } = incoming;
  const chain = /\/prod\/(v1-[^/?]+)\//.exec(path)?.[1];
  if (method === "GET" && chain !== undefined) downloads.push(chain);
  const forwarded = request(s3.endpoint + path, { method, headers }, (result) =>
    result.pipe(response.writeHead(result.statusCode!, result.headers)),
  );
  incoming.pipe(forwarded.on("error", () => response.destroy()));
}).listen(0, "127.0.0.1");
await once(proxy, "listening");

const usageHook = join(folder, "usage.cjs");
writeFileSync(
  usageHook,
  `if (require("node:worker_threads").isMainThread)
    process.on("exit", () => require("node:fs").writeSync(2, "\\nusage " + JSON.stringify(process.resourceUsage())));`,
);
const env = {
  ...process.env,
  ...noUserConfig,
  ...s3.env,
  METASTORE_ENDPOINTS: server.endpoint,
  METASTORE_TIMEOUT: "1m",
};

async function startArchiver(): Promise<Program> {
  const { length } = (await readCatalog(store)).chains;
  const args = ["archive", "run", url, "--encrypt-to", recipient, "--spool", join(folder, `spool-${length}`)];
  const archiver = new Program(metastoreCommand(args), { env });
  await until(
    async () => (await readCatalog(store)).chains[length]?.restorable !== undefined,
    "a base is stored",
    WAIT_MS,
  );
  return archiver;
}

/** Compacts everything, and waits until the archive has it. */
async function compactAndAwaitArchive(): Promise<void> {
  const { revision } = (await client.kv.range("a")).header;
  await client.kv.compact(revision);
  for (
    const deadlineMs = Date.now() + WAIT_MS;
    newestPoint(await readCatalog(store))!.revision < revision;
    await sleep(1_000)
  )
    assert.ok(Date.now() < deadlineMs, "the archiver does not catch up");
}

async function measure(label: string, args: readonly string[], expectedLines?: number): Promise<void> {
  downloads = [];
  const AWS_ENDPOINT_URL = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const [node, ...rest] = metastoreCommand([...args, "--identity", identity]);
  const program = new Program([node!, "--require", usageHook, ...rest], {
    env: { ...env, AWS_ENDPOINT_URL },
  });
  assert.equal(await program.exited, 0, program.stderr);
  if (expectedLines !== undefined) assert.equal(program.stdout.split("\n").length - 1, expectedLines);
  const { userCPUTime, systemCPUTime, maxRSS } = JSON.parse(/\nusage (.*)/.exec(program.stderr)![1]!);
  const cost = `${((userCPUTime + systemCPUTime) / 1e6).toFixed(1)} s of CPU, ${Math.round(maxRSS / 1024)} MiB`;
  console.log(`${label}: ${cost}, ${downloads.length} objects of ${new Set(downloads).size} chains`);
}

try {
  let archiver = await startArchiver();
  const connections = await Promise.all(
    Array.from({ length: WRITERS }, () => PutConnection.open(server.clientPort, "")),
  );
  let next = 0;
  for (let round = 1; round <= COMPACTIONS; round++) {
    await Promise.all(
      connections.map(async (connection) => {
        while (next < (writes * round) / COMPACTIONS) {
          const index = next++;
          const value = JSON.stringify({ index, token: randomBytes(16).toString("hex") }).padEnd(120);
          await connection.put(`app-${index % PREFIXES}/${index % keys}`, value);
        }
      }),
    );
    await compactAndAwaitArchive();
  }
  await archiver.kill("SIGTERM");
  console.log(`${writes} writes to ${keys} keys, with ${COMPACTIONS} compactions`);
  const log = ["log", "--archive", url];
  for (let run = 0; run < Number(flags.repeat); run++) {
    await measure("archive restore", ["archive", "restore", url, "--output", join(folder, "restored.snap")]);
    await measure("log of one prefix", [...log, "app-7/", "--since", "1d"], writes / PREFIXES);
  }
  await measure("log of all keys", [...log, "--since", "1d"], writes);

  archiver = await startArchiver();
  await sleep(PAUSE_MS);
  const since = new Date(Date.now() - 1_000).toISOString();
  for (let index = 0; index < 100; index++) await client.put(`app-7/${index}`, "recent");
  await sleep(2_000);
  await client.put("other", "");
  await compactAndAwaitArchive();
  await measure("log of the writes after a new base", [...log, "app-7/", "--since", since], 100);
} finally {
  client.destroy();
  await Promise.all([server.kill(), s3.stop()]);
  rmSync(folder, { recursive: true, force: true });
}
// The exit kills the archiver and closes the connections.
process.exit(0);
