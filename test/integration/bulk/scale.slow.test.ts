/** Runs the bulk commands on many keys. METASTORE_FULL=1 selects the full sizes, which take a few minutes. */

import assert from "node:assert/strict";
import { createCipheriv, createHash, randomInt } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { limits } from "../../../src/lib/limits.ts";
import { cleanUp, shell, startTestServer, type TestServer, temporaryFolder } from "../support/cli-process.ts";

const isFull = process.env["METASTORE_FULL"] === "1";
const RANDOM_KEYS = isFull ? 10_000 : 300;
const MANY_KEYS = isFull ? 1_000_000 : 2_000;
const MEMORY_MIB_MAX = 300;

/** Prints `MANY_KEYS` records in an order that is far from sorted. */
const manyRecords = `awk 'BEGIN { for (i = 0; i < ${MANY_KEYS}; i++) { n = i * 7919 % ${MANY_KEYS}; printf "{\\"key\\":\\"many/%d/key-%07d\\",\\"value\\":\\"%064d\\"}\\n", n % 4, n, n } }'`;

/**
 * Pipelines that run in this order on one server, and the output of each. Every `metastore` process in them must
 * stay below the memory limit. To cover another command, add a row. The store starts empty, at revision 1.
 */
const steps: readonly (readonly [name: string, script: string, output: RegExp])[] = [
  ["import from a pipe", `${manyRecords} | metastore import -`, new RegExp(`^${MANY_KEYS} created`)],
  ["export", "metastore export --prefix many/ | wc -l", new RegExp(`^ *${MANY_KEYS}\n`)],
  ["du", "metastore du many/", new RegExp(`^${MANY_KEYS * 82}\t${MANY_KEYS}\tmany/$`, "m")],
  [
    "export and import of unchanged keys as one JSON document",
    "metastore export --prefix many/ --format json | metastore import - --prefix many/ --prune",
    new RegExp(`^0 created, 0 overwritten, 0 deleted, ${MANY_KEYS} unchanged`),
  ],
  [
    "diff with the empty store",
    "metastore diff many/ --rev 1 | grep -c '^+0'",
    new RegExp(`^${MANY_KEYS}\n`),
  ],
  [
    "diff of two full states",
    "REV=$(metastore put many/new 1 -o json | grep -o '\"revision\":[0-9]*' | cut -d: -f2); metastore diff many/ --rev $((REV - 1)) --keys",
    /^ADDED\tmany\/new\n$/,
  ],
];

/** Returns keys and values that are binary, empty, multi-line, 1 MB long or shaped like paths. */
function randomPairs(seed: string): Map<string, Buffer> {
  const cipher = createCipheriv("aes-256-ctr", createHash("sha256").update(seed).digest(), Buffer.alloc(16));
  const bytes = (length: number): Buffer => cipher.update(Buffer.alloc(length));
  const below = (limit: number): number => bytes(4).readUInt32BE() % limit;
  const pieces = ["../", "/", ".", "\n", "\r\n", "\0", "%", "é", '"', "\\", "a", " "];
  const text = (): Buffer =>
    Buffer.from(Array.from({ length: below(8) }, () => pieces[below(pieces.length)]).join(""));
  const any = (): Buffer => (below(2) === 0 ? text() : bytes(below(40)));
  const pairs = new Map<string, Buffer>();
  while (pairs.size < RANDOM_KEYS) {
    pairs.set(`random/${any().toString("latin1")}`, pairs.size % 200 === 199 ? bytes(1_000_000) : any());
  }
  return pairs;
}

