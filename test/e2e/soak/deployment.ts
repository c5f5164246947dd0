/** The processes of the soak test: three members with TLS, authentication and quotas, and an archiver. */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ConnectOptions, connect, type KeyValue, prefix } from "../../../src/client/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { ServerProcess } from "../../support/harness/server-process.ts";
import { certificate, createCa } from "../../unit/tls/tls-fixture.ts";
import { Cluster, type Member } from "../cluster/harness/index.ts";
import { probeFlags, type Readings, readDisk, readProcess } from "./measures.ts";
import { APP_PREFIX, FULL_PREFIX } from "./workload.ts";

export const LIMIT_MS = 180_000;
const root = { name: "root", password: "soak-root-password" };
const app = { name: "app", password: "soak-app-password" };

/** The settings that shorten the cycles of a deployment, so that a run has many of them. */
export const memberFlags = [
  "--auto-compaction-retention=30s",
  "--change-log-retention=5m",
  "--snapshot-catchup-entries=2000",
  "--auth-token-ttl=30",
  "--bcrypt-cost=4",
];
export const archiverFlags = ["--base-every=1m", "--keep=2m"];

type Tls = Readonly<Record<"ca" | "cert" | "key", string>>;

export class Deployment {
  readonly cluster: Cluster;
  readonly #folder: string;
  readonly #archiverFolder: string;
  readonly #tls: Tls;
  #archiver: Program | undefined;

  private constructor(cluster: Cluster, folder: string, tls: Tls) {
    this.cluster = cluster;
    this.#folder = folder;
    this.#archiverFolder = join(folder, "archiver");
    this.#tls = tls;
  }

  static async start(folder: string, seed: number): Promise<Deployment> {
    const ca = await createCa("soak CA");
    const { cert, key } = await certificate("soak", { issuer: ca });
    const tls = { ca: ca.cert, cert, key };
    for (const [name, text] of Object.entries(tls))
      writeFileSync(join(folder, `${name}.pem`), text, { mode: 0o600 });
    const tlsFlags = Object.entries({ "trusted-ca": "ca", cert: "cert", key: "key" }).flatMap(
      ([flag, name]) => ["", "peer-"].map((side) => `--${side}${flag}-file=${join(folder, `${name}.pem`)}`),
    );
    const cluster = await Cluster.start({
      kind: "metastore",
      size: 3,
      storage: "mixed",
      folder,
      seed,
      hasTlsPort: true,
      hasPeerTls: true,
      adminUser: root,
      flags: [...tlsFlags, ...memberFlags],
      nodeFlags: probeFlags,
    });
    const deployment = new Deployment(cluster, folder, tls);
    await deployment.#restrictAccess();
    await deployment.#startArchiver();
    return deployment;
  }

  /** The only member that faults may kill. A restart would hide the growth of the others, which have one engine each. */
  get restarted(): Member {
    return this.cluster.members[2]!;
  }

