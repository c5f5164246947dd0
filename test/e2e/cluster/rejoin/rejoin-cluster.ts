/** Member processes that all run with --rejoin, peer TLS and authentication, and clients that write to them. */

import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, type Member, type MetaStoreClient } from "../../../../src/client/index.ts";
import { freePorts, repositoryRoot } from "../../../support/harness/index.ts";
import { until, untilSucceeds } from "../../../support/harness/polling.ts";
import { Program } from "../../../support/harness/program.ts";
import { certificate, createCa } from "../../../unit/tls/tls-fixture.ts";
import { type Acknowledged, Writers } from "../operator/writers.ts";

const root = { name: "root", password: "a-long-password" };
const cli = [process.execPath, join(repositoryRoot, "bin", "run.js")];

type Flags = Readonly<Record<string, string>>;

/** A host with a data directory and ports, on which a test starts and kills member processes. */
export class Host {
  readonly name: string;
  readonly dataDir: string;
  readonly peerUrl: string;
  readonly clientUrl: string;
  readonly metricsUrl: string;
  readonly #folder: string;
  #logPath = "";
  #starts = 0;
  #program: Program | undefined;

  constructor(folder: string, name: string, [peer, client, metrics]: readonly number[]) {
    this.name = name;
    this.#folder = folder;
    this.dataDir = join(folder, name);
    this.peerUrl = `https://127.0.0.1:${peer}`;
    this.clientUrl = `http://127.0.0.1:${client}`;
    this.metricsUrl = `http://127.0.0.1:${metrics}`;
  }

  spawn(flags: Flags, failpoints = ""): void {
    const all = {
      name: this.name,
      "data-dir": this.dataDir,
      "initial-advertise-peer-urls": this.peerUrl,
      "listen-client-urls": this.clientUrl,
      "listen-metrics-urls": this.metricsUrl,
      "peer-cert-file": "peer.pem",
      "peer-key-file": "peer.key",
      "peer-trusted-ca-file": "ca.pem",
      "peer-client-cert-auth": "true",
      "bcrypt-cost": "4",
      rejoin: "true",
      ...flags,
    };
    const args = Object.entries(all).map(([flag, value]) => `--${flag}=${value}`);
    this.#logPath = join(this.#folder, `${this.name}.${++this.#starts}.log`);
    this.#program = new Program(["env", `GOFAIL_FAILPOINTS=${failpoints}`, ...cli, "serve", ...args], {
      cwd: this.#folder,
      logPath: this.#logPath,
    });
  }

  /** The output of the latest process. */
  get log(): string {
    return existsSync(this.#logPath) ? readFileSync(this.#logPath, "utf8") : "";
  }

  async waitForLog(pattern: RegExp): Promise<void> {
    await until(
      () => pattern.test(this.log),
      () => `${this.name} logs ${pattern}:\n${this.log.slice(-3_000)}`,
    );
  }

  /** Waits for the process to exit, and returns its exit code. */
  async exitCode(): Promise<number | null | undefined> {
    await this.#program?.exited;
    return this.#program?.process.exitCode;
  }

  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    await this.#program?.kill(signal);
  }

  async loseDisk(): Promise<void> {
    await this.kill();
    rmSync(this.dataDir, { recursive: true });
  }

  /** Asserts that the process is alive but not ready, and reports that it is waiting. */
  async assertWaiting(): Promise<void> {
    const get = (path: string): Promise<Response> => fetch(`${this.metricsUrl}${path}`);
    assert.equal((await get("/livez")).status, 200);
    assert.equal((await get("/readyz")).status, 503);
    assert.match(await (await get("/metrics")).text(), /^metastore_rejoin_waiting 1$/m);
  }

  get hasData(): boolean {
    return existsSync(join(this.dataDir, "member"));
  }
}

export class RejoinCluster {
  readonly folder = mkdtempSync(join(tmpdir(), "metastore-rejoin-"));
  /** Six hosts, in the order of their peer URLs. */
  readonly hosts: Host[] = [];
  /** Number of hosts that --initial-cluster lists at the next start. */
  size = 3;
  writers!: Writers;
  /** A client that is authenticated as root. */
  client!: MetaStoreClient;
  readonly #engine: string;

  constructor(engine: string) {
    this.#engine = engine;
  }

