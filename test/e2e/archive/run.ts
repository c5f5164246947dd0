/**
 * Archives real clusters to SeaweedFS under faults, and compares restored points with the live states:
 * npm test -- archive [--minutes 10] [--engine memory|rocksdb] [--parallel] [--points 50] [--seed N] [--keep]
 *
 * Without --engine both engines run, one after the other or with --parallel at once. Ends with "N passed, N failed, N skipped".
 */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { collect, openStore } from "../../../src/cli/archive/store/index.ts";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import { Seaweed, seaweedMissing } from "../../support/archive/seaweed.ts";
import {
  checkBuild,
  findProgram,
  freePorts,
  noUserConfig,
  ServerProcess,
} from "../../support/harness/index.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { skipSuite } from "../../support/harness/summary.ts";
import { Cluster, type Member } from "../cluster/harness/index.ts";
import { readState, recordState, type State } from "./oracle.ts";
import { changeKeys, changeOtherState, KNOWN_VALUE } from "./workload.ts";

const { values: flags } = parseArgs({
  options: {
    minutes: { type: "string", default: "10" },
    engine: { type: "string" },
    parallel: { type: "boolean", default: false },
    points: { type: "string", default: "50" },
    seed: { type: "string", default: process.env["METASTORE_SEED"] ?? "1" },
    keep: { type: "boolean", default: false },
  },
});

const LIMIT_MS = 180_000;
const LOSS_MS_MAX = 10_000;
const WRITE_PAUSE_MS = 50;
const root = { name: "root", password: "a-long-password" };
const engines = ["memory", "rocksdb"] as const;
type Engine = (typeof engines)[number];

let passed = 0;

class Scenario {
  readonly #engine: Engine;
  readonly #folder: string;
  readonly #cluster: Cluster;
  readonly #s3: Seaweed;
  readonly #prng: Prng;
  /** A client of all members, and one of each. */
  readonly #client: MetaStoreClient;
  readonly #memberClients: MetaStoreClient[];
  readonly #states: State[] = [];
  #recipient = "";
  #archiver: Program | undefined;

