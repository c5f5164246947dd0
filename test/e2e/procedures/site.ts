/** The hosts, certificates and commands of one run. Everything that is tested comes from the build in `SiteOptions.root`. */

import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type * as Library from "../../../src/client/index.ts";
import type { CertifiedKey } from "../../../src/tls/index.ts";
import { freePorts, listenOnLoopback } from "../../support/harness/ports.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { certificate, createCa } from "../../unit/tls/tls-fixture.ts";
import { createBucketServer } from "./bucket.ts";

/** Limit of every wait. It is far above what a busy host needs. */
export const LIMIT_MS = 60_000;
export const rootUser = { name: "root", password: "password-of-root" };
/** The namespace of the application. The model describes the keys under `data/` in it. */
export const NAMESPACE = "app/";

export interface SiteOptions {
  readonly folder: string;
  readonly root: string;
  readonly library: typeof Library;
  readonly engines: readonly string[];
  readonly hasJwt: boolean;
  readonly isRejoining: boolean;
}

type Flags = Readonly<Record<string, string>>;
const argsOf = (flags: Flags): string[] => Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
export const initialClusterOf = (hosts: readonly Host[]): string =>
  hosts.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();

/** A place for one member, which outlasts its processes and its data. */
export class Host {
  readonly name: string;
  readonly port: number;
  readonly endpoint: string;
  readonly peerUrl: string;
  readonly dataDir: string;
  /** The flags that both `serve` and the restores take. */
  readonly memberArgs: readonly string[];
  program: Program | undefined;
  readonly #site: Site;
  #client: Library.MetaStoreClient | undefined;

  constructor(site: Site, index: number, port: number, peerPort: number) {
    this.#site = site;
    this.name = `m-${index}`;
    this.port = port;
    this.endpoint = `127.0.0.1:${port}`;
    this.peerUrl = `https://127.0.0.1:${peerPort}`;
    this.dataDir = site.path(this.name);
    this.memberArgs = argsOf({
      name: this.name,
      "data-dir": this.dataDir,
      "initial-advertise-peer-urls": this.peerUrl,
      storage: site.options.engines[index]!,
    });
  }

  /** A client of root that knows only the current process of this host. */
  get client(): Library.MetaStoreClient {
    this.#client ??= this.#site.connect([this.endpoint]);
    return this.#client;
  }

  /** Starts a member. Its exit fails the run, unless `mayExit` is set or `kill` causes it. */
  start(flags: Flags = {}, mayExit = false): void {
    const site = this.#site;
    const { hasJwt, isRejoining } = site.options;
    const args = argsOf({
      "initial-cluster": initialClusterOf(site.hosts),
      "listen-client-urls": `https://${this.endpoint}`,
      "advertise-client-urls": `https://${this.endpoint}`,
      "cert-file": "member.pem",
      "key-file": "member.key",
      "trusted-ca-file": "client-ca.pem",
      "client-cert-auth": "true",
      "peer-cert-file": `${site.peerFiles}.pem`,
      "peer-key-file": `${site.peerFiles}.key`,
      "peer-trusted-ca-file": `${site.peerFiles}-ca.pem`,
      "peer-client-cert-auth": "true",
      "bcrypt-cost": "4",
      "auth-token": hasJwt ? "jwt,priv-key=jwt.key,sign-method=ES256,ttl=2h" : "simple",
      // The check delays each new member by five seconds, so only the runs with --rejoin have it.
      "strict-reconfig-check": String(isRejoining),
      rejoin: String(isRejoining),
      ...flags,
    });
    const program = site.spawn(["serve", ...this.memberArgs, ...args], this.name);
    this.program = program;
    void program.exited.then((status) => {
      if (this.program === program && !mayExit) site.fail(`${this.name} exited with ${status}`);
    });
  }

  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    const { program } = this;
    this.closeClient();
    this.program = undefined;
    await program?.kill(signal);
  }

  closeClient(): void {
    this.#client?.destroy();
    this.#client = undefined;
  }

  async loseDisk(): Promise<void> {
    await this.kill();
    rmSync(this.dataDir, { recursive: true, force: true });
  }

  /** Waits until the member serves a linearizable read, and returns the header of the first one. */
  async ready(): Promise<Library.Header> {
    return (await this.#site.eventually(`${this.name} serves`, () => this.client.kv.range("any"))).header;
  }

  async restart(flags: Flags = {}): Promise<void> {
    await this.kill("SIGTERM");
    this.start(flags);
    await this.ready();
  }
}

export class Site {
  readonly options: SiteOptions;
  /** The hosts of the three members. */
  readonly hosts: Host[] = [];
  spare!: Host;
  /** The stem of the files with the peer certificate and its CA. */
  peerFiles = "";
  readonly #programs: Program[] = [];
  readonly #failure = new AbortController();
  readonly #bucket = createBucketServer();
  #bucketUrl = "";
  #ca!: CertifiedKey;

  constructor(options: SiteOptions) {
    this.options = options;
  }