  /** Returns the options of an application's client that uses only `member`. */
  optionsFor(member: Member): ConnectOptions {
    return { endpoints: tlsEndpointOf(member), tls: this.#tls, user: app };
  }

  async readMember(member: Member): Promise<Readings> {
    const { process, folder, name } = member;
    assert.ok(process.isRunning, `${name} has exited; see its log in ${folder}`);
    // Production members are scraped. This also loads the HTTP modules during the warm-up, when growth does not count.
    await process.metrics();
    const disk = readDisk(join(folder, "data"));
    return member === this.restarted ? disk : { ...disk, ...(await readProcess(process.pid, folder)) };
  }

  async readArchiver(): Promise<Readings> {
    const [archiver, folder] = [this.#archiver!, this.#archiverFolder];
    assert.ok(
      archiver.isRunning,
      `the archiver has exited with ${archiver.status}; see its log in ${this.#folder}`,
    );
    return { ...readDisk(folder), ...(await readProcess(archiver.process.pid!, folder)) };
  }

  /** Restores `revision` from the archive, and returns all keys of a server that starts from it. */
  async restore(revision: number): Promise<Contents> {
    const status = async () => JSON.parse(await this.#metastore("archive", "status", "archive", "--json"));
    await untilSucceeds(
      async () =>
        assert.ok((await status()).newest.revision >= revision, `revision ${revision} is not archived`),
      LIMIT_MS,
    );
    const folder = join(this.#folder, "restored");
    const backup = join(this.#folder, "backup.snap");
    await this.#metastore(
      "archive",
      "restore",
      "archive",
      "--identity=key.txt",
      `--rev=${revision}`,
      `--output=${backup}`,
    );
    await this.#metastore(
      "snapshot",
      "restore",
      backup,
      "--bump-revision=0",
      `--data-dir=${join(folder, "data")}`,
    );
    const server = await ServerProcess.start({ kind: "metastore", folder });
    try {
      return await readContents(server.endpoint, revision);
    } finally {
      await server.kill();
    }
  }

  async close(): Promise<void> {
    await this.#archiver?.kill();
    await this.cluster.close();
  }

  async #restrictAccess(): Promise<void> {
    const client = connect({ endpoints: this.restarted.endpoint, timeoutMs: LIMIT_MS });
    const { auth, quotas } = client;
    await client.put(`${FULL_PREFIX}only`, "");
    // A cluster supports quotas once its members have agreed on the cluster version.
    await untilSucceeds(() => quotas.set(FULL_PREFIX, { maxKeys: 1 }), LIMIT_MS);
    await quotas.set(APP_PREFIX, {
      maxKeys: 2_000,
      maxLiveBytes: 8 * 2 ** 20,
      maxHistoryBytes: 64 * 2 ** 20,
    });
    for (const { name, password } of [root, app]) {
      await auth.userAdd(name, password);
      await auth.roleAdd(name);
      await auth.userGrantRole(name, name);
    }
    for (const start of [APP_PREFIX, FULL_PREFIX])
      await auth.roleGrantPermission(app.name, "readWrite", prefix(start));
    await auth.enable();
    client.destroy();
  }

  async #startArchiver(): Promise<void> {
    mkdirSync(join(this.#archiverFolder, "archive"), { recursive: true });
    const recipient = (await this.#metastore("archive", "keygen", "key.txt")).trim();
    const command = metastoreCommand([
      ...["archive", "run", "archive", "--spool=spool", `--encrypt-to=${recipient}`, ...archiverFlags],
      ...[
        "--cacert=../ca.pem",
        "--cert=../cert.pem",
        "--key=../key.pem",
        `--user=${root.name}:${root.password}`,
      ],
      `--endpoints=${this.cluster.members.map(tlsEndpointOf).join()}`,
    ]);
    command.splice(1, 0, ...probeFlags);
    this.#archiver = new Program(command, {
      cwd: this.#archiverFolder,
      logPath: join(this.#folder, "archiver.log"),
    });
    await untilSucceeds(() => this.#metastore("archive", "status", "archive"), LIMIT_MS);
  }

  async #metastore(...args: string[]): Promise<string> {
    const program = new Program(metastoreCommand(args), { cwd: this.#archiverFolder });
    await program.succeed(LIMIT_MS);
    return program.stdout;
  }
}

const tlsEndpointOf = (member: Member): string => `127.0.0.1:${member.tlsPort}`;

export type Contents = ReadonlyMap<string, KeyValue>;

/** Returns all keys of a server at `revision`. */
export async function readContents(endpoint: string, revision: number): Promise<Contents> {
  const client = connect({ endpoints: endpoint, user: root, timeoutMs: LIMIT_MS });
  const { kvs } = await client.kv.range(prefix(""), { revision }).finally(() => client.destroy());
  return new Map(kvs.map((kv) => [kv.keyString(), kv]));
}
