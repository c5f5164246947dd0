/**
 * Tests MetaStore as the store for Patroni, which manages PostgreSQL failover with a leader key. Two database
 * servers use a three-member cluster. Killing MetaStore's leader must not cause a failover. Killing the
 * PostgreSQL primary must promote the replica within the key's TTL plus two Patroni loops.
 *
 * Usage: `npm test -- patroni`. Requires Debian's patroni and postgresql packages, root, and a user named
 * postgres.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster } from "../../e2e/cluster/harness/index.ts";
import { checkBuild, findProgram, freePorts } from "../../support/harness/index.ts";
import { skipSuite } from "../../support/harness/summary.ts";

/** TTL of Patroni's leader key, in seconds. */
const TTL_SECONDS = 20;
/** Interval of Patroni's main loop (`loop_wait`), in seconds. */
const LOOP_WAIT_SECONDS = 5;
const FAILOVER_MS_MAX = (TTL_SECONDS + 2 * LOOP_WAIT_SECONDS) * 1_000;
const PAUSE_MS = 500;

interface Node {
  readonly name: string;
  readonly restPort: number;
  readonly port: number;
  readonly process: ChildProcess;
}

interface MemberState {
  readonly name: string;
  readonly role: string;
  readonly state: string;
  readonly timeline?: number;
}

const binaries = "/usr/lib/postgresql";

function patroniConfig(
  name: string,
  folder: string,
  [restPort, port]: readonly number[],
  hosts: readonly string[],
  version: string,
): string {
  const connect = (at: number | undefined): string => `127.0.0.1:${at}`;
  return `
scope: trial
name: ${name}
restapi: { listen: "${connect(restPort)}", connect_address: "${connect(restPort)}" }
etcd3: { hosts: [${hosts.map((host) => `"${host}"`).join(", ")}] }
bootstrap:
  dcs: { ttl: ${TTL_SECONDS}, loop_wait: ${LOOP_WAIT_SECONDS}, retry_timeout: ${LOOP_WAIT_SECONDS}, postgresql: { use_pg_rewind: true } }
  initdb: [{ encoding: UTF8 }, data-checksums]
postgresql:
  listen: "${connect(port)}"
  connect_address: "${connect(port)}"
  data_dir: ${join(folder, "data")}
  bin_dir: ${binaries}/${version}/bin
  parameters: { unix_socket_directories: ${folder} }
  pg_hba: ["local all all trust", "host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"]
  authentication: { superuser: { username: postgres }, replication: { username: replicator }, rewind: { username: postgres } }
`;
}

async function startNode(
  name: string,
  root: string,
  hosts: readonly string[],
  version: string,
): Promise<Node> {
  const folder = join(root, name);
  mkdirSync(folder);
  const ports = await freePorts(2);
  const file = join(folder, "patroni.yml");
  writeFileSync(file, patroniConfig(name, folder, ports, hosts, version));
  const [uid, gid] = ["-u", "-g"].map((flag) =>
    Number(execFileSync("id", [flag, "postgres"], { encoding: "utf8" })),
  );
  for (const path of [root, folder, file]) chownSync(path, uid as number, gid as number);
  chmodSync(folder, 0o700);
  const log = openSync(join(root, `${name}.log`), "a");
  const options = {
    env: { ...process.env, HOME: folder },
    uid: uid as number,
    gid: gid as number,
    cwd: folder,
    detached: true,
    stdio: ["ignore", log, log] as ("ignore" | number)[],
  };
  const child = spawn(findProgram("patroni") as string, [file], options);
  closeSync(log);
  return { name, restPort: ports[0] as number, port: ports[1] as number, process: child };
}

async function statesSeenBy(node: Node): Promise<readonly MemberState[]> {
  const response = await fetch(`http://127.0.0.1:${node.restPort}/cluster`, {
    signal: AbortSignal.timeout(3_000),
  });
  return ((await response.json()) as { readonly members: readonly MemberState[] }).members;
}

/**
 * Polls Patroni until it reports a running leader and `isExpected` holds, and returns that leader. Throws
 * after `msMax`.
 */
async function waitForPrimary(
  node: Node,
  isExpected: (states: readonly MemberState[]) => boolean,
  msMax: number,
): Promise<MemberState> {
  const endMs = performance.now() + msMax;
  for (let last: unknown = "nothing"; ;) {
    const states = await statesSeenBy(node).catch((error: unknown) => {
      last = error;
      return [];
    });
    const leader = states.find(({ role, state }) => role === "leader" && state === "running");
    if (leader !== undefined && isExpected(states)) return leader;
    if (states.length > 0) last = JSON.stringify(states);
    if (performance.now() > endMs)
      throw new Error(
        `Patroni did not reach the expected state within ${msMax} ms; ${node.name} reports ${String(last)}`,
      );
    await sleep(PAUSE_MS);
  }
}

