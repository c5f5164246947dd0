/** Test fixture that serves a member's HTTP API on a loopback port. */

import { type IncomingHttpHeaders, type RequestOptions, request } from "node:http";
import { connect } from "node:net";
import { basename } from "node:path/posix";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import type { Fs } from "../../../../../src/lib/fs/fs.ts";
import type { LogFields, Logger } from "../../../../../src/lib/logger.ts";
import { createHttpApp } from "../../../../../src/server/api/http/app.ts";
import { type HttpAppOptions, HttpServer } from "../../../../../src/server/api/http/index.ts";
// The app loads these at the first request, which would then count against the time limit of a test.
import "../../../../../src/server/api/http/rest/aliases.ts";
import {
  type ClientMemory,
  createMethodTable,
  Operations,
  type TransportObserver,
} from "../../../../../src/server/api/index.ts";
import { MetricsRegistry } from "../../../../../src/server/metrics/registry.ts";
import type { Engine } from "../../../../../src/server/storage/index.ts";
import { createMemory } from "../../../../support/client-memory.ts";
import { startTestNode, type TestNode } from "../../../../support/test-node.ts";
import { tableOptions } from "../fake-call.ts";

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  readonly text: string;
}

export interface LogLine {
  readonly level: string;
  readonly message: string;
  readonly fields: LogFields;
}

export interface FixtureOptions {
  readonly engine?: Engine;
  /** Turns the change log on, with its files on this file system. */
  readonly changeLogFs?: Fs | undefined;
  readonly surface?: HttpAppOptions["surface"];
  readonly hasConsole?: boolean;
  readonly corsOrigins?: readonly string[];
  readonly hostWhitelist?: readonly string[];
  readonly requestBytesMax?: number;
  /** The member's memory for clients, in bytes. */
  readonly clientBytes?: number;
  readonly timeoutScale?: number;
  readonly renderMetrics?: () => Promise<string>;
}

/** A member with an HTTP server on a free loopback port. */
export class HttpFixture {
  readonly node: TestNode;
  readonly metrics = new MetricsRegistry();
  readonly lines: LogLine[] = [];
  readonly clock = new SystemClock();
  /** What the JSON gateway has reported to the metrics, such as "started Put" and "handled Put 0". */
  readonly observed: string[] = [];
  readonly observer: TransportObserver = {
    started: (path) => this.observed.push(`started ${basename(path)}`),
    received: (path) => this.observed.push(`received ${basename(path)}`),
    sent: (path) => this.observed.push(`sent ${basename(path)}`),
    handled: (path, code) => this.observed.push(`handled ${basename(path)} ${code}`),
  };
  readonly memory: ClientMemory;
  readonly server: HttpServer;
  port = 0;

  private constructor(node: TestNode, options: FixtureOptions = {}) {
    this.node = node;
    const record =
      (level: string) =>
      (message: string, fields: LogFields = {}): void => {
        this.lines.push({ level, message, fields });
      };
    const log: Logger = {
      debug: record("debug"),
      info: record("info"),
      warn: record("warn"),
      error: record("error"),
    };
    const requestBytesMax = options.requestBytesMax ?? 1_572_864;
    const { clock } = this;
    if (options.renderMetrics !== undefined) this.metrics.render = options.renderMetrics;
    const memory = createMemory(clock, { bytesMax: options.clientBytes ?? 1 << 30 });
    this.memory = memory;
    const { corsOrigins = [], hostWhitelist = ["*"], hasConsole = true } = options;
    const config = {
      ...tableOptions.config,
      requestSizeBytesMax: requestBytesMax,
      messageBytesMax: requestBytesMax,
      hasConsole,
      originPolicy: {
        origins: corsOrigins,
        hosts: hostWhitelist,
        isHostAlwaysChecked: !hostWhitelist.includes("*"),
      },
    };
    const shared = { config, memory, clock, log };
    const operations = new Operations(this.node, { ...shared, jwt: undefined });
    const listener = createHttpApp({
      ...shared,
      operations,
      methods: createMethodTable(operations, shared),
      observer: this.observer,
      surface: options.surface ?? "keys",
      metrics: this.metrics,
    });
    this.server = new HttpServer({
      hasWebSockets: true,
      listener,
      address: { host: "127.0.0.1", port: 0 },
      tls: undefined,
      bodyBytesMax: requestBytesMax,
      memory,
      clock,
      log,
      timeoutScale: options.timeoutScale ?? 1,
    });
  }

  static async start(options?: FixtureOptions): Promise<HttpFixture> {
    const fixture = new HttpFixture(
      await startTestNode({
        ...(options?.engine && { engine: options.engine }),
        changeLogFs: options?.changeLogFs,
      }),
      options,
    );
    fixture.port = await fixture.server.listen();
    return fixture;
  }

  stop(): Promise<void> {
    return this.server.close(100);
  }

  call(
    method: string,
    path: string,
    options: { body?: Buffer | string; headers?: Record<string, string> } = {},
  ): Promise<HttpResponse> {
    const settings: RequestOptions = {
      host: "127.0.0.1",
      port: this.port,
      method,
      path,
      headers: options.headers ?? {},
      agent: false,
    };
    return new Promise((resolve, reject) => {
      const outgoing = request(settings, (incoming) => {
        const chunks: Buffer[] = [];
        incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
        incoming.once("error", reject);
        incoming.once("end", () => {
          const body = Buffer.concat(chunks);
          resolve({
            status: incoming.statusCode ?? 0,
            headers: incoming.headers,
            body,
            text: body.toString("utf8"),
          });
        });
      });
      outgoing.once("error", reject);
      outgoing.end(options.body);
    });
  }

  /** Sends raw bytes and returns everything received until the server closes the connection. */
  raw(bytes: string | Buffer): Promise<string> {
    return new Promise((resolve, reject) => {
      const socket = connect(this.port, "127.0.0.1");
      let received = "";
      socket.on("data", (chunk) => {
        received += chunk.toString("latin1");
      });
      socket.once("close", () => resolve(received));
      socket.once("error", reject);
      socket.write(bytes);
    });
  }
}
