/**
 * Entry point of `npm test -- client-memory`, which runs the attacks of `memory-attacks.ts` against a member in a
 * cgroup of 256 MiB. Options: `--only <pattern>`, `--attackers open,anonymous,roleless`, `--storage`, `--seconds`.
 *
 * The member must stay alive, every request of a well-behaved client must succeed, and the member's account of client
 * memory must return to nearly zero. An `open` attacker may read all keys, because authentication is disabled.
 * `MemoryAttack.isIndistinguishable` describes the one request that may fail.
 */
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { grpcMessage } from "../../protocol/http2-frames.ts";
import { checkBuild, Message, putMessage, ServerProcess } from "../../support/harness/index.ts";
import { printSummary, skipSuite } from "../../support/harness/summary.ts";
import { MemoryCgroup, missingCgroupSupport } from "../memory/cgroup.ts";
import { ATTACKED_PREFIX, type MemoryAttack, memoryAttacks } from "./memory-attacks.ts";

const { values: flags } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    attackers: { type: "string", default: "open,anonymous,roleless" },
    storage: { type: "string", default: "memory" },
    seconds: { type: "string", default: "6" },
  },
});

const MIB = 1_048_576;
const KV = "/etcdserverpb.KV";
const LARGE_KEYS = 24;
const LARGE_VALUE = Buffer.alloc(500_000, "v");
const CALL_LIMIT_MS = 30_000;
/** Client memory that may remain counted after an attack, for the well-behaved client and the request for metrics. */
const IDLE_BYTES_MAX = 256 * 1_024;
const wholeList = new Message().bytes(1, ATTACKED_PREFIX).bytes(2, "large0");

/** A gRPC client that never reconnects or retries. */
class Client {
  readonly #session: ClientHttp2Session;
  readonly #token: string | undefined;

  constructor(endpoint: string, token: string | undefined) {
    this.#session = connect(`http://${endpoint}`).on("error", () => {});
    this.#token = token;
  }

