/**
 * Measures what it costs to query a change log of seven days. Compares the CPU time of `log`, `history` and `revert --dry-run`
 * with that of `get`, for the command and the member together, and prints the size of the log per write.
 *
 * Usage: `npm run bench -- change-log [--writes 2000000] [--keys 200000] [--compactions 2000] [--txn-puts 50] [--repeat 5]
 * [--storage memory] [--folder DIR]`
 *
 * While the log is built, the member's wall clock starts seven days ago and steps forward after each compaction. `--folder` keeps
 * the data after the run. If the folder already contains data, it is measured again, and the sizes must be the same.
 * Requires Linux and `npm run build`.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { FILE_SUFFIX } from "../src/change-log/file-format.ts";
import {
  checkBuild,
  Message,
  noUserConfig,
  RawClient,
  ServerProcess,
} from "../test/support/harness/index.ts";
import { metastoreCommand, Program } from "../test/support/harness/program.ts";
import { inOrderOf } from "./harness/comparison.ts";
import { mebibytes, printResult, prng } from "./harness/disk-load.ts";
import { medianOf } from "./harness/statistics.ts";

const { values: flags } = parseArgs({
  options: {
    writes: { type: "string", default: "2000000" },
    keys: { type: "string", default: "200000" },
    compactions: { type: "string", default: "2000" },
    "txn-puts": { type: "string", default: "50" },
    repeat: { type: "string", default: "5" },
    storage: { type: "string", default: "memory" },
    folder: { type: "string" },
  },
});

const PERIOD_MS = 7 * 86_400_000;
const KEYS_PER_PREFIX = 5;
/** Number of revisions that `log` lists on a terminal. */
const FIRST_PAGE_REVISIONS = 20;
/** Time without a change of the log's files after which the merges count as finished. */
const SETTLED_MS = 5_000;
const WAIT_MS = 600_000;
const [writes, keys, compactions] = [Number(flags.writes), Number(flags.keys), Number(flags.compactions)];
const txnPuts = Number(flags["txn-puts"]);

const prefixOf = (index: number): string => `app-${Math.floor(index / KEYS_PER_PREFIX)}/`;
const keyOf = (index: number): string => `${prefixOf(index)}setting-${index % KEYS_PER_PREFIX}`;

/** Returns a value of about 120 bytes, of which 32 are random hexadecimal digits. */
function valueAt(write: number): string {
  const token = createHash("md5").update(String(write)).digest("hex");
  return JSON.stringify({ write, token, owner: "team-payments", isEnabled: true, region: "eu-west-1" });
}

/** The order in which the keys are written again and again. It is random, so that every file spans all prefixes. */
const order = Array.from({ length: keys }, (_, index) => ({ index, rank: prng.below(2 ** 31) }))
  .sort((left, right) => left.rank - right.rank)
  .map(({ index }) => index);

checkBuild();
const folder = flags.folder ?? mkdtempSync(join(tmpdir(), "metastore-change-log-"));
mkdirSync(folder, { recursive: true });
const clockHook = join(folder, "clock.cjs");
const offsetFile = join(folder, "clock-offset");
const usageHook = join(folder, "usage.cjs");
writeFileSync(
  clockHook,
  `const fs = require("node:fs"), path = ${JSON.stringify(offsetFile)}, now = Date.now;
  let offsetMs = Number(fs.readFileSync(path, "utf8"));
  fs.watch(path, () => (offsetMs = Number(fs.readFileSync(path, "utf8") || offsetMs))).unref();
  Date.now = () => now() + offsetMs;`,
);
writeFileSync(
  usageHook,
  `if (require("node:worker_threads").isMainThread)
    process.on("exit", () => require("node:fs").writeSync(2, "\\nusage " + JSON.stringify(process.cpuUsage())));`,
);

/** Starts the member, calls `use`, and stops the member. */
async function withMember(nodeFlags: string[], use: (server: ServerProcess) => Promise<void>): Promise<void> {
  const options = { kind: "metastore", folder, flags: ["--storage", flags.storage], nodeFlags } as const;
  const server = await ServerProcess.prepare(options);
  try {
    server.spawn();
    await server.ready(WAIT_MS);
    await use(server);
    await server.stop();
  } finally {
    await server.kill();
  }
}

/** Sets the member's clock to the time of a compaction. The last one is in the present. */
function setClock(compaction: number): void {
  writeFileSync(offsetFile, String(Math.round(PERIOD_MS * (compaction / compactions - 1))));
}

async function build(server: ServerProcess): Promise<void> {
  const client = new RawClient(server.endpoint);
  const putOf = (write: number) => [keyOf(order[write % keys]!), valueAt(write)] as const;
  try {
    for (let [compaction, next] = [1, 0]; compaction <= compactions; compaction++) {
      const end = Math.round((writes * compaction) / compactions);
      const txns: Promise<number>[] = [];
      for (; next < end; next = Math.min(end, next + txnPuts)) {
        const length = Math.min(txnPuts, end - next);
        txns.push(client.putAll(Array.from({ length }, (_, i) => putOf(next + i))));
      }
      // A physical compaction responds after the changes have been saved, so each compaction writes a file.
      const revision = Math.max(...(await Promise.all(txns)));
      await client.call(
        "/etcdserverpb.KV/Compact",
        new Message().integer(1, revision).integer(2, 1),
        WAIT_MS,
      );
      setClock(compaction);
    }
  } finally {
    client.close();
  }
  await settledFiles();
  printResult("member's CPU time to build the log", `${(server.usage().cpuMs / 1_000).toFixed(0)} s`);
}

