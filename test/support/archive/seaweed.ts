/** Runs SeaweedFS, a real S3 server, on the loopback interface. Its program `weed` must be on the PATH. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { AwsClient } from "aws4fetch";
import { openStore } from "../../../src/cli/archive/store/index.ts";
import { freePorts } from "../harness/ports.ts";
import { findProgram } from "../harness/programs.ts";

const START_TIMEOUT_MS = 180_000;
const credentials = { accessKeyId: "test-access-key", secretAccessKey: "test-secret-key" };
const portFlags = ["s3", "master", "volume", "filer"].flatMap((name) => [
  `-${name}.port`,
  `-${name}.port.grpc`,
]);

/** The reason to pass to `skipIf`, or false if SeaweedFS is installed. */
export const seaweedMissing =
  findProgram("weed") === undefined && "weed is not on the PATH (install seaweedfs from conda-forge)";

export class Seaweed {
  /** The name of a bucket that exists. */
  readonly bucket = "test-bucket";
  readonly endpoint: string;
  /** The variables with which `openStore` and the CLI reach this server. */
  readonly env: Readonly<Record<string, string>>;
  readonly #directory = mkdtempSync(join(tmpdir(), "metastore-seaweed-"));
  readonly #ports: readonly number[];
  #process: ChildProcess | undefined;
  readonly #killOnExit = (): void => void this.#process?.kill("SIGKILL");

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
    this.endpoint = `http://127.0.0.1:${ports[0]}`;
    this.env = {
      AWS_ENDPOINT_URL: this.endpoint,
      AWS_ACCESS_KEY_ID: credentials.accessKeyId,
      AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
      AWS_REGION: "us-east-1",
    };
    const keys = { accessKey: credentials.accessKeyId, secretKey: credentials.secretAccessKey };
    const identity = { name: "test", credentials: [keys], actions: ["Admin", "Read", "Write", "List"] };
    writeFileSync(join(this.#directory, "s3.json"), JSON.stringify({ identities: [identity] }));
    process.on("exit", this.#killOnExit);
  }

  /** Starts a server with an empty bucket, and waits until it accepts objects. */
  static async start(): Promise<Seaweed> {
    const server = new Seaweed(await freePorts(portFlags.length));
    try {
      await server.restart();
    } catch (error) {
      await server.stop();
      throw error;
    }
    return server;
  }

  /** Kills the server with SIGKILL and keeps its data. */
  async kill(): Promise<void> {
    const child = this.#process;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    child.kill("SIGKILL");
    await once(child, "exit");
  }

  /** Kills the server if it runs, starts it with the same ports and data, and waits until it accepts objects. */
  async restart(): Promise<void> {
    await this.kill();
    const logPath = join(this.#directory, "weed.log");
    const log = openSync(logPath, "w");
    const args = [
      ...["-logtostderr", "server", "-filer", "-s3", "-s3.config=s3.json", `-dir=${this.#directory}`],
      ...["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-s3.port.iceberg=0"],
      ...["-volume.max=40", "-master.volumeSizeLimitMB=256", "-volume.minFreeSpace=0", "-master.peers=none"],
      ...["filer", "s3"].map((name) => `-${name}.localSocket=${join(this.#directory, `${name}.sock`)}`),
      ...portFlags.map((flag, i) => `${flag}=${this.#ports[i]}`),
    ];
    const child = spawn("weed", args, { cwd: this.#directory, stdio: ["ignore", log, log] });
    closeSync(log);
    this.#process = child;
    for (const deadlineMs = Date.now() + START_TIMEOUT_MS; ; await sleep(250)) {
      try {
        return await this.#probe();
      } catch (error) {
        if (child.exitCode === null && Date.now() < deadlineMs) continue;
        throw new Error(`SeaweedFS did not start:\n${readFileSync(logPath, "utf8").slice(-2000)}`, {
          cause: error,
        });
      }
    }
  }

  /** Kills the server and deletes its data. */
  async stop(): Promise<void> {
    await this.kill();
    process.off("exit", this.#killOnExit);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** Sends a signed request that the object store has no method for. `path` starts with the bucket. */
  request(method: string, path: string): Promise<Response> {
    const client = new AwsClient({ ...credentials, service: "s3", region: "us-east-1", retries: 0 });
    return client.fetch(`${this.endpoint}/${path}`, { method, signal: AbortSignal.timeout(30_000) });
  }

  /** Stores a large object, because the server responds to other requests before its volumes are ready. */
  async #probe(): Promise<void> {
    await (await this.request("PUT", this.bucket)).arrayBuffer();
    const store = await openStore(`s3://${this.bucket}`, {
      access: "write",
      env: this.env,
      retryDelaysMs: [],
    });
    await store.put("readiness-probe", Buffer.alloc(1 << 20));
    await store.delete("readiness-probe");
  }
}
