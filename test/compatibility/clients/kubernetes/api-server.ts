/** Starts kube-apiserver on top of a store and sends it HTTP requests. */

import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePort } from "../../../support/harness/ports.ts";
import { Program } from "../../../support/harness/program.ts";

const READY_MS_MAX = 120_000;
const REQUEST_MS_MAX = 60_000;
const POLL_MS = 500;
const TOKEN = "of-the-test";
const JSON_TYPE = "application/json";

/** Command-line flags by name, without the leading dashes. */
export type Flags = Readonly<Record<string, string | number | boolean>>;

export const argumentsOf = (flags: Flags): string[] =>
  Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);

export interface RequestOptions {
  /** Media type of the response. */
  readonly accept?: string;
  readonly timeoutMs?: number;
}

export interface ApiResponse {
  readonly status: number;
  readonly retryAfter: boolean;
  readonly text: string;
}

/** A kube-apiserver process. It keeps its port and certificate across restarts. */
export class ApiServer {
  readonly #spawn: () => Program;
  readonly #port: number;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 64 });
  #program: Program;

  private constructor(spawn: () => Program, port: number) {
    this.#spawn = spawn;
    this.#port = port;
    this.#program = spawn();
  }

  /** Runs `command` and waits until the server is ready. `storeFlags` must at least contain `etcd-servers`. */
  static async start(command: readonly string[], folder: string, storeFlags: Flags): Promise<ApiServer> {
    mkdirSync(folder, { recursive: true });
    const port = await freePort();
    const file = (name: string, text: string): string => {
      const path = join(folder, name);
      writeFileSync(path, text, { mode: 0o600 });
      return path;
    };
    const { privateKey } = generateKeyPairSync("rsa", {
      modulusLength: 2_048,
      privateKeyEncoding: { type: "pkcs1", format: "pem" },
      publicKeyEncoding: { type: "spki", format: "pem" },
    });
    const accountKey = file("accounts.key", privateKey);
    const flags = {
      ...storeFlags,
      "bind-address": "127.0.0.1",
      "secure-port": port,
      "cert-dir": folder,
      "service-cluster-ip-range": "10.0.0.0/24",
      "service-account-key-file": accountKey,
      "service-account-signing-key-file": accountKey,
      "service-account-issuer": "https://trial",
      "disable-admission-plugins": "ServiceAccount",
      "authorization-mode": "AlwaysAllow",
      "token-auth-file": file("tokens.csv", `${TOKEN},trial,trial\n`),
    };
    const logPath = join(folder, "kube-apiserver.log");
    const server = new ApiServer(() => new Program([...command, ...argumentsOf(flags)], { logPath }), port);
    await server.#ready();
    return server;
  }

  /** Kills the process, starts it again and waits until it is ready. */
  async restart(): Promise<void> {
    await this.stop();
    this.#program = this.#spawn();
    await this.#ready();
  }

  get program(): Program {
    return this.#program;
  }

  /** The contents of a kubeconfig file with which other programs connect to this server. */
  get kubeconfig(): string {
    const cluster = { server: `https://127.0.0.1:${this.#port}`, "insecure-skip-tls-verify": true };
    return JSON.stringify({
      apiVersion: "v1",
      kind: "Config",
      "current-context": "test",
      clusters: [{ name: "test", cluster }],
      users: [{ name: "test", user: { token: TOKEN } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
    });
  }

  async #ready(): Promise<void> {
    const endMs = performance.now() + READY_MS_MAX;
    for (let last = "nothing"; ; await sleep(POLL_MS)) {
      if (!this.#program.isRunning) throw new Error(`kube-apiserver exited with ${this.#program.status}`);
      try {
        const { status, text } = await this.call("GET", "/readyz");
        if (status === 200 && (await this.call("GET", "/api/v1/namespaces/default")).status === 200) return;
        last = text;
      } catch (error) {
        last = String(error);
      }
      if (performance.now() > endMs) throw new Error(`kube-apiserver is not ready: ${last}`);
    }
  }

  /** Sends a request and reads the whole response. Rejects if the response is missing or incomplete. */
  async call(method: string, path: string, body?: object, options?: RequestOptions): Promise<ApiResponse> {
    const response = await this.open(method, path, body, options);
    let text = "";
    response.setEncoding("utf8");
    for await (const chunk of response) text += chunk;
    const retryAfter = response.headers["retry-after"] !== undefined;
    return { status: response.statusCode!, retryAfter, text };
  }

  /** Sends a request and returns the response's body. Throws unless the request succeeds. */
  async expect(method: string, path: string, body?: object, options?: RequestOptions): Promise<string> {
    const { status, text } = await this.call(method, path, body, options);
    if (status >= 300) throw new Error(`${method} ${path} returned status ${status}: ${text}`);
    return text;
  }

  /** Sends a request and resolves as soon as the response headers arrive. */
  open(method: string, path: string, body?: object, options: RequestOptions = {}): Promise<IncomingMessage> {
    const { accept = JSON_TYPE, timeoutMs = REQUEST_MS_MAX } = options;
    return new Promise((resolve, reject) => {
      const headers = {
        authorization: `Bearer ${TOKEN}`,
        accept,
        ...(body === undefined ? {} : { "content-type": JSON_TYPE }),
      };
      // kube-apiserver uses a self-signed certificate.
      const tls = { rejectUnauthorized: false, agent: this.#agent };
      const call = request({ host: "127.0.0.1", port: this.#port, method, path, headers, ...tls }, resolve);
      call.setTimeout(timeoutMs, () => call.destroy(new Error(`no response within ${timeoutMs} ms`)));
      call.on("error", reject);
      call.end(body === undefined ? undefined : JSON.stringify(body));
    });
  }

  async stop(): Promise<void> {
    this.#agent.destroy();
    await this.#program.kill();
  }
}
