/**
 * A fixture for the authentication tests: a real server with authentication enabled, and helpers to describe
 * permissions.
 */

import type { ServerFixture } from "../server-fixture.ts";
import {
  type ApiClient,
  base64,
  Failure,
  GatewayApiClient,
  GrpcApiClient,
  type Headers,
  type Json,
} from "./api-clients.ts";

/** A key and an optional range end, in etcd's notation. */
export type Span = readonly [key: string, end?: string];
export type Grant = readonly [type: "READ" | "WRITE" | "READWRITE", ...Span];

export const clientNames = ["gRPC", "the gateway"] as const;
export type ClientName = (typeof clientNames)[number];

export const DENIED = "7 etcdserver: permission denied";
export const NO_USER = "3 etcdserver: user name is empty";
export const BAD_TOKEN = "16 etcdserver: invalid auth token";

export const spanOf = (...[key, end = ""]: Span): Json => ({ key: base64(key), range_end: base64(end) });

export function rangeContains([key, end = ""]: Span, at: string): boolean {
  return end === "" ? at === key : at >= key && (end === "\0" || at < end);
}

/** Returns the status code and text of a failed call, or undefined if the call succeeds. */
export async function failureOf(call: Promise<unknown>): Promise<string | undefined> {
  try {
    await call;
    return undefined;
  } catch (error) {
    if (error instanceof Failure) return error.message;
    throw error;
  }
}

/**
 * Creates the server fixture through a dynamic import.
 *
 * Mocha loads a test's static imports with `require`, but the server loads its HTTP code with `import`.
 * Mixing the two would load the error classes twice and break `instanceof`, so the whole server is loaded
 * with `import`.
 */
export async function newServerFixture(): Promise<ServerFixture> {
  return new (await import("../server-fixture.ts")).ServerFixture();
}

/**
 * A running server with authentication enabled, and a gRPC and a gateway client for it. Each user's password
 * equals its name.
 */
export class AuthFixture {
  #servers: ServerFixture | undefined;
  clients!: Readonly<Record<ClientName, ApiClient>>;
  address = "";
  rootHeaders: Headers = {};

  async start(flags: Record<string, string | number> = {}): Promise<void> {
    this.#servers = await newServerFixture();
    const server = await this.#servers.start({ "bcrypt-cost": 4, ...flags });
    this.address = server.addresses.client[0] ?? "";
    this.clients = {
      gRPC: new GrpcApiClient(this.address),
      "the gateway": new GatewayApiClient(this.address),
    };
    await this.addUser("root", []);
    await this.root("Auth/UserGrantRole", { user: "root", role: "root" });
    await this.enable();
  }

  async enable(): Promise<void> {
    await this.root("Auth/AuthEnable");
    this.rootHeaders = await this.authenticate("root");
  }

  root(rpc: string, request: Json = {}): Promise<Json> {
    return this.clients.gRPC.invoke(rpc, request, this.rootHeaders);
  }

  /**
   * Adds a user. Each grant gets its own role, whose name is the user's name followed by the grant's index.
   */
  async addUser(name: string, grants: readonly Grant[]): Promise<void> {
    await this.root("Auth/UserAdd", { name, password: name });
    for (const [at, [permType, ...span]] of grants.entries()) {
      const role = `${name}${at}`;
      await this.root("Auth/RoleAdd", { name: role });
      await this.root("Auth/RoleGrantPermission", { name: role, perm: { permType, ...spanOf(...span) } });
      await this.root("Auth/UserGrantRole", { user: name, role });
    }
  }

  /** Authenticates a user and returns the header that carries the token for either client. */
  async authenticate(name: string, password = name): Promise<{ authorization: string }> {
    const { token } = await this.clients.gRPC.invoke("Auth/Authenticate", { name, password });
    return { authorization: token };
  }

  async end(): Promise<void> {
    for (const client of Object.values(this.clients ?? {})) client.close();
    await this.#servers?.end();
  }
}
