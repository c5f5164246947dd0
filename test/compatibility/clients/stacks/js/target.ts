/** Connections, message types and test data for the grpc-js cases in client.ts. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as grpc from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { repositoryRoot } from "../../../../support/harness/index.ts";

export const MEBIBYTE = 1_048_576;
export const BIG_VALUES = 24;
/** Default deadline of a call, in milliseconds. */
const CALL_TIMEOUT_MS = 90_000;

export interface KeyValue {
  key: Buffer;
  value: Buffer;
  version: number;
  mod_revision: number;
}
export interface RangeResponse {
  kvs: KeyValue[];
  count: number;
  more: boolean;
}
interface PutResponse {
  header: { revision: number };
  prev_kv: KeyValue | null;
}
export interface TxnResponse {
  succeeded: boolean;
  responses: { response_range?: RangeResponse; response_delete_range?: { deleted: number } }[];
}
export interface WatchResponse {
  watch_id: number;
  created: boolean;
  canceled: boolean;
  events: { kv: KeyValue }[];
}

const protos = loadSync("rpc.proto", {
  includeDirs: [join(repositoryRoot, "proto")],
  keepCase: true,
  longs: Number,
  defaults: true,
});

type CallOptions = { deadlineMs?: number; metadata?: grpc.Metadata };

/** Calls etcd's gRPC services over one connection. */
export class Clients {
  readonly #client: grpc.Client;

  constructor(target: Target, options: grpc.ClientOptions = {}) {
    this.#client = new grpc.Client(target.endpoint, target.credentials, {
      "grpc.max_receive_message_length": -1,
      "grpc.max_send_message_length": -1,
      // Without this option, channels to the same address would share one connection.
      "grpc.use_local_subchannel_pool": 1,
      // TLS needs a host name for SNI, and the endpoint is an IP address.
      "grpc.ssl_target_name_override": "localhost",
      ...options,
    });
  }

  close(): void {
    this.#client.close();
  }

  /** Starts a unary call. Returns the call, so that it can be canceled, and a promise of the response. */
  start<Response>(name: string, request: object, options: CallOptions = {}) {
    const method = methodOf(name);
    const { promise, resolve, reject } = withResolvers<Response>();
    const call = this.#client.makeUnaryRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize as (bytes: Buffer) => Response,
      request,
      options.metadata ?? new grpc.Metadata(),
      { deadline: Date.now() + (options.deadlineMs ?? CALL_TIMEOUT_MS) },
      (error, response) => (error === null ? resolve(response as Response) : reject(error)),
    );
    return { call, response: promise };
  }

  call<Response>(name: string, request: object, options: CallOptions = {}): Promise<Response> {
    return this.start<Response>(name, request, options).response;
  }

  serverStream<Response>(name: string, request: object): grpc.ClientReadableStream<Response> {
    const method = methodOf(name);
    return this.#client.makeServerStreamRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize as (bytes: Buffer) => Response,
      request,
      { deadline: Date.now() + CALL_TIMEOUT_MS },
    );
  }

  bidiStream<Response>(
    name: string,
    deadlineMs = CALL_TIMEOUT_MS,
  ): grpc.ClientDuplexStream<object, Response> {
    const method = methodOf(name);
    return this.#client.makeBidiStreamRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize as (bytes: Buffer) => Response,
      { deadline: Date.now() + deadlineMs },
    );
  }

  /**
   * Opens a Watch stream and waits until its watcher is created. Later responses are read from the returned
   * iterator.
   */
  async startWatch(prefix: Buffer, deadlineMs = CALL_TIMEOUT_MS) {
    const stream = this.bidiStream<WatchResponse>("Watch.Watch", deadlineMs);
    const responses = stream[Symbol.asyncIterator]() as AsyncIterator<WatchResponse, undefined>;
    stream.write({ create_request: { key: prefix, range_end: prefixEnd(prefix) } });
    const created = (await responses.next()).value;
    assert.ok(created?.created, "the first watch response must have created set");
    return { stream, responses, id: created.watch_id };
  }
}

