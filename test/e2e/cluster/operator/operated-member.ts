import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../../src/client/index.ts";
import { repositoryRoot, ServerProcess } from "../../../support/harness/index.ts";
import { freePort } from "../../../support/harness/ports.ts";

/**
 * A member process that a test can restart with different flags. Its data directory and client port stay the
 * same.
 */
export class OperatedMember {
  readonly name: string;
  /** A free port for the member's peer URL. */
  readonly peerPort: number;
  readonly #process: ServerProcess;
  readonly client: MetaStoreClient;

  private constructor(name: string, peerPort: number, process: ServerProcess) {
    this.name = name;
    this.peerPort = peerPort;
    this.#process = process;
    this.client = connect({ endpoints: process.endpoint, maxRetryRounds: 1, connectTimeoutMs: 5_000 });
  }

  static async prepare(folder: string, name: string): Promise<OperatedMember> {
    const process = await ServerProcess.prepare({
      kind: "bare",
      folder: join(folder, name),
      bareCommand: () => [],
    });
    const peerPort = await freePort();
    return new OperatedMember(name, peerPort, process);
  }

  get url(): string {
    return `http://127.0.0.1:${this.peerPort}`;
  }

  /** The plaintext client URL, which the test uses to check readiness. */
  get clientUrl(): string {
    return `http://${this.#process.endpoint}`;
  }

  /** Returns how often `text` occurs in the member's log. */
  countInLog(text: string): number {
    return readFileSync(join(this.#process.folder, "server.log"), "utf8").split(text).length - 1;
  }

  /** Starts the member with `flags` and waits until it serves a linearizable read. */
  async start(flags: Readonly<Record<string, string>>): Promise<void> {
    const { clientUrl } = this;
    const all = {
      name: this.name,
      "data-dir": join(this.#process.folder, "data"),
      "listen-client-urls": clientUrl,
      "advertise-client-urls": clientUrl,
      ...flags,
    };
    this.#process.setCommand([
      process.execPath,
      join(repositoryRoot, "bin", "run.js"),
      "serve",
      ...Object.entries(all).map(([flag, value]) => `--${flag}=${value}`),
    ]);
    this.#process.spawn();
    await this.#process.ready(60_000);
  }

  /** Stops the member with SIGTERM. */
  async stop(): Promise<void> {
    await this.#process.stop();
  }

  async id(): Promise<bigint> {
    return (await this.client.maintenance.status({ timeoutMs: 5_000 })).header?.memberId ?? 0n;
  }

  async put(key: string): Promise<void> {
    await this.client.kv.put(key, "v", { timeoutMs: 4_000 });
  }

  async close(): Promise<void> {
    this.client.destroy();
    await this.#process.kill();
  }
}
