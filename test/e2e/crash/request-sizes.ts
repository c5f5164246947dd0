/**
 * Entry point of `npm test -- request-sizes [--storage memory|rocksdb] [--rounds 40] [--seed 1]`.
 *
 * Sends every RPC to a real server, over gRPC and as JSON, with boundary numbers, large and deeply nested
 * values, and invalid requests. The server must keep running within its heap limit, must not stall other
 * clients, and must have the same content after a restart.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import {
  decodeHashKvResponse,
  encodeHashKvRequest,
  fromJson,
  type HashKvResponse,
} from "../../../src/codec/index.ts";
import { enumValues, httpRoutes, messageFields } from "../../../src/codec/json/api-schema.generated.ts";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import { RawClient, ServerProcess } from "../../support/harness/index.ts";
import { printSummary } from "../../support/harness/summary.ts";

const { values: flags } = parseArgs({
  options: {
    storage: { type: "string" },
    rounds: { type: "string", default: "40" },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
  },
});

const HEAP_MEGABYTES = 768;
const JSON_LENGTH_MAX = 8_000_000;
/** Maximum latency of a concurrent read. After a stall of one second, a follower would start an election. */
const STALL_MS_MAX = 1_000;
const STREAM_MS = 100;
const REQUEST_MS_MAX = 8_000;
const DEPTH_MAX = 6;
const LONG_BYTES = 1_000_000;

const integers = [
  "0",
  "1",
  "-1",
  "2",
  "127",
  "128",
  "2147483647",
  "-2147483648",
  "4294967296",
  "9007199254740993",
  "9223372036854775807",
  "-9223372036854775808",
];
const texts = ["", "a", "\u0000", "ä€😀", "http://", "http://127.0.0.1:0", "x".repeat(70_000)];
const blobs = ["", "a", "b", "\u0000", "a\u0000", "\u00ff", "k".repeat(5_000)].map((text) =>
  Buffer.from(text, "latin1").toString("base64"),
);
const long = Buffer.alloc(LONG_BYTES, "v").toString("base64");

const pick = <T>(prng: Prng, from: readonly T[]): T => from[prng.below(from.length)] as T;

/**
 * Returns a random message of `type` as JSON. Each field is omitted or set to a boundary or an ordinary
 * value.
 */
function sample(type: string, prng: Prng, depth = 0): Record<string, unknown> {
  const message: Record<string, unknown> = {};
  const fields = messageFields[type] ?? [];
  const chosen = fields.filter(([, , , kind]) => kind === "oneof");
  const only = chosen.length === 0 ? undefined : pick(prng, chosen);
  for (const field of fields) {
    const [, name, fieldType, kind] = field;
    if (prng.below(3) === 0 || (kind === "oneof" && field !== only)) continue;
    if (kind !== "list") {
      message[name] = sampleValue(fieldType, prng, depth);
      continue;
    }
    const length = pick(prng, depth > 1 ? [0, 1, 2] : [0, 1, 3, 128, 129]);
    // Repeat a few items, because many validation rules concern duplicates.
    const items = Array.from({ length: Math.min(length, 3) }, () => sampleValue(fieldType, prng, depth + 1));
    message[name] = Array.from({ length }, (_, at) => items[at % items.length]);
  }
  return message;
}

function sampleValue(type: string, prng: Prng, depth: number): unknown {
  if (type === "bytes") return prng.below(40) === 0 ? long : pick(prng, blobs);
  if (type === "string") return pick(prng, texts);
  if (type === "bool") return prng.below(2) === 0;
  if (type === "uint64")
    return pick(
      prng,
      integers.filter((each) => !each.startsWith("-")),
    );
  if (type in messageFields) return depth > DEPTH_MAX ? {} : sample(type, prng, depth + 1);
  const names = Object.keys(enumValues[type] ?? {});
  return names.length > 0 && prng.below(4) > 0 ? pick(prng, names) : pick(prng, integers);
}

/** Reads a key continuously and records the highest latency. */
class LatencyMonitor {
  readonly #client: RawClient;
  #isOver = false;
  #done: Promise<void> = Promise.resolve();
  longestMs = 0;

  constructor(endpoint: string) {
    this.#client = new RawClient(endpoint);
    this.#done = this.#watch();
  }

  async #watch(): Promise<void> {
    while (!this.#isOver) {
      const beginMs = performance.now();
      await this.#client.range("watched", { timeoutMs: 30_000 });
      this.longestMs = Math.max(this.longestMs, performance.now() - beginMs);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }

