import { type ChildProcess, execFile, spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { freePorts, repositoryRoot } from "../../../support/harness/index.ts";

const program = join(repositoryRoot, "bin", "run.js");
const HEALTHY_MS_MAX = 60_000;
const POLL_MS = 250;
const HOST = "127.0.0.1";

interface Member {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  process: ChildProcess | undefined;
}

/** Members with TLS between each other and to clients, who are known by their certificates; run as an operator runs them. */
export class Store {
  readonly #folder: string;
  readonly #certificates: string;
  readonly #members: readonly Member[];

  private constructor(folder: string, certificates: string, members: readonly Member[]) {
    this.#folder = folder;
    this.#certificates = certificates;
    this.#members = members;
  }

  /** `certificates`: the folder of those that makeCertificates() makes; a second cluster may share them. */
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

  /** --ca-file and the like of a user, as kube-apiserver and our own commands want them. */
  filesOf(user: string): { readonly ca: string; readonly cert: string; readonly key: string } {
    const file = (name: string): string => join(this.#certificates, name);
    return { ca: file("ca.pem"), cert: file(`${user}.pem`), key: file(`${user}.key`) };
  }

  makeCertificates(...users: readonly string[]): Promise<string> {
    const names = [...this.#members.map(({ name }) => `${name}=${HOST}`), ...users];
    return run(["cert", "init", ...names, "--dir", this.#certificates]);
  }

  async start(): Promise<void> {
    for (const member of this.#members) this.#spawn(member);
    await this.healthy();
  }

  #spawn(member: Member): void {
    const { name, clientUrl, peerUrl } = member;
    const { ca, cert, key } = this.filesOf(name);
    const peer = this.filesOf(`${name}-peer`);
    const flags = {
      ...{ name, "data-dir": this.#dataDirOf(member), "snapshot-count": 2_000 },
      ...{ "listen-client-urls": clientUrl, "advertise-client-urls": clientUrl },
      ...{ "listen-peer-urls": peerUrl, "initial-advertise-peer-urls": peerUrl },
      "initial-cluster": this.#initialCluster,
      ...{ "trusted-ca-file": ca, "cert-file": cert, "key-file": key, "client-cert-auth": true },
      ...{
        "peer-trusted-ca-file": join(this.#certificates, "peer-ca.pem"),
        "peer-cert-file": peer.cert,
        "peer-key-file": peer.key,
        "peer-client-cert-auth": true,
      },
    };
    const given = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    const log = openSync(join(this.#folder, `${name}.log`), "a");
    member.process = spawn(process.execPath, [program, "serve", ...given], { stdio: ["ignore", log, log] });
    closeSync(log);
  }

  get #initialCluster(): string {
    return this.#members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  }

  #dataDirOf({ name }: Member): string {
    return join(this.#folder, name);
  }

  /** One of our own commands, as the user that may do all. */
  command(...args: readonly string[]): Promise<string> {
    const { ca, cert, key } = this.filesOf("root");
    return run([...args, "--endpoints", this.endpoints.join(), "--cacert", ca, "--cert", cert, "--key", key]);
  }

  async healthy(): Promise<void> {
    const endMs = performance.now() + HEALTHY_MS_MAX;
    for (;;) {
      try {
        await this.command("cluster", "health");
        return;
      } catch (error) {
        if (performance.now() > endMs) throw error;
        await sleep(POLL_MS);
      }
    }
  }

  /** Whoever leads is killed and comes back, then each member is restarted; all are healthy in between. */
  async disturb(): Promise<void> {
    const status = JSON.parse(await this.command("cluster", "status", "--once", "-o", "json")) as {
      readonly members: readonly { readonly name: string; readonly role: string }[];
    };
    const leader = status.members.find(({ role }) => role === "leader");
    await this.#restart(this.#members.find(({ name }) => name === leader?.name)!, "SIGKILL");
    for (const member of this.#members) await this.#restart(member, "SIGTERM");
  }

  async #restart(member: Member, signal: NodeJS.Signals): Promise<void> {
    await end(member, signal);
    await sleep(1_000);
    this.#spawn(member);
    await this.healthy();
  }

  /** The directories of a cluster of its own that begins with the backup. */
  async restore(backup: string): Promise<void> {
    for (const member of this.#members) {
      const { name, peerUrl } = member;
      await run([
        ...["snapshot", "restore", backup, "--data-dir", this.#dataDirOf(member), "--name", name],
        ...["--initial-cluster", this.#initialCluster, "--initial-advertise-peer-urls", peerUrl],
      ]);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#members.map((member) => end(member, "SIGKILL")));
  }
}

async function end(member: Member, signal: NodeJS.Signals): Promise<void> {
  const { process: child } = member;
  member.process = undefined;
  if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
  const ended = new Promise((resolve) => child.once("exit", resolve));
  child.kill(signal);
  await ended;
}

async function run(args: readonly string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(process.execPath, [program, ...args], {
    maxBuffer: 64 * 1_048_576,
  });
  return stdout;
}