  /** Returns the number of response bytes. The client reads at most `bytesPerSecond`. */
  async call(path: string, message: Message, bytesPerSecond = Number.POSITIVE_INFINITY): Promise<number> {
    const head = { ":method": "POST", ":path": path, "content-type": "application/grpc", token: this.#token };
    const stream = this.#session.request(head, { signal: AbortSignal.timeout(CALL_LIMIT_MS) });
    let last: IncomingHttpHeaders = {};
    for (const event of ["response", "trailers"]) stream.on(event, (fields) => (last = fields));
    // The loop below throws the errors of the response. A rejected upload can still fail after that.
    stream.on("error", () => {});
    stream.end(grpcMessage(message.encode()));
    const startMs = performance.now();
    let bytes = 0;
    for await (const chunk of stream) {
      bytes += chunk.length;
      const aheadMs = startMs + (1_000 * bytes) / bytesPerSecond - performance.now();
      if (aheadMs > 0) await sleep(aheadMs);
    }
    const { "grpc-status": status, "grpc-message": reason } = last;
    assert.equal(status, "0", `${path} ended with status ${status} (${reason}) after ${bytes} bytes`);
    return bytes;
  }

  close(): void {
    this.#session.destroy();
  }
}

async function post(server: ServerProcess, path: string, body: object): Promise<{ token?: string }> {
  const response = await fetch(`http://${server.endpoint}/v3/auth/${path}`, {
    method: "POST",
    body: JSON.stringify(body),
  });
  assert.equal(response.status, 200, path);
  return (await response.json()) as { token?: string };
}

/** Enables authentication, and returns the tokens of root and of a user without a role. */
async function enableAuth(server: ServerProcess): Promise<(string | undefined)[]> {
  const users = ["root", "guest"].map((name) => ({ name, password: "password" }));
  for (const user of users) await post(server, "user/add", user);
  await post(server, "role/add", { name: "root" });
  await post(server, "user/grant", { user: "root", role: "root" });
  await post(server, "enable", {});
  return await Promise.all(users.map(async (user) => (await post(server, "authenticate", user)).token));
}

async function heldBytes(server: ServerProcess): Promise<number> {
  const samples = [...(await server.metrics()).matchAll(/^metastore_client_memory_bytes\S* (\S+)$/gm)];
  assert.ok(samples.length > 0, "the member does not export metastore_client_memory_bytes");
  return samples.reduce((sum, [, value]) => sum + Math.abs(Number(value)), 0);
}

/** Writes and reads until `signal` aborts, each round on a new connection. Returns the duration of the slowest round. */
async function behaveWell(
  server: ServerProcess,
  token: string | undefined,
  signal: AbortSignal,
  mayRejectLarge = false,
): Promise<number> {
  let slowestMs = 0;
  while (!signal.aborted) {
    const client = new Client(server.endpoint, token);
    const startMs = performance.now();
    try {
      await client.call(`${KV}/Put`, putMessage("small", "v", 0));
      await client.call(`${KV}/Range`, new Message().bytes(1, "small"));
      await client.call(`${KV}/Range`, new Message().bytes(1, `${ATTACKED_PREFIX}1`));
      // The comparison makes a large request that adds nothing to the store. It comes last, because a connection that has lost a
      // request is among the first to be closed.
      const compare = new Message().integer(2, 3).bytes(3, "small").bytes(7, Buffer.alloc(1_000_000));
      await client.call(`${KV}/Txn`, new Message().nested(1, compare)).catch((error: Error) => {
        if (!mayRejectLarge || !error.message.includes("etcdserver: too many requests")) throw error;
        console.log(`     permitted in the next case: ${error.message.split("\n")[0]}`);
      });
    } finally {
      client.close();
    }
    slowestMs = Math.max(slowestMs, performance.now() - startMs);
    await sleep(100);
  }
  return slowestMs;
}

async function runAttack(
  server: ServerProcess,
  attack: MemoryAttack,
  [rootToken, token]: (string | undefined)[],
): Promise<string> {
  const behaving = AbortSignal.timeout(1_000 * Number(flags.seconds));
  let peakBytes = 0;
  const sampler = setInterval(() => {
    if (server.isRunning) peakBytes = Math.max(peakBytes, server.usage().residentBytes);
  }, 50);
  attackerProcess.send({ name: attack.name, target: { endpoint: server.endpoint, token } });
  const attacked = once(attackerProcess, "message");
  const mayRejectLarge = attack.isIndistinguishable && rootToken === undefined;
  const slowestMs = await behaveWell(server, rootToken, behaving, mayRejectLarge).finally(async () => {
    attackerProcess.send({});
    await attacked;
    clearInterval(sampler);
  });
  for (let waitedMs = 0; (await heldBytes(server)) > IDLE_BYTES_MAX; waitedMs += 250) {
    assert.ok(waitedMs < CALL_LIMIT_MS, `${await heldBytes(server)} bytes are still counted`);
    await sleep(250);
  }
  return `${(await attacked)[0]} connections, peak ${Math.round(peakBytes / MIB)} MiB, slowest round ${Math.round(slowestMs)} ms`;
}

/** Reads a list, a watch and a backup that each exceed the memory for responses, slowly and concurrently. */
async function readSlowly(server: ServerProcess): Promise<string> {
  const reads = [`${KV}/Range`, `${KV}/RangeStream`, "/etcdserverpb.Maintenance/Snapshot"].map(
    async (path) => {
      const client = new Client(server.endpoint, undefined);
      const request = path.startsWith(KV) ? wholeList : new Message();
      return await client.call(path, request, 1_500_000).finally(() => client.close());
    },
  );
  const watched = (async () => {
    const response = await fetch(
      `http://${server.endpoint}/v1/watch/${ATTACKED_PREFIX}?prefix=true&revision=1`,
    );
    let bytes = 0;
    for await (const chunk of response.body ?? []) {
      bytes += chunk.length;
      if (bytes >= LARGE_KEYS * LARGE_VALUE.length) break;
      await sleep(chunk.length / 1_500);
    }
    return bytes;
  })();
  const [slowestMs, ...sizes] = await Promise.all([
    behaveWell(server, undefined, AbortSignal.timeout(8_000)),
    watched,
    ...reads,
  ]);
  for (const bytes of sizes)
    assert.ok(bytes >= LARGE_KEYS * LARGE_VALUE.length, `only ${bytes} bytes arrived`);
  return `slowest round ${Math.round(slowestMs)} ms`;
}

const counts = { passed: 0, failed: 0 };

async function report(server: ServerProcess, name: string, run: () => Promise<string>): Promise<void> {
  try {
    console.log(`ok   ${name}: ${await run()}`);
    counts.passed++;
  } catch (error) {
    await sleep(500);
    console.log(`FAIL ${name}: ${server.isRunning ? error : `the member exited\n${server.logTail()}`}`);
    counts.failed++;
    if (server.isRunning) return;
    server.spawn();
    await server.ready(60_000);
  }
}

async function attackAs(attacker: string): Promise<void> {
  const cgroup = new MemoryCgroup(256 * MIB);
  const folder = mkdtempSync(join(tmpdir(), "metastore-client-memory-"));
  const serverFlags = [`--storage=${flags.storage}`, "--auth-token-ttl=3600", "--election-timeout=10000"];
  const server = await ServerProcess.prepare({ kind: "metastore", folder, flags: serverFlags });
  try {
    server.wrapper = cgroup.wrapper;
    server.spawn();
    await server.ready(60_000);
    const client = new Client(server.endpoint, undefined);
    for (let i = 0; i < LARGE_KEYS; i++)
      await client.call(`${KV}/Put`, putMessage(ATTACKED_PREFIX + i, LARGE_VALUE, 0));
    client.close();
    const [rootToken, guestToken] = attacker === "open" ? [] : await enableAuth(server);
    const tokens = [rootToken, attacker === "roleless" ? guestToken : undefined];
    const isSelected = (name: string): boolean => new RegExp(flags.only).test(name);
    if (attacker === "open" && isSelected("slow readers"))
      await report(server, "slow readers", () => readSlowly(server));
    for (const attack of memoryAttacks.filter(({ name }) => isSelected(name)))
      await report(server, `${attack.name} (${attacker})`, () => runAttack(server, attack, tokens));
  } finally {
    await server.kill();
    cgroup.remove();
    rmSync(folder, { recursive: true, force: true });
  }
}

const skipReason = missingCgroupSupport();
if (skipReason !== undefined) process.exit(skipSuite("client-memory", skipReason));
checkBuild();
const attackerProcess = fork(join(import.meta.dirname, "memory-attacker.ts"));
await once(attackerProcess, "message");
try {
  for (const attacker of flags.attackers.split(",")) await attackAs(attacker);
} finally {
  attackerProcess.kill();
}
process.exitCode = printSummary(counts);
