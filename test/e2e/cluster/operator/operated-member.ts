import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../../src/client/index.ts";
import { freePorts, repositoryRoot, ServerProcess } from "../../../support/harness/index.ts";

/** One member as an operator runs it: started again with other flags, its data and its port for clients stay. */
export class OperatedMember {
  readonly name: string;
  /** A free port for other members. */
  readonly peerPort: number;
  readonly #process: ServerProcess;
  readonly client: MetaStoreClient;

  private constructor(name: string, peerPort: number, process: ServerProcess) {
    this.name = name;
    this.peerPort = peerPort;
    this.#process = process;
    this.client = connect({ endpoints: process.endpoint, retryRoundsMax: 1, connectTimeoutMs: 5_000 });
  }

  static async prepare(folder: string, name: string): Promise<OperatedMember> {
    const process = await ServerProcess.prepare({
      kind: "bare",
      folder: join(folder, name),
      bareCommand: () => [],
    });
    const [peerPort] = (await freePorts(1)) as [number];
    return new OperatedMember(name, peerPort, process);
  }

  get url(): string {
    return `http://127.0.0.1:${this.peerPort}`;
  }

  /** Where the test asks whether it is ready. */
  get clientUrl(): string {
    return `http://${this.#process.endpoint}`;
  }

  /** How many lines of its log say this. */
  logged(text: string): number {
    return readFileSync(join(this.#process.folder, "server.log"), "utf8").split(text).length - 1;
  }

  /** Resolves once it answers a linearizable read. */
  async start(flags: Readonly<Record<string, string>>): Promise<void> {
    const { clientUrl } = this;
    const all = {
      ...{ name: this.name, "data-dir": join(this.#process.folder, "data") },
      ...{ "listen-client-urls": clientUrl, "advertise-client-urls": clientUrl },
      ...flags,
    };
    this.#process.setCommand([
      ...[process.execPath, join(repositoryRoot, "bin", "run.js"), "serve"],
      ...Object.entries(all).map(([flag, value]) => `--${flag}=${value}`),
    ]);
    this.#process.spawn();
    await this.#process.ready(60_000);
  }

  /** SIGTERM. */
  async stop(): Promise<void> {
    await this.#process.stop();
  }

  async id(): Promise<bigint> {
    return (await this.client.maintenance.status({ timeoutMs: 5_000 })).header?.memberId ?? 0n;
  }

  async put(key: string): Promise<void> {
    await this.client.kv.put(key, "v", { timeoutMs: 4_000 });
  }

  async end(): Promise<void> {
    this.client.close();
    await this.#process.kill();
  }
}