  /** Stops reading and returns the highest latency in milliseconds. Rejects if a read has failed. */
  async stop(): Promise<number> {
    this.#isOver = true;
    await this.#done.finally(() => this.#client.close());
    return this.longestMs;
  }
}

/**
 * Sends one request as JSON and, unless the RPC streams or blocks, also over gRPC. Responses and errors are
 * ignored.
 */
async function send(server: ServerProcess, client: RawClient, httpPath: string, json: object): Promise<void> {
  const [path = "", requestType = ""] = httpRoutes[httpPath] ?? [];
  const isStream = /Watch\/Watch|KeepAlive|Snapshot|Observe|RangeStream|Lock\/Lock|Campaign/.test(path);
  const timeoutMs = isStream ? STREAM_MS : REQUEST_MS_MAX;
  const body = JSON.stringify(json);
  // No server accepts a body this large, and sending it would stall this process and distort the measured
  // read latency.
  if (body.length > JSON_LENGTH_MAX) return;
  if (!isStream) {
    let request: Buffer | undefined;
    try {
      request = fromJson(requestType, json);
    } catch {
      // The JSON is not a valid message. It is still sent over HTTP, where the server must reject it.
    }
    if (request !== undefined) await client.call(path, request, timeoutMs).catch(() => undefined);
  }
  const options = { method: "POST", body, signal: AbortSignal.timeout(timeoutMs) };
  await fetch(`http://${server.endpoint}${httpPath}`, options)
    .then((response) => response.arrayBuffer())
    .catch(() => undefined);
}

/** Clears the alarms that random requests have raised, which would make the server reject later requests. */
async function disarm(client: RawClient): Promise<void> {
  for (const alarm of ["NOSPACE", "CORRUPT"])
    await client.call(
      "/etcdserverpb.Maintenance/Alarm",
      fromJson("etcdserverpb.AlarmRequest", { action: "DEACTIVATE", alarm }),
    );
}

/**
 * Returns the hash of the store at `revision`, or at the current revision if it is 0. Comparisons need a
 * fixed revision, because leases may expire between two calls.
 */
async function hash(client: RawClient, revision: number): Promise<HashKvResponse> {
  const response = await client.call("/etcdserverpb.Maintenance/HashKV", encodeHashKvRequest({ revision }));
  return { ...decodeHashKvResponse(response), header: undefined };
}

async function run(storage: "memory" | "rocksdb", seed: number, rounds: number): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "metastore-requests-"));
  const nodeFlags = [`--max-old-space-size=${HEAP_MEGABYTES}`];
  const server = await ServerProcess.start({
    kind: "metastore",
    folder,
    nodeFlags,
    flags: [`--storage=${storage}`],
  });
  const prng = createPrng(seed);
  const client = new RawClient(server.endpoint);
  const monitor = new LatencyMonitor(server.endpoint);
  let requests = 0;
  let residentBytes = 0;
  try {
    for (let round = 0; round < rounds; round++) {
      for (const [httpPath, [, requestType = ""]] of Object.entries(httpRoutes)) {
        await send(server, client, httpPath, sample(requestType, prng));
        requests++;
      }
      await disarm(client);
      residentBytes = Math.max(residentBytes, server.usage().residentBytes);
    }
    const longestMs = await monitor.stop();
    const before = await hash(client, 0);
    await server.kill();
    server.spawn();
    const startMs = await server.ready(60_000);
    const after = await hash(client, before.hashRevision);
    if (after.hash !== before.hash)
      throw new Error(
        `the content changed across the restart: before ${JSON.stringify(before)}, after ${JSON.stringify(after)}`,
      );
    if (longestMs > STALL_MS_MAX) throw new Error(`a concurrent read took ${longestMs.toFixed(0)} ms`);
    const megabytes = (residentBytes / 1_048_576).toFixed(0);
    return `${requests} requests over gRPC and JSON; slowest concurrent read ${longestMs.toFixed(0)} ms, ${megabytes} MB resident, restarted in ${startMs.toFixed(0)} ms`;
  } finally {
    client.close();
    await server.kill();
    rmSync(folder, { recursive: true, force: true });
  }
}

let failed = 0;
const storages = (["memory", "rocksdb"] as const).filter(
  (each) => flags.storage === undefined || flags.storage === each,
);
for (const storage of storages) {
  try {
    console.log(
      `ok   ${storage}, seed ${flags.seed}: ${await run(storage, Number(flags.seed), Number(flags.rounds))}`,
    );
  } catch (error) {
    failed++;
    console.log(
      `FAIL ${storage}, seed ${flags.seed}: ${error instanceof Error ? error.message : String(error)}`,
    );
  }
}
process.exitCode = printSummary({ passed: storages.length - failed, failed });
