/**
 * Measures what it costs to query a change log of seven days. Compares the CPU time of `log`, `history` and `undo --all --dry-run`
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
import { parseArgs } from "node:util";
import { Message, RawClient, type ServerProcess } from "../test/support/harness/index.ts";
import {
  compareQueries,
  outputOf,
  printLogSize,
  runScenario,
  setClock,
  WAIT_MS,
} from "./harness/aged-member.ts";
import { prng } from "./harness/disk-load.ts";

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
const startMs = Date.now() - PERIOD_MS;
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
      setClock(server, startMs + (PERIOD_MS * compaction) / compactions);
    }
  } finally {
    client.close();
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
      label: "undo --all --dry-run of five keys",
      args: ["undo", prefix, "--all", "--since", "6d", "--dry-run", "-o", "json"],
      result: /"action": ?"(overwrite|delete)"/g,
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

async function measure(server: ServerProcess): Promise<void> {
  await printLogSize(server, writes);
  const checked = queries().map((query) => ({
    ...query,
    async run(command: readonly string[]): Promise<undefined> {
      const output = await outputOf(command);
      assert.equal(output.match(query.result)?.length, query.resultCount, output);
    },
  }));
  await compareQueries(server, checked, Number(flags.repeat));
}

const sizes = `${keyOf(keys - 1).length}-byte keys, ${valueAt(writes).length}-byte values`;
console.log(`${writes} writes to ${keys} keys, ${compactions} compactions, ${sizes}, ${flags.storage}`);
await runScenario({ folder: flags.folder, flags: ["--storage", flags.storage], startMs, build, measure });