  async prepare(): Promise<void> {
    const ca = await createCa("ca");
    const { cert, key } = await certificate("peer", { issuer: ca });
    for (const [name, text] of Object.entries({ "ca.pem": ca.cert, "peer.pem": cert, "peer.key": key }))
      writeFileSync(join(this.folder, name), text);
    const ports = (await freePorts(18)).sort();
    for (let i = 0; i < 6; i++)
      this.hosts.push(new Host(this.folder, `m${i}`, ports.slice(3 * i, 3 * i + 3)));
  }

  /** Enables authentication on the running cluster, and starts the writers. */
  async startClients(): Promise<void> {
    const endpoints = this.hosts.slice(0, 3).map(({ clientUrl }) => clientUrl);
    const anonymous = connect({ endpoints, timeoutMs: 30_000 });
    try {
      await anonymous.auth.userAdd(root.name, root.password);
      await anonymous.auth.userGrantRole(root.name, "root");
      await anonymous.auth.enable();
    } finally {
      anonymous.destroy();
    }
    this.client = connect({ endpoints, user: root, timeoutMs: 10_000 });
    this.writers = Writers.start(2, endpoints.join(","), { user: root, timeoutMs: 10_000 });
  }

  start(host: Host, flags: Flags = {}, failpoints = ""): void {
    const listed = this.hosts.slice(0, this.size).map(({ name, peerUrl }) => `${name}=${peerUrl}`);
    host.spawn({ storage: this.#engine, "initial-cluster": listed.join(","), ...flags }, failpoints);
  }

  /** Runs a `metastore` command that needs no cluster, and asserts that it succeeds. */
  async run(...args: string[]): Promise<void> {
    const logPath = join(this.folder, "command.log");
    const program = new Program([...cli, ...args], { cwd: this.folder, logPath });
    await program.exited;
    assert.equal(program.process.exitCode, 0, readFileSync(logPath, "utf8"));
  }

  /** Restores a backup on `host`, as a cluster of one member. */
  restore({ name, dataDir, peerUrl }: Host, backup: string): Promise<void> {
    const member = ["--name", name, "--data-dir", dataDir, "--initial-advertise-peer-urls", peerUrl];
    return this.run("snapshot", "restore", backup, "--storage", this.#engine, ...member);
  }

  /** Returns the acknowledged writes that `host` has applied by now. */
  async writesOn({ clientUrl }: Host): Promise<Acknowledged> {
    const client = connect({ endpoints: clientUrl, user: root, timeoutMs: 10_000 });
    const { header } = await untilSucceeds(() => client.kv.range("any")).finally(() => client.destroy());
    return this.writers.upTo(header.revision);
  }

  /** Removes a member, and retries while the cluster is not healthy enough for that. */
  async remove(id: bigint): Promise<void> {
    await untilSucceeds(async () => {
      if ((await this.members()).some((member) => member.id === id))
        await this.client.cluster.memberRemove(id);
    });
  }

  /** Waits until the first `size` hosts are ready. */
  async waitUntilReady(): Promise<void> {
    for (const host of this.hosts.slice(0, this.size)) {
      await until(
        () =>
          fetch(`${host.metricsUrl}/readyz`).then(
            ({ ok }) => ok,
            () => false,
          ),
        () => `${host.name} is ready:\n${host.log.slice(-3_000)}`,
      );
    }
  }

  async members(): Promise<readonly Member[]> {
    return (await untilSucceeds(() => this.client.cluster.memberList())).members;
  }

  /**
   * Waits until exactly the first `size` hosts are voters and the writers make progress. Asserts that each of these
   * hosts has every acknowledged write, and returns their member ids.
   */
  async settle(): Promise<bigint[]> {
    const hosts = this.hosts.slice(0, this.size);
    await this.waitUntilReady();
    const members = await untilSucceeds(async () => {
      const found = (await this.members()).toSorted((left, right) => left.name.localeCompare(right.name));
      assert.deepEqual(
        found.map(({ name, isLearner }) => ({ name, isLearner })),
        hosts.map(({ name }) => ({ name, isLearner: false })),
      );
      return found;
    });
    await this.writers.waitForProgress(60_000);
    for (const host of hosts) {
      const client = connect({ endpoints: host.clientUrl, user: root });
      const lost = await untilSucceeds(() => this.writers.findLostWrites(client)).finally(() =>
        client.destroy(),
      );
      assert.deepEqual(lost, [], `${host.name} has every acknowledged write`);
    }
    return members.map(({ id }) => id);
  }

  async close(): Promise<void> {
    await Promise.all([this.writers?.stop(), ...this.hosts.map((host) => host.kill())]);
    this.client?.destroy();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
