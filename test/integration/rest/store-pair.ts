/**
 * Two stores that receive the same operations, one over REST and the other over gRPC. The expected REST responses are
 * derived from the gRPC responses without any of the server's REST code. Bytes are Latin-1 strings here.
 */

import assert from "node:assert/strict";
import { isUtf8 } from "node:buffer";
import { once } from "node:events";
import { Agent, type IncomingMessage, request } from "node:http";
import { buffer } from "node:stream/consumers";
import { base64, Failure, GrpcApiClient, type Json } from "../../unit/server/api/api-clients.ts";

export const fromBase64 = (text = ""): string => Buffer.from(text, "base64").toString("latin1");
export const toHex = (decimal: string): string => BigInt.asUintN(64, BigInt(decimal)).toString(16);
export const toDecimal = (hex: string): string => String(BigInt.asIntN(64, BigInt(`0x${hex}`)));
export const revisionOf = (response: Json): number => Number(response["header"].revision);

/** Percent-encodes every byte except letters, digits, dots and slashes. */
export const percentEncode = (bytes: string): string =>
  bytes.replace(/[^\w./]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);

/** Returns the JSON field `name`, or `nameB64` if the bytes are not UTF-8. */
export function field(name: string, bytes: string): Json {
  const raw = Buffer.from(bytes, "latin1");
  return isUtf8(raw) ? { [name]: raw.toString() } : { [`${name}B64`]: raw.toString("base64") };
}

/** Returns the gRPC fields that select the keys with a prefix. */
export function prefixRange(prefix: string): Json {
  const stem = prefix.replace(/\xff+$/, "");
  const end = stem && stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
  return { key: base64(prefix || "\0"), range_end: base64(end || "\0") };
}

/** Converts a key-value pair of a gRPC response to its REST form. */
export function restKeyValue(kv: Json, keysOnly = false): Json {
  return {
    ...field("key", fromBase64(kv["key"])),
    ...(!keysOnly && field("value", fromBase64(kv["value"]))),
    createRevision: Number(kv["create_revision"]),
    modRevision: Number(kv["mod_revision"]),
    version: Number(kv["version"]),
    ...(kv["lease"] && { lease: toHex(kv["lease"]) }),
  };
}

/** The status and problem code that correspond to each gRPC error that the random operations can cause. */
const problemByFailure: Readonly<Record<string, string>> = {
  "5 etcdserver: requested lease not found": "404 lease-not-found",
  "11 etcdserver: mvcc: required revision has been compacted": "400 revision-compacted",
  "11 etcdserver: mvcc: required revision is a future revision": "400 future-revision",
  "3 etcdserver: duplicate key given in txn request": "400 duplicate-key",
  "3 etcdserver: key not found": "400 key-not-found",
};

export interface RestResponse {
  /** The status, followed by the problem code if the request failed. */
  readonly outcome: string;
  readonly headers: IncomingMessage["headers"];
  readonly bytes: string;
  readonly json: Json;
}

export class StorePair {
  /** A gRPC client of the store that the operations reach over gRPC. */
  readonly grpc: GrpcApiClient;
  /** A gRPC client of the store that the operations reach over REST, for compactions and the final comparison. */
  readonly restStore: GrpcApiClient;
  readonly #restUrl: string;
  readonly #agent = new Agent({ keepAlive: true });

  constructor(restAddress: string, grpcAddress: string) {
    this.#restUrl = `http://${restAddress}`;
    this.grpc = new GrpcApiClient(grpcAddress);
    this.restStore = new GrpcApiClient(restAddress);
  }

  /** Sends a REST request. Unlike `fetch`, it leaves "." and ".." segments in the path. */
  async rest(method: string, path: string, body?: string | Json, headers = {}): Promise<RestResponse> {
    const outgoing = request(this.#restUrl, { method, path: `/v1/${path}`, headers, agent: this.#agent });
    outgoing.end(typeof body === "string" ? Buffer.from(body, "latin1") : JSON.stringify(body));
    const [incoming] = (await once(outgoing, "response")) as [IncomingMessage];
    const raw = await buffer(incoming);
    const json = incoming.headers["content-type"]?.includes("json") ? JSON.parse(raw.toString()) : {};
    const outcome = [incoming.statusCode, json.code].join(" ").trim();
    return { outcome, headers: incoming.headers, bytes: raw.toString("latin1"), json };
  }

  /** Calls an RPC. If it fails, checks that the REST request failed in the same way, and returns undefined. */
  async expect(rest: RestResponse, rpc: string, message: Json): Promise<Json | undefined> {
    try {
      return await this.grpc.invoke(rpc, message);
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      assert.equal(rest.outcome, problemByFailure[error.message] ?? error.message);
      return undefined;
    }
  }

  close(): void {
    this.#agent.destroy();
    this.grpc.close();
    this.restStore.close();
  }
}
