/** Starts kube-apiserver on top of a MetaStore cluster and sends it HTTP requests. */

import { type ChildProcess, spawn } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { closeSync, mkdirSync, openSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { Agent, request } from "node:https";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePort } from "../../../support/harness/ports.ts";
import type { Store } from "./store.ts";

const READY_MS_MAX = 120_000;
const REQUEST_MS_MAX = 60_000;
const POLL_MS = 500;
const TOKEN = "of-the-test";
/** Interval at which kube-apiserver compacts the store. */
const COMPACTION = "20s";

export interface ApiResponse {
  readonly status: number;
  readonly retryAfter: boolean;
  readonly text: string;
}

/** A standalone kube-apiserver process. No other Kubernetes component runs. */
export class ApiServer {
  readonly #process: ChildProcess;
  readonly #port: number;
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 64 });

  private constructor(child: ChildProcess, port: number) {
    this.#process = child;
    this.#port = port;
  }

  /**
   * Starts kube-apiserver and waits until it is ready. It authenticates to the store with the client
   * certificate of `user`.
   */
  static async start(program: string, folder: string, store: Store, user: string): Promise<ApiServer> {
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
    const { ca, cert, key } = store.filesOf(user);
    const flags = {
      "etcd-servers": store.endpoints.join(),
      "etcd-cafile": ca,
      "etcd-certfile": cert,
      "etcd-keyfile": key,
      "etcd-compaction-interval": COMPACTION,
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
    const log = openSync(join(folder, "kube-apiserver.log"), "a");
    const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
    const child = spawn(program, args, { stdio: ["ignore", log, log] });
    closeSync(log);
    const server = new ApiServer(child, port);
    await server.#ready();
    return server;
  }

  /** The contents of a kubeconfig file with which kubectl and Helm connect to this server. */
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
      if (this.#process.exitCode !== null)
        throw new Error(`kube-apiserver exited with code ${this.#process.exitCode}`);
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
  async call(method: string, path: string, body?: object): Promise<ApiResponse> {
    const response = await this.open(method, path, body);
    let text = "";
    response.setEncoding("utf8");
    for await (const chunk of response) text += chunk;
    const retryAfter = response.headers["retry-after"] !== undefined;
    return { status: response.statusCode!, retryAfter, text };
  }

  /** Sends a request and resolves as soon as the response headers arrive. */
  open(method: string, path: string, body?: object, timeoutMs = REQUEST_MS_MAX): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const headers = {
        authorization: `Bearer ${TOKEN}`,
        ...(body === undefined ? {} : { "content-type": "application/json" }),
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
    if (this.#process.exitCode !== null || this.#process.signalCode !== null) return;
    const ended = new Promise((resolve) => this.#process.once("exit", resolve));
    this.#process.kill("SIGKILL");
    await ended;
  }
}