function methodOf(name: string): grpc.MethodDefinition<object, unknown> {
  const [service, method] = name.split(".") as [string, string];
  // This method does not exist. It tests the server's UNIMPLEMENTED status.
  if (method === "Nope") {
    const range = methodOf("KV.Range");
    return { ...range, path: range.path.replace("Range", method) };
  }
  const definition = (protos[`etcdserverpb.${service}`] as grpc.ServiceDefinition)[method];
  assert.ok(definition !== undefined, name);
  return definition;
}

function withResolvers<T>() {
  let resolve: (value: T) => void = () => {};
  let reject: (error: unknown) => void = () => {};
  const promise = new Promise<T>((yes, no) => {
    resolve = yes;
    reject = no;
  });
  return { promise, resolve, reject };
}

/** One port of the server (plaintext or TLS), with the connection that all cases share. */
export class Target {
  readonly name: string;
  readonly endpoint: string;
  readonly credentials: grpc.ChannelCredentials;
  readonly shared: Clients;
  ports: number[] = [];

  constructor(name: string, endpoint: string, credentials: grpc.ChannelCredentials) {
    this.name = name;
    this.endpoint = endpoint;
    this.credentials = credentials;
    this.shared = new Clients(this);
  }

  key(rest: string): Buffer {
    return Buffer.from(`js/${this.name}/${rest}`);
  }

  put(
    rest: string,
    value: string | Buffer = "",
    more: object = {},
    clients = this.shared,
  ): Promise<PutResponse> {
    return clients.call("KV.Put", { key: this.key(rest), value: Buffer.from(value), ...more });
  }

  get(rest: string, options: CallOptions = {}): Promise<RangeResponse> {
    return this.shared.call("KV.Range", { key: this.key(rest) }, options);
  }

  bigRequest(values: number): object {
    const key = this.key("big/");
    return { key, range_end: prefixEnd(key), limit: values };
  }

  async readBig(values: number, clients = this.shared): Promise<void> {
    checkBig((await clients.call<RangeResponse>("KV.Range", this.bigRequest(values))).kvs, values);
  }

  async stillServes(): Promise<void> {
    await this.put("after");
    await this.readBig(BIG_VALUES);
  }

  /** Opens a connection whose streams have a flow-control window of 16 KiB. */
  narrow(): Clients {
    return new Clients(this, { "grpc-node.flow_control_window": 16_384 });
  }

  /**
   * Returns the local ports of all established connections to the server. Reads /proc, so it requires Linux.
   */
  connectedPorts(): number[] {
    const server = Number(this.endpoint.slice(this.endpoint.lastIndexOf(":") + 1));
    const portOf = (address = ""): number => Number.parseInt(address.slice(address.lastIndexOf(":") + 1), 16);
    return ["/proc/net/tcp", "/proc/net/tcp6"]
      .flatMap((table) => readFileSync(table, "utf8").split("\n").slice(1))
      .map((line) => line.trim().split(/\s+/))
      .filter((fields) => fields[3] === "01" && portOf(fields[2]) === server)
      .map((fields) => portOf(fields[1]))
      .sort((a, b) => a - b);
  }
}

/** Returns `size` pseudorandom bytes that are determined by `seed`. */
export function filled(size: number, seed: number): Buffer {
  if (size === 0) return Buffer.alloc(0);
  return Buffer.alloc(
    size,
    createHash("shake256", { outputLength: Math.min(size, 65_536) })
      .update(String(seed))
      .digest(),
  );
}

export function prefixEnd(prefix: Buffer): Buffer {
  const end = Buffer.from(prefix);
  end[end.length - 1]! += 1;
  return end;
}

export function checkBig(kvs: readonly KeyValue[], values: number): void {
  assert.equal(kvs.length, values, "number of values in the range");
  for (const [i, { value }] of kvs.entries()) {
    assert.ok(value.equals(filled(MEBIBYTE, i)), `value ${i} differs from what was written`);
  }
}