describe("Bulk commands on many keys", function () {
  this.timeout(isFull ? 1_800_000 : 120_000);
  let source: TestServer;
  let target: TestServer;
  const clients: MetaStoreClient[] = [];

  before(async () => {
    [source, target] = await Promise.all([startTestServer(), startTestServer()]);
    clients.push(connect({ endpoints: source.endpoint }), connect({ endpoints: target.endpoint }));
  });

  after(() => {
    for (const client of clients) client.destroy();
    cleanUp();
  });

  for (const [name, script, output] of steps) {
    it(`${name} handles ${MANY_KEYS} keys in less than ${MEMORY_MIB_MAX} MiB`, async () => {
      const folder = temporaryFolder();
      const [hook, report] = [join(folder, "report-memory.cjs"), join(folder, "peaks")];
      const append = `require("fs").appendFileSync(${JSON.stringify(report)}, process.resourceUsage().maxRSS + " ")`;
      writeFileSync(hook, `process.on("exit", () => ${append});`);
      const env = {
        METASTORE_ENDPOINTS: source.endpoint,
        METASTORE_TIMEOUT: "1m",
        NODE_OPTIONS: `--require ${hook}`,
      };
      const { exitCode, stdout, stderr, tookMs } = await shell(script, env);
      assert.equal(exitCode, 0, stderr);
      assert.match(stdout.toString(), output);
      const peaksMib = readFileSync(report, "utf8")
        .trim()
        .split(" ")
        .map((kib) => Math.ceil(Number(kib) / 1024));
      const rate = Math.round((1_000 * MANY_KEYS) / tookMs);
      if (isFull) console.log(`${name}: peak ${peaksMib.join(" and ")} MiB, ${rate} keys/s`);
      assert.ok(Math.max(...peaksMib) < MEMORY_MIB_MAX, `peak memory in MiB: ${peaksMib}`);
    });
  }

  const seed = process.env["SEED"] ?? String(randomInt(2 ** 32));
  it(`export | import copies ${RANDOM_KEYS} random keys byte for byte, and a second import writes nothing (SEED=${seed})`, async () => {
    const [from, to] = clients as [MetaStoreClient, MetaStoreClient];
    const pairs = randomPairs(seed);
    const queue = pairs.entries();
    const writer = async (): Promise<void> => {
      for (const [key, value] of queue)
        await from.put(Buffer.from(key, "latin1"), value, { timeoutMs: 60_000 });
    };
    await Promise.all(Array.from({ length: 16 }, writer));
    const copy = async (): Promise<string> => {
      const script = `metastore export --prefix random/ --endpoints ${source.endpoint} | metastore import - --endpoints ${target.endpoint}`;
      const { exitCode, stdout, stderr } = await shell(script, { METASTORE_TIMEOUT: "1m" });
      assert.equal(exitCode, 0, stderr);
      return stdout.toString();
    };
    assert.equal(await copy(), `${RANDOM_KEYS} created, 0 overwritten, 0 deleted, 0 unchanged\n`);
    const copied = new Map<string, Buffer>();
    for await (const { key, value } of to.list(prefix(""))) copied.set(key.toString("latin1"), value);
    assert.deepEqual(copied, pairs);
    const revision = async (): Promise<number> => (await to.kv.range("none")).header.revision;
    const before = await revision();
    assert.equal(await copy(), `0 created, 0 overwritten, 0 deleted, ${RANDOM_KEYS} unchanged\n`);
    assert.equal(await revision(), before);
  });

  it("du reads large values that follow small ones, although one page of them exceeds the response limit", async () => {
    const client = clients[0]!;
    const large = Math.ceil(limits.bulkResponseBytesMax / 1_000_000) + 1;
    for (let index = 0; index < 40; index++) await client.put(`mixed/a${index}`, "");
    for (let index = 0; index < large; index++)
      await client.put(`mixed/b${index}`, Buffer.alloc(1_000_000), { timeoutMs: 60_000 });
    const { stdout, stderr } = await shell(`metastore du mixed/ --endpoints ${source.endpoint} --timeout 1m`);
    assert.match(stdout.toString(), new RegExp(`^${large}\\d{6}\t${40 + large}\tmixed/\n$`), stderr);
  });
});
