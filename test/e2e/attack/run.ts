/**
 * Entry point of `npm test -- attack [--minutes 10 --seed 1 --only <part of a name>]`. Anonymous clients and a
 * user without roles attack every port of three members. No member may exit or catch an exception, the term may not
 * change, and every write of a legitimate client must succeed without a retry.
 *
 * Both attackers hold a certificate that the cluster's CA has issued for another host, so that their traffic gets past the TLS
 * handshake of every port. No member may admit it as a peer. They run at the lowest priority, because a member that gets no CPU
 * time proves nothing.
 *
 * Each attacker runs every attack once, in an order that depends on the seed, and a run that is too short takes a sample. The
 * attacks' own expectations are ignored, because they were written for a server without authentication.
 */

import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type ClientHttp2Session, connect } from "node:http2";
import { getPriority, setPriority, tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { grpcMessage } from "../../protocol/http2-frames.ts";
import { Random } from "../../protocol/random.ts";
import { checkBuild, putMessage } from "../../support/harness/index.ts";
import { printVerdict, skipSuite } from "../../support/harness/summary.ts";
import { fieldsOf } from "../../support/harness/wire.ts";
import { missingCgroupSupport } from "../memory/cgroup.ts";
import { allAttacks } from "./all-attacks.ts";
import type { Orders, StepReport } from "./attack.ts";
import { AttackedCluster, type AttackedMember } from "./attacked-cluster.ts";
import { ADMITTED_EXIT_CODE } from "./port-attacks.ts";

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string", default: "10" },
    seed: { type: "string", default: "1" },
    only: { type: "string", default: "" },
  },
});

const STEP_MS_MIN = 3_000;
/** Number of attacks after which an attacker process is replaced, so that their leftovers do not pile up in it. */
const STEPS_PER_PROCESS = 12;
const WRITE_LIMIT_MS = 10_000;
const WRITE_PAUSE_MS = 20;
/** The legitimate client opens a new connection after this many writes, because connecting must work too. */
const WRITES_PER_CONNECTION = 25;
const PROBLEMS_SHOWN_MAX = 30;
const NICENESS_MAX = 19;
const MIB = 1_048_576;

const seed = Number(flags.seed);
const problems: string[] = [];
const terms = new Set<number>();
/** The attack that each attacker is running, for the context of a problem. */
const running = new Map<string, string>();
const totals = { writes: 0, slowestMs: 0, slowestDuring: "", residentBytes: 0 };

function report(problem: string): void {
  if (problems.push(problem) <= PROBLEMS_SHOWN_MAX)
    console.log(`FAIL ${problem}, during ${[...running.values()].join(" and ")}`);
}

/** Writes one key without a retry, and returns the Raft term in the response. */
async function put(session: ClientHttp2Session, token: string, key: string): Promise<number> {
  const head = {
    ":method": "POST",
    ":path": "/etcdserverpb.KV/Put",
    "content-type": "application/grpc",
    token,
  };
  const stream = session.request(head, { signal: AbortSignal.timeout(WRITE_LIMIT_MS) });
  let status = "no status";
  for (const event of ["response", "trailers"])
    stream.on(
      event,
      (fields) => (status = `${fields["grpc-status"]} ${fields["grpc-message"] ?? ""}`.trim()),
    );
  const response = await buffer(stream.end(grpcMessage(putMessage(key, "value", 0).encode())));
  if (status !== "0") throw new Error(status);
  const [header] = fieldsOf(response.subarray(5));
  return [...fieldsOf(header!.bytes)].find(({ field }) => field === 4)!.integer;
}

async function keepWriting(
  { name, process: server }: AttackedMember,
  token: string,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const session = connect(`http://${server.endpoint}`).on("error", () => {});
    try {
      for (let count = 0; count < WRITES_PER_CONNECTION; count++) {
        const startMs = performance.now();
        const term = await put(session, token, `${name}/${count}`);
        if (terms.size > 0 && !terms.has(term)) report(`the term changed to ${term}`);
        terms.add(term);
        totals.writes++;
        const tookMs = performance.now() - startMs;
        if (tookMs > totals.slowestMs) {
          totals.slowestMs = tookMs;
          totals.slowestDuring = `${name}, during ${[...running.values()].join(" and ")}`;
        }
        totals.residentBytes = Math.max(totals.residentBytes, server.usage().residentBytes);
        await sleep(WRITE_PAUSE_MS);
      }
    } catch (error) {
      report(`a write to ${name} failed (${error})`);
      await sleep(1_000);
    }
    session.destroy();
  }
}

/**
 * Plans the attacks of one attacker in a random order. Each is aimed at a plain-text client port and at one of the
 * other ports, which take turns. If there is too little time for all attacks, the plan has a sample.
 */
