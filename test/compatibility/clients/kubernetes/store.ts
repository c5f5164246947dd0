/** Runs the MetaStore cluster of the Kubernetes tests, using only the commands that an operator would use. */

import { execFile } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { freePorts, repositoryRoot } from "../../../support/harness/index.ts";
import { untilSucceeds } from "../../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../../support/harness/program.ts";
import { argumentsOf, type Flags } from "./api-server.ts";

const program = join(repositoryRoot, "bin", "run.js");
const HEALTHY_MS_MAX = 60_000;
const COMPACTED_MS_MAX = 90_000;
const COMPACTED_POLL_MS = 3_000;
const HOST = "127.0.0.1";
/** Interval at which kube-apiserver compacts the store. */
const COMPACTION = "20s";

interface Member {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  process: Program | undefined;
}

/** A cluster that uses mutual TLS for both peer and client connections. */
export class Store {
  readonly #folder: string;
  readonly #certificates: string;
  readonly #members: readonly Member[];

  private constructor(folder: string, certificates: string, members: readonly Member[]) {
    this.#folder = folder;
    this.#certificates = certificates;
    this.#members = members;
  }

  /**
   * Chooses the members' names and ports. `certificates` is the folder that `makeCertificates()` writes to;
   * two clusters may share it.
   */
  static async prepare(folder: string, size: number, certificates: string): Promise<Store> {
    mkdirSync(folder, { recursive: true });
    const ports = await freePorts(2 * size);
    const members = Array.from({ length: size }, (_, i) => ({
      name: `m${i + 1}`,
      clientUrl: `https://${HOST}:${ports[2 * i]}`,
      peerUrl: `https://${HOST}:${ports[2 * i + 1]}`,
      process: undefined,
    }));
    return new Store(folder, certificates, members);
  }

  get endpoints(): readonly string[] {
    return this.#members.map(({ clientUrl }) => clientUrl);
  }

  /** Returns the paths of the CA certificate and of a user's certificate and key. */
  filesOf(user: string): { readonly ca: string; readonly cert: string; readonly key: string } {
    const file = (name: string): string => join(this.#certificates, name);
    return { ca: file("ca.pem"), cert: file(`${user}.pem`), key: file(`${user}.key`) };
  }

  /** Returns the flags with which kube-apiserver connects to this cluster, using the client certificate of `user`. */
  apiServerFlags(user: string): Flags {
    const { ca, cert, key } = this.filesOf(user);
    return {
      "etcd-servers": this.endpoints.join(),
      "etcd-cafile": ca,
      "etcd-certfile": cert,
      "etcd-keyfile": key,
      "etcd-compaction-interval": COMPACTION,
    };
  }

  makeCertificates(...users: readonly string[]): Promise<string> {
    const names = [...this.#members.map(({ name }) => `${name}=${HOST}`), ...users];
    return run(["cert", "init", ...names, "--dir", this.#certificates]);
  }

  async start(): Promise<void> {
    for (const member of this.#members) this.#spawn(member);
    await this.waitUntilHealthy();
  }

  #spawn(member: Member): void {
    const { name, clientUrl, peerUrl } = member;
    const { ca, cert, key } = this.filesOf(name);
    const peer = this.filesOf(`${name}-peer`);
    const flags = {
      name,
      "data-dir": this.#dataDirOf(member),
      "snapshot-count": 2_000,
      "listen-client-urls": clientUrl,
      "advertise-client-urls": clientUrl,
      "listen-peer-urls": peerUrl,
      "initial-advertise-peer-urls": peerUrl,
      "initial-cluster": this.#initialCluster,
      "trusted-ca-file": ca,
      "cert-file": cert,
      "key-file": key,
      "client-cert-auth": true,
      "peer-trusted-ca-file": join(this.#certificates, "peer-ca.pem"),
      "peer-cert-file": peer.cert,
      "peer-key-file": peer.key,
      "peer-client-cert-auth": true,
    };
    member.process = new Program(metastoreCommand(["serve", ...argumentsOf(flags)]), {
      logPath: join(this.#folder, `${name}.log`),
    });
  }

  get #initialCluster(): string {
    return this.#members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  }

  #dataDirOf({ name }: Member): string {
    return join(this.#folder, name);
  }

  /** Runs a `metastore` command against this cluster as the root user, and returns its output. */
  command(...args: readonly string[]): Promise<string> {
    const { ca, cert, key } = this.filesOf("root");
    return run([...args, "--endpoints", this.endpoints.join(), "--cacert", ca, "--cert", cert, "--key", key]);
  }

  /** Creates the users and enables authentication. `user` gets the root role because compaction requires it, as in etcd. */
  async enableAuth(user: string): Promise<void> {
    for (const name of ["root", user]) {
      await this.command("user", "add", name, "--no-password");
      await this.command("user", "grant", name, "root");
    }
    await this.command("auth", "enable");
  }

  async waitUntilCompacted(revision: number): Promise<void> {
    for (const endMs = performance.now() + COMPACTED_MS_MAX; ; await sleep(COMPACTED_POLL_MS)) {
      // Unlike get, ls does not fall back on the change log.
      const output = await this.command("ls", "any", "--rev", String(revision)).catch(
        (error: Error) => error.message,
      );
      if (/compacted/.test(output)) return;
      if (performance.now() > endMs)
        throw new Error(
          `kube-apiserver did not compact the store; a read at revision ${revision} returned: ${output}`,
        );
    }
  }

  async waitUntilHealthy(): Promise<void> {
    await untilSucceeds(() => this.command("cluster", "health"), HEALTHY_MS_MAX);
  }

  /**
   * Kills and restarts the leader, then restarts each member gracefully. Waits for the cluster to be healthy
   * after every restart.
   */
  async restartMembers(): Promise<void> {
    const status = JSON.parse(await this.command("cluster", "status", "--once", "-o", "json")) as {
      readonly members: readonly { readonly name: string; readonly role: string }[];
    };
    const leader = status.members.find(({ role }) => role === "leader");
    await this.#restart(this.#members.find(({ name }) => name === leader?.name)!, "SIGKILL");
    for (const member of this.#members) await this.#restart(member, "SIGTERM");
  }

  async #restart(member: Member, signal: NodeJS.Signals): Promise<void> {
    await member.process?.kill(signal);
    await sleep(1_000);
    this.#spawn(member);
    await this.waitUntilHealthy();
  }

  /** Restores the backup into each member's data directory, creating a new cluster. */
  async restore(backup: string): Promise<void> {
    for (const member of this.#members) {
      const { name, peerUrl } = member;
      await run([
        "snapshot",
        "restore",
        backup,
        "--data-dir",
        this.#dataDirOf(member),
        "--name",
        name,
        "--initial-cluster",
        this.#initialCluster,
        "--initial-advertise-peer-urls",
        peerUrl,
      ]);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.process?.kill()));
  }
}

async function run(args: readonly string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(process.execPath, [program, ...args], {
    maxBuffer: 64 * 1_048_576,
  });
  return stdout;
}
