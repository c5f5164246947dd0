import type { ServerWorld } from "../server-fixture.ts";
import { base64, type Door, Failure, GatewayDoor, GrpcDoor, type Headers, type Json } from "./doors.ts";

/** A key, and where a range from it ends, in etcd's notation. */
export type Span = readonly [key: string, end?: string];
export type Grant = readonly [type: "READ" | "WRITE" | "READWRITE", ...Span];

export const doorNames = ["gRPC", "the gateway"] as const;
export type DoorName = (typeof doorNames)[number];

export const DENIED = "7 etcdserver: permission denied";
export const NO_USER = "3 etcdserver: user name is empty";
export const BAD_TOKEN = "16 etcdserver: invalid auth token";

export const spanOf = (...[key, end = ""]: Span): Json => ({ key: base64(key), range_end: base64(end) });

export function holds([key, end = ""]: Span, at: string): boolean {
  return end === "" ? at === key : at >= key && (end === "\0" || at < end);
}

/** What came of a call that has failed; undefined: it has not. */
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
 * Mocha requires a test and all that it names, while a server imports its HTTP side: that would have classes of errors of its own,
 * and know none of the others'. So all of the server is imported.
 */
export async function newServerWorld(): Promise<ServerWorld> {
  return new (await import("../server-fixture.ts")).ServerWorld();
}

/** A server on a port with authentication on, and both ways into it. Each user's password is its name. */
export class AuthWorld {
  #servers: ServerWorld | undefined;
  doors!: Readonly<Record<DoorName, Door>>;
  address = "";
  rootHeaders: Headers = {};

  async start(flags: Record<string, string | number> = {}): Promise<void> {
    this.#servers = await newServerWorld();
    const server = await this.#servers.start({ "bcrypt-cost": 4, ...flags });
    this.address = server.addresses.client[0] ?? "";
    this.doors = { gRPC: new GrpcDoor(this.address), "the gateway": new GatewayDoor(this.address) };
    await this.addUser("root", []);
    await this.root("Auth/UserGrantRole", { user: "root", role: "root" });
    await this.enable();
  }

  async enable(): Promise<void> {
    await this.root("Auth/AuthEnable");
    this.rootHeaders = await this.signIn("root");
  }

  root(rpc: string, request: Json = {}): Promise<Json> {
    return this.doors.gRPC.ask(rpc, request, this.rootHeaders);
  }

  /** Each grant is that of a role of its own: the user's name and a number. */
  async addUser(name: string, grants: readonly Grant[]): Promise<void> {
    await this.root("Auth/UserAdd", { name, password: name });
    for (const [at, [permType, ...span]] of grants.entries()) {
      const role = `${name}${at}`;
      await this.root("Auth/RoleAdd", { name: role });
      await this.root("Auth/RoleGrantPermission", { name: role, perm: { permType, ...spanOf(...span) } });
      await this.root("Auth/UserGrantRole", { user: name, role });
    }
  }

  /** The header that both doors take. */
  async signIn(name: string, password = name): Promise<{ authorization: string }> {
    const { token } = await this.doors.gRPC.ask("Auth/Authenticate", { name, password });
    return { authorization: token };
  }

  async end(): Promise<void> {
    for (const door of Object.values(this.doors ?? {})) door.close();
    await this.#servers?.end();
  }
}