/** Waits until the merges have finished, because their CPU time would count as that of the queries. Returns the paths of the files. */
async function settledFiles(): Promise<string[]> {
  const directory = join(folder, "data", "member", "changes");
  for (let last = ""; ; await sleep(SETTLED_MS)) {
    const names = readdirSync(directory);
    const isSettled = names.join() === last && names.every((name) => name.endsWith(FILE_SUFFIX));
    if (isSettled) return names.map((name) => join(directory, name));
    last = names.join();
  }
}

interface Query {
  readonly label: string;
  readonly args: readonly string[];
  /** Matches each result in the command's output. */
  readonly result: RegExp;
  readonly resultCount: number;
}

function queries(): Query[] {
  const first = KEYS_PER_PREFIX * Math.floor(keys / KEYS_PER_PREFIX / 2);
  const [prefix, key] = [prefixOf(first), keyOf(first)];
  const writesOf = (index: number): number => Math.ceil((writes - order.indexOf(index)) / keys);
  const prefixWrites = Array.from({ length: KEYS_PER_PREFIX }, (_, i) => writesOf(first + i));
  const line = /\n/g;
  return [
    { label: "get", args: ["get", key], result: /"token"/g, resultCount: 1 },
    {
      label: "log of five keys",
      args: ["log", prefix, "--keys"],
      result: line,
      resultCount: prefixWrites.reduce((sum, count) => sum + count),
    },
    { label: "history of one key", args: ["history", key], result: line, resultCount: writesOf(first) },
    {
      label: "revert --dry-run of five keys",
      args: ["revert", prefix, "--since", "6d", "--dry-run"],
      result: /^--- /gm,
      resultCount: KEYS_PER_PREFIX,
    },
    {
      label: "first page of log --keys",
      args: ["log", "--keys", "--limit", String(FIRST_PAGE_REVISIONS)],
      result: /^(\d+)\t(?!.*^\1\t)/gms,
      resultCount: FIRST_PAGE_REVISIONS,
    },
    // The number of change sets on the page depends on the pauses between the writes.
    {
      label: "first page of log",
      args: ["log", "--limit", String(FIRST_PAGE_REVISIONS)],
      result: /^\d/g,
      resultCount: 1,
    },
  ];
}

/** Runs a query, checks its result, and returns the CPU time of both processes. */
async function costOf(server: ServerProcess, query: Query): Promise<{ clientMs: number; memberMs: number }> {
  const [node, ...rest] = metastoreCommand([
    ...query.args,
    "--endpoints",
    server.endpoint,
    "--timeout",
    "1m",
  ]);
  const startMs = server.usage().cpuMs;
  const env = { ...process.env, ...noUserConfig };
  const program = new Program([node!, "--require", usageHook, ...rest], { env });
  assert.equal(await program.exited, 0, program.stderr);
  const memberMs = server.usage().cpuMs - startMs;
  assert.equal(program.stdout.match(query.result)?.length, query.resultCount, program.stdout);
  const { user, system } = JSON.parse(/\nusage (.*)/.exec(program.stderr)![1]!);
  return { clientMs: (user + system) / 1_000, memberMs };
}

async function measure(server: ServerProcess): Promise<void> {
  const rows = queries().map((query) => ({ query, costs: [] as Awaited<ReturnType<typeof costOf>>[] }));
  // This round is not measured. It fills the code cache of the CLI, and the member opens its log.
  for (const { query } of rows) await costOf(server, query);
  const files = await settledFiles();
  const logBytes = files.reduce((sum, path) => sum + statSync(path).size, 0);
  printResult(
    "size of the log",
    `${mebibytes(logBytes)} in ${files.length} files, ${(logBytes / writes).toFixed(1)} bytes per write`,
  );
  for (let round = 0; round < Number(flags.repeat); round++)
    for (const { query, costs } of inOrderOf(round, rows)) costs.push(await costOf(server, query));
  const totalsMs = rows.map(({ costs }) => medianOf(costs.map((cost) => cost.clientMs + cost.memberMs)));
  for (const [i, { query, costs }] of rows.entries()) {
    const memberMs = medianOf(costs.map((cost) => cost.memberMs));
    const ratio = (totalsMs[i]! / totalsMs[0]!).toFixed(2);
    printResult(
      query.label,
      `${totalsMs[i]!.toFixed(0)} ms of CPU (member ${memberMs} ms), ${ratio} times get`,
    );
  }
}

try {
  const sizes = `${keyOf(keys - 1).length}-byte keys, ${valueAt(writes).length}-byte values`;
  console.log(`${writes} writes to ${keys} keys, ${compactions} compactions, ${sizes}, ${flags.storage}`);
  if (!existsSync(join(folder, "data"))) {
    setClock(0);
    await withMember(["--require", clockHook], build);
  }
  await withMember([], measure);
} finally {
  if (flags.folder === undefined) rmSync(folder, { recursive: true, force: true });
}