  async prepare(): Promise<void> {
    const ports = await freePorts(8);
    for (let i = 0; i < 4; i++) this.hosts.push(new Host(this, i, ports[i]!, ports[4 + i]!));
    this.spare = this.hosts.pop()!;
    this.#bucketUrl = `http://127.0.0.1:${await listenOnLoopback(this.#bucket)}`;
    mkdirSync(this.path("kept"));
    this.#ca = await createCa("ca");
    this.write("ca.pem", this.#ca.cert);
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    this.write("jwt.key", privateKey.export({ type: "sec1", format: "pem" }));
    await this.issueCertificates();
    await this.replacePeerCa("peer");
  }

  /** Members that start from now on have no contact with those that are running. */
  async replacePeerCa(stem: string): Promise<void> {
    const ca = await createCa(`${stem}-ca`);
    const { cert, key } = await certificate(stem, { issuer: ca });
    for (const [ending, text] of Object.entries({ "-ca.pem": ca.cert, ".pem": cert, ".key": key }))
      this.write(stem + ending, text);
    this.peerFiles = stem;
  }

  /** Replaces the certificates. That of the clients gets a new CA, so the old one becomes as useless as an expired one. */
  async issueCertificates(): Promise<void> {
    const clientCa = await createCa("client-ca");
    const member = await certificate("member", { issuer: this.#ca });
    const client = await certificate("client", { issuer: clientCa });
    const root = await certificate(rootUser.name, { issuer: clientCa });
    for (const [name, { cert, key }] of Object.entries({ member, client, root })) {
      this.write(`${name}.pem`, cert);
      this.write(`${name}.key`, key);
    }
    this.write("client-ca.pem", clientCa.cert);
  }

  /** The members that have been started and not killed. */
  get running(): Host[] {
    return this.hosts.filter(({ program }) => program !== undefined);
  }

  get admin(): Library.MetaStoreClient {
    return this.running[0]!.client;
  }

  path(name: string): string {
    return join(this.options.folder, name);
  }

  write(name: string, content: string | Buffer): void {
    writeFileSync(this.path("new"), content, { mode: 0o600 });
    renameSync(this.path("new"), this.path(name));
  }

  readonly tls = (): { ca: Buffer; cert: Buffer; key: Buffer } => {
    const read = (name: string): Buffer => readFileSync(this.path(name));
    return { ca: read("ca.pem"), cert: read("client.pem"), key: read("client.key") };
  };

  connect(endpoints: readonly string[], options: Library.ConnectOptions = {}): Library.MetaStoreClient {
    return this.options.library.connect({ endpoints, tls: this.tls, user: rootUser, ...options });
  }

  /** Returns the connection flags of root. The endpoints have no scheme, so only the other flags select TLS. */
  connection(hosts: readonly Host[] = this.running, timeout = "30s"): string[] {
    const endpoints = hosts.map(({ endpoint }) => endpoint).join();
    const user = `${rootUser.name}:${rootUser.password}`;
    return argsOf({ endpoints, user, timeout, cacert: "ca.pem", cert: "client.pem", key: "client.key" });
  }

  /** Starts `metastore`. With `logName`, its output goes to that log. */
  spawn(args: readonly string[], logName?: string): Program {
    this.#failure.signal.throwIfAborted();
    const { folder, root } = this.options;
    this.note(`metastore ${args.join(" ")}`);
    const env = { PATH: process.env["PATH"], TMPDIR: folder, XDG_STATE_HOME: folder };
    const s3 = { AWS_ENDPOINT_URL: this.#bucketUrl, AWS_ACCESS_KEY_ID: "any", AWS_SECRET_ACCESS_KEY: "any" };
    const program = new Program(metastoreCommand(args, root), {
      cwd: folder,
      env: { ...env, ...s3, METASTORE_CONFIG: this.path("contexts.yaml") },
      ...(logName !== undefined && { logPath: this.path(`${logName}.log`) }),
    });
    this.#programs.push(program);
    return program;
  }

  /** Runs a command with JSON output until it exits. */
  async run(...args: string[]): Promise<Program> {
    const program = this.spawn([...args, "--json"]);
    await this.eventually(`"${args.slice(0, 2).join(" ")}" exits`, () =>
      assert.ok(!program.isRunning, "it is still running"),
    );
    this.note(`${program.output}exited with ${program.status}`);
    return program;
  }

  /** Runs a command that must exit with `exitCode`, and returns its first JSON document. */
  async expect<T>(exitCode: number, ...args: string[]): Promise<T> {
    const program = await this.run(...args);
    if (program.status !== exitCode)
      throw new Error(
        `"${args.slice(0, 2).join(" ")}" must exit with ${exitCode}, but ${program.describe()}`,
      );
    return jsonOf(program);
  }

  /** Calls `attempt` until it succeeds. Throws after `LIMIT_MS`, or as soon as the run has failed. */
  async eventually<T>(what: string, attempt: () => T | Promise<T>): Promise<T> {
    for (const startMs = performance.now(); ;) {
      this.#failure.signal.throwIfAborted();
      try {
        return await attempt();
      } catch (error) {
        const waitedMs = performance.now() - startMs;
        if (waitedMs > LIMIT_MS) throw new Error(`timed out waiting until ${what}: ${error}`);
        await sleep(Math.min(25 + waitedMs / 20, 500));
      }
    }
  }

  /** Fails the run from a background task. The current or the next wait throws the message. */
  fail(message: string): void {
    this.#failure.abort(new Error(message));
  }

  get isOver(): boolean {
    return this.#failure.signal.aborted;
  }

  note(text: string): void {
    if (!this.isOver) appendFileSync(this.path("operator.log"), `${new Date().toISOString()} ${text}\n`);
  }

  async close(): Promise<void> {
    this.fail("the run has ended");
    this.#bucket.close();
    await Promise.all([...this.hosts, this.spare, ...this.#programs].map((each) => each?.kill()));
  }
}

/** Copies a data directory or a spool, without the socket that a killed process has left as its lock. */
export function copyDirectory(from: string, to: string): void {
  cpSync(from, to, { recursive: true, filter: (path) => !statSync(path).isSocket() });
}

const jsonOf = <T>({ stdout }: Program): T => JSON.parse(stdout || "{}");

export function findingsOf(doctor: Program) {
  return jsonOf<{ findings?: { id: string; member?: string }[] }>(doctor).findings ?? [];
}