function query({ port }: Node, sql: string): string {
  const args = ["-h", "127.0.0.1", "-p", String(port), "-U", "postgres", "-qtAc", sql];
  return execFileSync("psql", args, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] }).trim();
}

function insert(node: Node, value: number): void {
  query(node, `create table if not exists trial (n int); insert into trial values (${value})`);
}

async function run(version: string): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), "metastore-patroni-"));
  const cluster = await Cluster.start({
    kind: "metastore",
    size: 3,
    folder: join(root, "store"),
    isProxied: false,
  });
  const nodes: Node[] = [];
  let hasPassed = false;
  try {
    const hosts = cluster.members.map(({ endpoint }) => endpoint);
    for (const name of ["one", "two"]) nodes.push(await startNode(name, root, hosts, version));
    const [one, two] = nodes as [Node, Node];
    const areBothRunning = (states: readonly MemberState[]): boolean =>
      states.length === 2 && states.every(({ state }) => state === "running" || state === "streaming");
    const first = await waitForPrimary(one, areBothRunning, 120_000);
    const primary = first.name === one.name ? one : two;
    const replica = primary === one ? two : one;
    console.log(`ok   both database servers are running, and ${first.name} is the primary`);

    const killed = await cluster.waitForLeader();
    await killed.kill();
    const endMs = performance.now() + 2 * TTL_SECONDS * 1_000;
    for (let value = 0; performance.now() < endMs; value++) {
      insert(primary, value);
      await sleep(PAUSE_MS);
    }
    const still = await waitForPrimary(replica, areBothRunning, 5_000);
    if (still.name !== first.name || still.timeline !== first.timeline)
      throw new Error(`unexpected failover: ${still.name} is the primary in timeline ${still.timeline}`);
    console.log(
      `ok   killed MetaStore's leader: ${first.name} accepted every write for ${2 * TTL_SECONDS} s without a failover`,
    );

    const startMs = performance.now();
    process.kill(-(primary.process.pid as number), "SIGKILL");
    execFileSync("pkill", ["-9", "-f", join(root, primary.name, "data")]);
    const next = await waitForPrimary(
      replica,
      (states) => states.some(({ name, role }) => name === replica.name && role === "leader"),
      2 * TTL_SECONDS * 1_000,
    );
    // Patroni reports the new leader before PostgreSQL has finished its promotion.
    while (
      query(replica, "select pg_is_in_recovery()") !== "f" &&
      performance.now() - startMs < FAILOVER_MS_MAX
    )
      await sleep(PAUSE_MS);
    insert(replica, -1);
    const tookMs = performance.now() - startMs;
    if (tookMs > FAILOVER_MS_MAX) throw new Error(`the failover was too slow: ${tookMs.toFixed(0)} ms`);
    console.log(
      `ok   killed the PostgreSQL primary: ${next.name} accepted a write after ${(tookMs / 1_000).toFixed(1)} s (TTL ${TTL_SECONDS} s)`,
    );
    hasPassed = true;
  } finally {
    for (const { process: child } of nodes) {
      try {
        process.kill(-(child.pid as number), "SIGKILL");
      } catch {
        // The process group has already exited.
      }
    }
    try {
      execFileSync("pkill", ["-9", "-f", root]);
    } catch {
      // pkill fails if no process matches.
    }
    await cluster.close();
    if (hasPassed) rmSync(root, { recursive: true, force: true });
    else console.log(`logs are kept in ${root}`);
  }
}

checkBuild();
const version = existsSync(binaries) ? readdirSync(binaries).sort().at(-1) : undefined;
if (findProgram("patroni") === undefined || version === undefined) {
  skipSuite("patroni", "patroni and postgresql are not installed");
} else if (process.getuid?.() !== 0) {
  skipSuite("patroni", "requires root, to run PostgreSQL as the user postgres");
} else {
  try {
    await run(version);
    console.log("1 passed, 0 failed, 0 skipped");
  } catch (error) {
    console.log(
      `FAIL ${error instanceof Error ? error.message : String(error)}\n0 passed, 1 failed, 0 skipped`,
    );
    process.exitCode = 1;
  }
}
process.exit();
