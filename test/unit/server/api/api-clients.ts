/**
 * Minimal gRPC and gateway clients with a common interface, for black-box tests of the API. They are built
 * from proto/ and share no code with the server.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { Agent, request as httpRequest, type IncomingMessage } from "node:http";
import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from "node:http2";
import { fileURLToPath } from "node:url";
import { loadSync, type MethodDefinition } from "@grpc/proto-loader";

/** A message as the gateway writes it: bytes in base64, long integers as text. */
// biome-ignore lint/suspicious/noExplicitAny: these tests know messages by proto/ alone, not by the server's types
export type Json = Record<string, any>;

const folder = fileURLToPath(new URL("../../../../proto", import.meta.url));
const files = readdirSync(folder).filter((name) => name.endsWith(".proto"));
const options = { keepCase: true, bytes: String, longs: String, enums: String, includeDirs: [folder] };

/** Every RPC in proto/, by a name such as "KV/Range". */
export const published: ReadonlyMap<string, MethodDefinition<Json, Json>> = new Map(
  Object.values(loadSync(files, options))
    .flatMap((definition) => ("format" in definition ? [] : Object.values(definition)))
    .map((method) => [method.path.replace(/^.*\./, ""), method]),
);

/** The path of each RPC in etcd's gateway, relative to /v3/. */
export const routes: Readonly<Record<string, string>> = {
  "KV/Range": "kv/range",
  "KV/Put": "kv/put",
  "KV/DeleteRange": "kv/deleterange",
  "KV/Txn": "kv/txn",
  "KV/Compact": "kv/compaction",
  "Watch/Watch": "watch",
  "Lease/LeaseGrant": "lease/grant",
  "Lease/LeaseRevoke": "lease/revoke",
  "Lease/LeaseKeepAlive": "lease/keepalive",
  "Lease/LeaseTimeToLive": "lease/timetolive",
  "Lease/LeaseLeases": "lease/leases",
  "Cluster/MemberAdd": "cluster/member/add",
  "Cluster/MemberRemove": "cluster/member/remove",
  "Cluster/MemberUpdate": "cluster/member/update",
  "Cluster/MemberList": "cluster/member/list",
  "Cluster/MemberPromote": "cluster/member/promote",
  "Maintenance/Alarm": "maintenance/alarm",
  "Maintenance/Status": "maintenance/status",
  "Maintenance/Defragment": "maintenance/defragment",
  "Maintenance/Hash": "maintenance/hash",
  "Maintenance/HashKV": "maintenance/hashkv",
  "Maintenance/Snapshot": "maintenance/snapshot",
  "Maintenance/MoveLeader": "maintenance/transfer-leadership",
  "Maintenance/Downgrade": "maintenance/downgrade",
  "Auth/AuthEnable": "auth/enable",
  "Auth/AuthDisable": "auth/disable",
  "Auth/AuthStatus": "auth/status",
  "Auth/Authenticate": "auth/authenticate",
  "Auth/UserAdd": "auth/user/add",
  "Auth/UserGet": "auth/user/get",
  "Auth/UserList": "auth/user/list",
  "Auth/UserDelete": "auth/user/delete",
  "Auth/UserChangePassword": "auth/user/changepw",
  "Auth/UserGrantRole": "auth/user/grant",
  "Auth/UserRevokeRole": "auth/user/revoke",
  "Auth/RoleAdd": "auth/role/add",
  "Auth/RoleGet": "auth/role/get",
  "Auth/RoleList": "auth/role/list",
  "Auth/RoleDelete": "auth/role/delete",
  "Auth/RoleGrantPermission": "auth/role/grant",
  "Auth/RoleRevokePermission": "auth/role/revoke",
  "Lock/Lock": "lock/lock",
  "Lock/Unlock": "lock/unlock",
  "Election/Campaign": "election/campaign",
  "Election/Proclaim": "election/proclaim",
  "Election/Leader": "election/leader",
  "Election/Observe": "election/observe",
  "Election/Resign": "election/resign",
};

export const base64 = (text: string): string => Buffer.from(text, "latin1").toString("base64");

/** A failed call. The message is the gRPC status code followed by the status text. */
export class Failure extends Error {
  constructor(code: unknown, text: unknown) {
    super(`${code} ${text}`);
  }
}