function planFor(members: readonly AttackedMember[], draw: Random): Pick<Orders, "steps" | "stepMs"> {
  const attacks = allAttacks
    .filter(({ name }) => name.includes(flags.only))
    .map(({ name }) => ({ name, position: draw.below(1_000_000) }))
    .sort((left, right) => left.position - right.position);
  if (attacks.length === 0) throw new Error(`no attack has "${flags.only}" in its name`);
  const totalMs = 60_000 * Number(flags.minutes);
  const stepMs = Math.max(STEP_MS_MIN, totalMs / attacks.length);
  const others = members.flatMap(({ otherPorts }) => otherPorts);
  const offset = draw.below(others.length);
  const steps = attacks.slice(0, Math.ceil(totalMs / stepMs)).map(({ name }, index) => ({
    attack: name,
    // These attacks are light, and what they find depends on the port, so they get all ports.
    ports: name.startsWith("TLS:")
      ? others.filter(({ tls }) => tls !== undefined)
      : /^(HTTP\/1\.1|fuzz):/.test(name)
        ? [...members.map(({ client }) => client), ...others]
        : [draw.pick(members).client, others[(offset + index) % others.length]!],
  }));
  return { steps, stepMs };
}

/** Runs the attacks in child processes with the lowest priority, so that they do not take the members' CPU time. */
async function attack(attacker: string, orders: Orders): Promise<void> {
  console.log(`${attacker}: ${orders.steps.length} of ${allAttacks.length} attacks`);
  for (let first = 0; first < orders.steps.length; first += STEPS_PER_PROCESS) {
    const steps = orders.steps.slice(first, first + STEPS_PER_PROCESS);
    const env = { ...process.env, METASTORE_HOSTILE_MEMBER: "1" };
    const child = fork(fileURLToPath(new URL("attacker.ts", import.meta.url)), { env });
    setPriority(child.pid!, Math.min(getPriority() + NICENESS_MAX, NICENESS_MAX));
    let done = 0;
    const announce = (): unknown =>
      running.set(
        attacker,
        `"${steps[done]?.attack}" (${attacker}) on ${steps[done]?.ports
          .slice(0, 2)
          .map(({ name }) => name)
          .join(", ")}`,
      );
    announce();
    child.on("message", ({ connections, sentBytes }: StepReport) => {
      console.log(
        `     ${running.get(attacker)}: ${connections} connections, ${(sentBytes / MIB).toFixed(1)} MiB`,
      );
      if (connections === 0) report("an attack opened no connection");
      if (++done < steps.length) announce();
    });
    child.send({ ...orders, steps });
    const [code, signal] = await once(child, "close");
    if (code === ADMITTED_EXIT_CODE) report("a member admitted a foreign certificate as a peer");
    else if (code !== 0) report(`an attacker ended with ${code ?? signal}`);
  }
}

async function checkMetrics({ name, process: server }: AttackedMember): Promise<void> {
  const page = await server.metrics().catch(String);
  const exceptions = /^metastore_connection_exceptions_total (\S+)$/m.exec(page)?.[1];
  if (exceptions !== "0") report(`${name} reports ${exceptions} exceptions`);
}

async function attackCluster(cluster: AttackedCluster): Promise<void> {
  await cluster.start();
  const { members } = cluster;
  const tokens = await cluster.enableAuth();
  const finished = new AbortController();
  for (const { name, process: server } of members) {
    void server.exited.then(
      () => finished.signal.aborted || report(`${name} exited; its log is in ${server.folder}`),
    );
    // This signal must neither end the member nor open a debugger.
    process.kill(server.pid, "SIGUSR1");
  }
  const writing = members.map((member) => keepWriting(member, tokens.root, finished.signal));
  const peerPorts = members.map(({ peer }) => peer);
  const attackers = Object.entries({ anonymous: undefined, "without roles": tokens.guest });
  await Promise.all(
    attackers.map(([name, token], index) =>
      attack(name, { ...planFor(members, new Random(seed, index)), token, peerPorts, seed }),
    ),
  );
  finished.abort();
  await Promise.all(writing);
  await Promise.all(members.map(checkMetrics));
}

const skipReason = missingCgroupSupport();
if (skipReason !== undefined) process.exit(skipSuite("attack", skipReason));
if (!(Number(flags.minutes) > 0))
  throw new Error(`--minutes must be a positive number, got "${flags.minutes}"`);
checkBuild();
console.log(`seed ${seed}, ${flags.minutes} minutes`);
const folder = mkdtempSync(join(tmpdir(), "metastore-attack-"));
const cluster = new AttackedCluster(folder);
for (const signal of ["SIGINT", "SIGTERM"])
  process.once(signal, () => cluster.close().finally(() => process.exit(1)));
await attackCluster(cluster).finally(() => cluster.close());
const { writes, slowestMs, slowestDuring, residentBytes } = totals;
console.log(`the slowest write went to ${slowestDuring}`);
console.log(
  `${writes} writes, the slowest took ${slowestMs.toFixed(0)} ms; terms ${[...terms]}; at most ${(residentBytes / MIB).toFixed(0)} MiB resident; ${problems.length} problems`,
);
if (problems.length === 0) rmSync(folder, { recursive: true, force: true });
else console.log(`data and logs are kept in ${folder}`);
process.exitCode = printVerdict(problems.length === 0);