  constructor(engine: Engine, folder: string, cluster: Cluster, s3: Seaweed) {
    this.#engine = engine;
    this.#folder = folder;
    this.#cluster = cluster;
    this.#s3 = s3;
    this.#prng = createPrng(Number(flags.seed) + engines.indexOf(engine));
    const endpoints = cluster.members.map(({ endpoint }) => endpoint);
    this.#client = connect({ endpoints, user: root });
    this.#memberClients = endpoints.map((endpoint) =>
      connect({ endpoints: endpoint, user: root, maxRetryRounds: 1 }),
    );
  }

  async run(): Promise<void> {
    await this.#enableAuth();
    this.#recipient = (await this.#metastore("archive", "keygen", "key.txt")).trim();
    await this.#step("the archive follows the cluster while processes are killed", () =>
      this.#archiveUnderFaults(),
    );
    await this.#step("no object contains a known value", () => this.#searchObjects());
    await this.#step("each restored point equals the cluster's state", () => this.#comparePoints());
    await this.#step("etcd serves a restored point with the same HashKV", async () => {
      const state = this.#states.at(-1)!;
      await this.#compare(state, "etcd");
      return `revision ${state.revision}, hash ${state.hash}`;
    });
    await this.#step("a wrong configuration ends the archiver", () => this.#startWrongly());
    await this.#step("the archiver leaves a member that is paused, partitioned or replaced", () =>
      this.#failMembers(),
    );
    await this.#step("the loss of all disks loses at most 10 s of writes", () => this.#loseAllDisks());
    await this.#step("the same URL and spool serve the restored cluster", () => this.#archiveRestored());
  }

  async close(): Promise<void> {
    for (const client of [this.#client, ...this.#memberClients]) client.destroy();
    await this.#archiver?.kill();
  }

  async #step(title: string, work: () => Promise<string>): Promise<void> {
    console.log(`ok: ${this.#engine}: ${title} (${await work()})`);
    passed++;
  }

  async #enableAuth(): Promise<void> {
    const client = connect({ endpoints: this.#client.endpoints, timeoutMs: LIMIT_MS });
    await client.auth.userAdd(root.name, root.password);
    await client.auth.roleAdd("root");
    await client.auth.userGrantRole(root.name, "root");
    await client.auth.enable();
    client.destroy();
  }

  async #archiveUnderFaults(): Promise<string> {
    const durationMs = Number(flags.minutes) * 60_000;
    const start = () => this.#startArchiver("faults", "--base-every", `${Math.ceil(durationMs / 5)}ms`);
    start();
    await untilSucceeds(() => this.#metastore("archive", "status", this.#url("faults")), LIMIT_MS);
    const endMs = performance.now() + durationMs;
    const kills = { member: 0, leader: 0, cluster: 0, archiver: 0, s3: 0 };
    const kinds = Object.keys(kills) as (keyof typeof kills)[];
    const injectFault = async (prng: Prng): Promise<void> => {
      await sleep(1_000 + prng.below(5_000));
      // Every kind occurs once before chance decides.
      const kind = kinds.find((each) => kills[each] === 0) ?? kinds[prng.below(kinds.length)]!;
      kills[kind]++;
      assert.ok(this.#archiver!.isRunning, `the archiver has exited with ${this.#archiver!.status}`);
      const { members } = this.#cluster;
      const victims = {
        member: async () => [members[prng.below(members.length)]!],
        leader: async () => [await this.#cluster.waitForLeader(LIMIT_MS)],
        cluster: async () => members,
        archiver: async () => [this.#archiver!],
        s3: async () => [this.#s3],
      };
      const killed = [...(await victims[kind]())];
      if (kind !== "archiver" && prng.below(4) === 0) {
        killed.push(this.#archiver!);
        kills.archiver++;
      }
      await Promise.all(killed.map((victim) => victim.kill()));
      await sleep(prng.below(4_000));
      if (killed.includes(this.#archiver!)) start();
      if (kind === "s3") await this.#s3.restart();
      await this.#cluster.heal(LIMIT_MS);
    };
    const repeat = async (work: (prng: Prng) => Promise<unknown>, isOver: () => boolean): Promise<void> => {
      for (const prng = createPrng(this.#prng.below(2 ** 31)); !isOver(); await sleep(WRITE_PAUSE_MS))
        await work(prng);
    };
    const isTimeOver = () => performance.now() >= endMs && kinds.every((kind) => kills[kind] > 0);
    const isOver = () => isTimeOver() && this.#states.length >= Number(flags.points);
    await Promise.all([
      repeat(injectFault, isTimeOver),
      repeat((prng) => changeKeys(this.#client, prng).catch(ignoreRequestError), isOver),
      repeat((prng) => this.#changeAndRecord(prng, durationMs), isOver),
    ]);
    const revision = (await untilSucceeds(() => this.#client.put("last", "write"), LIMIT_MS)).revision;
    const chains = await untilSucceeds(async () => {
      const status = JSON.parse(await this.#metastore("archive", "status", this.#url("faults"), "--json"));
      assert.ok(status.newest.revision >= revision, `the archive ends at revision ${status.newest.revision}`);
      return status.timelines.map(({ periods, chains }: Record<string, unknown[]>) => [
        periods!.length,
        chains!.length,
      ]);
    }, LIMIT_MS);
    assert.equal(chains.length, 1, "the number of timelines");
    assert.equal(await this.#archiver!.kill("SIGTERM"), 0, "the archiver's exit code");
    return `${revision} revisions, ${chains[0][1]} chains, ${chains[0][0] - 1} gaps; kills: ${JSON.stringify(kills)}`;
  }

  async #changeAndRecord(prng: Prng, durationMs: number): Promise<void> {
    for (let i = 0; i < 3; i++) await changeOtherState(this.#client, prng).catch(ignoreRequestError);
    const state = await recordState(this.#memberClients[prng.below(3)]!).catch(ignoreRequestError);
    if (state !== undefined) this.#states.push(state);
    await sleep(Math.min(durationMs / Number(flags.points) / 6, 1_000));
  }

  async #searchObjects(): Promise<string> {
    const store = await openStore(this.#url("faults"), { access: "read", env: this.#s3.env });
    let count = 0;
    for await (const { key } of store.list("")) {
      const bytes = await collect(store.get(key));
      assert.ok(
        bytes.toString("latin1").startsWith("age-encryption.org/v1") && !bytes.includes(KNOWN_VALUE),
        key,
      );
      count++;
    }
    return `${count} objects`;
  }

  async #comparePoints(): Promise<string> {
    const count = Number(flags.points);
    const chosen = Array.from(
      { length: count },
      (_, i) => this.#states[Math.floor((i * this.#states.length) / count)]!,
    );
    for (const state of chosen) await this.#compare(state, "metastore");
    const most = (kind: "leases" | "users") => Math.max(...chosen.map((state) => state[kind].size));
    assert.ok(most("leases") > 0 && most("users") > 1, "the workload has created no lease or no user");
    return `${count} of ${this.#states.length} recorded states, with up to ${most("leases")} leases and ${most("users")} users`;
  }

  async #compare(expected: State, server: "metastore" | "etcd"): Promise<void> {
    const { revision } = await this.#restore("faults", "--rev", String(expected.revision));
    assert.equal(revision, expected.revision);
    assert.deepEqual(await this.#serveRestored(server, (client) => readState(client, revision)), expected);
  }

  async #startWrongly(): Promise<string> {
    await untilSucceeds(() => this.#client.auth.userAdd("not-root", root.password), LIMIT_MS);
    const etcd = await ServerProcess.start({ kind: "etcd", folder: join(this.#folder, "etcd") });
    const url = this.#url("wrong");
    const members = ["--endpoints", this.#client.endpoints.join()];
    const asRoot = [...members, "--user", `root:${root.password}`];
    const cases: [args: string[], exitCode: number, message: RegExp, env?: object][] = [
      [[url, ...members], 5, /user/],
      [[url, ...members, "--user", "root:wrong"], 5, /password/],
      [[url, ...members, "--user", `not-root:${root.password}`], 5, /permission/],
      [[url, "--endpoints", etcd.endpoint], 1, /For etcd, use/],
      [["s3://no-such-bucket/wrong", ...asRoot], 2, /bucket/],
      [[url, ...asRoot], 5, /AWS_/, { AWS_SECRET_ACCESS_KEY: "wrong" }],
    ];
    try {
      for (const [args, exitCode, message, extra] of cases) {
        const { cwd, env } = this.#processOptions;
        const command = metastoreCommand(["archive", "run", "--plaintext", ...args]);
        const archiver = new Program(command, { cwd, env: { ...env, ...extra } });
        await until(
          () => !archiver.isRunning,
          () => archiver.describe(),
          LIMIT_MS,
        );
        assert.equal(archiver.status, exitCode, archiver.describe());
        assert.match(archiver.stderr.slice(archiver.stderr.indexOf("Error:")), message);
      }
    } finally {
      await etcd.kill();
    }
    return `${cases.length} cases`;
  }

  /** Makes each member fail in turn, so that the archiver's member is among them. */
  async #failMembers(): Promise<string> {
    const cluster = this.#cluster;
    const metricsAddress = `127.0.0.1:${(await freePorts(1))[0]}`;
    this.#startArchiver("members", "--metrics-addr", metricsAddress);
    const metric = async (name: string): Promise<number> => {
      const text = await (await fetch(`http://${metricsAddress}/metrics`)).text();
      return Number(new RegExp(`^metastore_archive_${name} (.+)$`, "m").exec(text)![1]);
    };
    /** Writes through a healthy member, and returns the time until the archive has the write. */
    const delayMs = async (failed?: Member): Promise<number> => {
      const endpoints = cluster.members.filter((each) => each !== failed).map(({ endpoint }) => endpoint);
      this.#client.setEndpoints(endpoints);
      const { revision } = await untilSucceeds(() => this.#client.put("probe", ""), LIMIT_MS);
      const writtenMs = performance.now();
      await untilSucceeds(
        async () => assert.ok((await metric("revision")) >= revision, `revision ${revision} is not archived`),
        LIMIT_MS,
      );
      return Math.round(performance.now() - writtenMs);
    };
    await delayMs();
    const delaysMs: number[] = [];
    for (const fault of ["pause", "partition"]) {
      for (const member of cluster.members) {
        if (fault === "pause") member.pause();
        else
          cluster.links.split(
            [member.name],
            cluster.names.filter((name) => name !== member.name),
            { kind: "stall" },
          );
        delaysMs.push(await delayMs(member));
        await cluster.heal(LIMIT_MS);
      }
    }
    await cluster.remove(cluster.members[this.#prng.below(3)]!, LIMIT_MS);
    await (await cluster.add(false, LIMIT_MS)).ready(LIMIT_MS);
    delaysMs.push(await delayMs());
    assert.deepEqual([await metric("bases_total"), await metric("gaps")], [1, 0]);
    assert.ok(Math.max(...delaysMs) <= LOSS_MS_MAX, `writes were archived after ${delaysMs.join(", ")} ms`);
    await this.#archiver!.kill();
    return `writes were archived after ${delaysMs.join(", ")} ms`;
  }

  async #loseAllDisks(): Promise<string> {
    this.#startArchiver("disaster");
    await untilSucceeds(() => this.#metastore("archive", "status", this.#url("disaster")), LIMIT_MS);
    const writes: { readonly revision: number; readonly acknowledgedMs: number }[] = [];
    const endMs = performance.now() + 2 * LOSS_MS_MAX + this.#prng.below(5_000);
    // The leader fails first, so that the archiver may have to move to another member shortly before the end.
    const leaderKilled = sleep(endMs - performance.now() - LOSS_MS_MAX).then(async () =>
      (await this.#cluster.waitForLeader(LIMIT_MS)).kill(),
    );
    for (; performance.now() < endMs; await sleep(WRITE_PAUSE_MS)) {
      const put = await this.#client.put("counter", String(writes.length)).catch(ignoreRequestError);
      if (put !== undefined) writes.push({ revision: put.revision, acknowledgedMs: performance.now() });
    }
    await leaderKilled;
    const disasterMs = performance.now();
    await Promise.all([this.#archiver!, ...this.#cluster.members].map((each) => each.kill()));
    for (const { folder } of this.#cluster.members) rmSync(join(folder, "data"), { recursive: true });
    rmSync(join(this.#folder, "state"), { recursive: true });
    const { revision } = await this.#restore("disaster");
    const kept = writes.findLastIndex((write) => write.revision <= revision);
    const read = (client: MetaStoreClient) =>
      client.get("counter", { revision: writes[kept]?.revision ?? 0 });
    assert.equal((await this.#serveRestored("metastore", read))?.value.toString(), String(kept));
    const lostMs = Math.round(disasterMs - (writes[kept + 1]?.acknowledgedMs ?? disasterMs));
    assert.ok(
      lostMs <= LOSS_MS_MAX,
      `a write that was acknowledged ${lostMs} ms before the disaster is lost`,
    );
    return `${writes.length - kept - 1} of ${writes.length} writes lost, from the last ${lostMs} ms`;
  }

  /** Restores twice, from the archive of the disaster. The second time, the archiver has the spool of the first. */
  async #archiveRestored(): Promise<string> {
    const url = this.#url("disaster");
    const status = async () => JSON.parse(await this.#metastore("archive", "status", url, "--json"));
    const revisions: number[] = [(await this.#restore("disaster")).revision];
    for (const round of [1, 2]) {
      const write = async (client: MetaStoreClient): Promise<number> => {
        this.#startArchiver("disaster", "--endpoints", client.endpoints.join());
        const { revision } = await client.put("round", String(round));
        await untilSucceeds(
          async () => assert.equal((await status()).newest.revision >= revision, true),
          LIMIT_MS,
        );
        await this.#archiver!.kill();
        return revision;
      };
      const written = await this.#serveRestored("metastore", write, []);
      assert.ok(written > revisions.at(-1)!, `revision ${written} follows ${revisions.join(", ")}`);
      const { revision } = await this.#restore("disaster");
      assert.ok(revision >= written, `the latest point has revision ${revision} instead of ${written}`);
      revisions.push(revision);
    }
    const { timelines } = await status();
    const field = (name: string) => timelines.map((timeline: Record<string, string>) => timeline[name]);
    assert.deepEqual(field("parentId"), ["", ...field("id").slice(0, 2)]);
    assert.equal((await this.#restore("disaster", "--rev", String(revisions[0]))).revision, revisions[0]);
    return `revisions ${revisions.join(", ")}`;
  }

  async #restore(archive: string, ...args: string[]): Promise<{ readonly revision: number }> {
    const common = ["--identity", "key.txt", "--output", "backup.snap", "--json"];
    return JSON.parse(await this.#metastore("archive", "restore", this.#url(archive), ...common, ...args));
  }

  /** Starts a server from the last restored backup. */
  async #serveRestored<T>(
    server: "metastore" | "etcd",
    use: (client: MetaStoreClient) => Promise<T>,
    restoreFlags = ["--bump-revision", "0"],
  ): Promise<T> {
    const folder = join(this.#folder, "restored");
    const peerUrl = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    const member = ["--data-dir", join(folder, "data"), "--initial-advertise-peer-urls", peerUrl];
    member.push("--initial-cluster", `default=${peerUrl}`);
    rmSync(folder, { recursive: true, force: true });
    const restore = ["snapshot", "restore", "backup.snap", ...member];
    await this.#succeed(
      server === "etcd"
        ? ["etcdutl", ...restore]
        : metastoreCommand([...restore, ...restoreFlags, "--storage", this.#engine]),
    );
    const serve = server === "etcd" ? ["etcd"] : metastoreCommand(["serve", "--storage", this.#engine]);
    const bareCommand = (port: number) => [
      ...[...serve, ...member, "--listen-peer-urls", peerUrl],
      ...["listen", "advertise"].map((verb) => `--${verb}-client-urls=http://127.0.0.1:${port}`),
    ];
    const running = await ServerProcess.start({ kind: "bare", folder, bareCommand });
    const client = connect({ endpoints: running.endpoint, user: root, timeoutMs: LIMIT_MS });
    try {
      return await use(client);
    } finally {
      client.destroy();
      await running.kill();
    }
  }

  #startArchiver(archive: string, ...args: string[]): void {
    const connection = [
      ...(args.includes("--endpoints") ? [] : ["--endpoints", this.#client.endpoints.join()]),
      "--user",
      `${root.name}:${root.password}`,
    ];
    const run = [
      "archive",
      "run",
      this.#url(archive),
      "--encrypt-to",
      this.#recipient,
      ...connection,
      ...args,
    ];
    const logPath = join(this.#folder, "archiver.log");
    this.#archiver = new Program(metastoreCommand(run), { ...this.#processOptions, logPath });
  }

  #url(archive: string): string {
    return `s3://${this.#s3.bucket}/${archive}`;
  }

  get #processOptions() {
    const env = {
      ...process.env,
      ...noUserConfig,
      ...this.#s3.env,
      XDG_STATE_HOME: join(this.#folder, "state"),
    };
    return { cwd: this.#folder, env };
  }

  #metastore(...args: string[]): Promise<string> {
    return this.#succeed(metastoreCommand(args));
  }

  async #succeed(command: readonly string[]): Promise<string> {
    const program = new Program(command, this.#processOptions);
    await program.succeed(LIMIT_MS);
    return program.stdout;
  }
}

/** Requests fail during faults, and when they name a user or a role that does not exist. */
function ignoreRequestError(error: Error): undefined {
  if (!("code" in error)) throw error;
  return undefined;
}

/** Returns whether the scenario passed. */
async function runEngine(engine: Engine, parent: string): Promise<boolean> {
  const folder = join(parent, engine);
  mkdirSync(folder);
  const cleanups: (() => unknown)[] = [];
  try {
    const s3 = await Seaweed.start();
    cleanups.push(() => s3.stop());
    const options = { size: 3, folder, storage: engine, adminUser: root };
    const cluster = await Cluster.start({
      ...options,
      kind: "metastore",
      flags: ["--bcrypt-cost", "4", "--auth-token-ttl", "10"],
    });
    cleanups.push(() => cluster.close());
    const scenario = new Scenario(engine, folder, cluster, s3);
    cleanups.push(() => scenario.close());
    await scenario.run();
    return true;
  } catch (error) {
    console.log(`FAILED: ${engine}, seed ${flags.seed}:`, error);
    return false;
  } finally {
    for (const cleanUp of cleanups.reverse()) await cleanUp();
  }
}

async function main(): Promise<number> {
  const missing =
    seaweedMissing ||
    (!(findProgram("etcd") && findProgram("etcdutl")) && "etcd or etcdutl is not on the PATH");
  if (missing) return skipSuite("archive", missing);
  const chosen = engines.filter((engine) => [undefined, engine].includes(flags.engine as Engine));
  assert.ok(chosen.length > 0, "--engine must be memory or rocksdb");
  checkBuild();
  console.log(`seed ${flags.seed}`);
  const folder = mkdtempSync(join(tmpdir(), "metastore-archive-"));
  const results = flags.parallel ? await Promise.all(chosen.map((engine) => runEngine(engine, folder))) : [];
  if (!flags.parallel) for (const engine of chosen) results.push(await runEngine(engine, folder));
  const failed = results.filter((hasPassed) => !hasPassed).length;
  if (failed > 0 || flags.keep) console.log(`\ndata and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  console.log(`\n${passed} passed, ${failed} failed, 0 skipped`);
  return failed;
}

process.exit(await main());