export interface Call {
  /** The responses. The socket is read only as they are consumed. Throws Failure if the call fails. */
  readonly responses: AsyncGenerator<Json, undefined>;
  /** Sends another request on a client-streaming RPC. */
  send(request: Json): void;
  close(): void;
}

export type Headers = Readonly<Record<string, string>>;

/** A client that calls RPCs by name over a socket. */
export abstract class ApiClient {
  abstract open(rpc: string, request: Json, headers: Headers): Call;
  abstract close(): void;

  /** Calls an RPC and returns its first response. Rejects with Failure. */
  async invoke(rpc: string, request: Json, headers: Headers = {}): Promise<Json> {
    const call = this.open(rpc, request, headers);
    const { value } = await call.responses.next();
    assert.ok(value !== undefined, `${rpc} ended without a response`);
    if (methodOf(rpc).responseStream) call.close();
    else await call.responses.next();
    return value;
  }
}

export function methodOf(rpc: string): MethodDefinition<Json, Json> {
  const method = published.get(rpc);
  assert.ok(method !== undefined, `${rpc} is not defined in proto/`);
  return method;
}

export class GrpcApiClient extends ApiClient {
  readonly #session: ClientHttp2Session;

  constructor(address: string) {
    super();
    this.#session = connect(`http://${address}`).on("error", () => {});
  }

  open(rpc: string, request: Json, headers: Headers): Call {
    const { path, requestStream, requestSerialize, responseDeserialize } = methodOf(rpc);
    const head = { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers" };
    const stream = this.#session.request({ ...head, ...headers }).on("error", () => {});
    let status: IncomingHttpHeaders = {};
    for (const event of ["response", "trailers"])
      stream.on(event, (fields: IncomingHttpHeaders) => {
        status = fields;
      });
    const send = (message: Json): void => {
      const bytes = requestSerialize(message);
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(bytes.length, 1);
      stream.write(Buffer.concat([prefix, bytes]));
    };
    async function* responses(): AsyncGenerator<Json, undefined> {
      let rest = Buffer.alloc(0);
      for await (const piece of stream) {
        rest = Buffer.concat([rest, piece]);
        while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
          const end = 5 + rest.readUInt32BE(1);
          yield responseDeserialize(rest.subarray(5, end));
          rest = rest.subarray(end);
        }
      }
      if (status["grpc-status"] !== "0")
        throw new Failure(status["grpc-status"], decodeURIComponent(String(status["grpc-message"])));
    }
    send(request);
    if (!requestStream) stream.end();
    return { responses: responses(), send, close: () => stream.close(8) };
  }

  close(): void {
    this.#session.destroy();
  }
}

export class GatewayApiClient extends ApiClient {
  readonly #address: string;
  readonly #agent = new Agent({ keepAlive: true });

  constructor(address: string) {
    super();
    this.#address = address;
  }

  open(rpc: string, request: Json, headers: Headers): Call {
    const { requestStream, responseStream } = methodOf(rpc);
    const url = `http://${this.#address}/v3/${routes[rpc]}`;
    const agent = responseStream ? false : this.#agent;
    const outgoing = httpRequest(url, { method: "POST", headers, agent }).on("error", () => {});
    const response = once(outgoing, "response");
    response.catch(() => {});
    const send = (message: Json): void => void outgoing.write(JSON.stringify(message));
    async function* responses(): AsyncGenerator<Json, undefined> {
      const [incoming] = (await response) as [IncomingMessage];
      for await (const line of linesOf(incoming)) {
        const json = JSON.parse(line);
        const error = json.error ?? (incoming.statusCode === 200 ? undefined : json);
        if (error !== undefined) throw new Failure(error.code, error.message);
        yield responseStream ? json.result : json;
      }
    }
    send(request);
    if (!requestStream) outgoing.end();
    return { responses: responses(), send, close: () => void outgoing.destroy() };
  }

  close(): void {
    this.#agent.destroy();
  }
}

async function* linesOf(incoming: IncomingMessage): AsyncGenerator<string> {
  let rest = "";
  for await (const piece of incoming.setEncoding("utf8")) {
    const lines = `${rest}${piece}`.split("\n");
    rest = lines.pop() ?? "";
    yield* lines;
  }
  if (rest !== "") yield rest;
}
