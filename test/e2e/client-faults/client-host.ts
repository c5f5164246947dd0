/** The network between a group of clients and the members, with one kind of address and faults on each link. */

import dns from "node:dns";
import { once } from "node:events";
import { syncBuiltinESMExports } from "node:module";
import { createServer, type Server, type Socket } from "node:net";
import type { Prng } from "../../../src/lib/prng.ts";
import { freePort } from "../../support/harness/ports.ts";
import { type LinkFault, type Member, Relay } from "../cluster/harness/index.ts";

export const addressKinds = ["list", "balancer", "dns"] as const;
export type AddressKind = (typeof addressKinds)[number];

/** The DNS name of the members, and its records. The records never change their order. */
export const clusterName = "members.client-faults.test";
const records = ["127.0.0.2", "127.0.0.3", "127.0.0.4"].map((address) => ({ address, family: 4 }));

/** Makes this process resolve `clusterName`, without a change to the host's configuration. */
export function resolveClusterName(): void {
  const { lookup } = dns.promises;
  const withClusterName = (name: string, options: dns.LookupOptions) =>
    name === clusterName ? Promise.resolve(options?.all ? [...records] : records[0]) : lookup(name, options);
  dns.promises.lookup = withClusterName as typeof lookup;
  syncBuiltinESMExports();
}

interface Route {
  readonly member: Member;
  /** True while the bytes of this connection are dropped, although new connections work. */
  isForgotten: boolean;
}

/** The proxies through which the clients of one simulated host connect. They pass TLS through. */
export class ClientHost {
  readonly kind: AddressKind;
  /** The addresses to pass to `connect()`. */
  readonly endpoints: string[] = [];
  /** The number of connections that the clients have opened. */
  connectionCount = 0;
  readonly #prng: Prng;
  readonly #servers: Server[] = [];
  readonly #routes = new Map<Relay, Route>();
  readonly #faults = new Map<Member, LinkFault>();

  private constructor(kind: AddressKind, prng: Prng) {
    this.kind = kind;
    this.#prng = prng;
  }

  static async start(kind: AddressKind, members: readonly Member[], prng: Prng): Promise<ClientHost> {
    const host = new ClientHost(kind, prng);
    if (kind === "list") {
      for (const member of members)
        host.endpoints.push(`127.0.0.1:${await host.#listen("127.0.0.1", 0, () => member)}`);
    } else if (kind === "balancer") {
      // The balancer has no health checks. It skips only the members that would refuse the connection.
      let turn = prng.below(members.length);
      const next = (): Member => {
        const alive = members.filter(({ state }) => state !== "down");
        return alive[turn++ % alive.length] ?? members[0]!;
      };
      host.endpoints.push(`127.0.0.1:${await host.#listen("127.0.0.1", 0, next)}`);
    } else {
      const port = await freePort();
      for (const [index, member] of members.entries())
        await host.#listen(records[index]!.address, port, () => member);
      host.endpoints.push(`${clusterName}:${port}`);
    }
    return host;
  }

  /** The member of each open connection, oldest first. */
  get connectedMembers(): Member[] {
    return [...this.#routes.values()].map(({ member }) => member);
  }

  /** Returns true unless the link to `member` is cut. A slow link is not cut. */
  reaches(member: Member): boolean {
    return (this.#faults.get(member)?.kind ?? "slow") === "slow";
  }

  /** Sets the fault of the links to `members`, in both directions. */
  disturb(members: readonly Member[], fault: LinkFault): void {
    for (const member of members) this.#faults.set(member, fault);
    this.#refresh();
  }

  /** Drops the bytes of all open connections, as a firewall that has lost its state does. */
  forgetConnections(): void {
    for (const route of this.#routes.values()) route.isForgotten = true;
  }

  resetConnections(): void {
    for (const relay of [...this.#routes.keys()]) relay.reset();
  }

  heal(): void {
    this.#faults.clear();
    for (const route of this.#routes.values()) route.isForgotten = false;
    this.#refresh();
  }

  close(): void {
    for (const server of this.#servers) server.close();
    this.resetConnections();
  }

  #refresh(): void {
    for (const relay of [...this.#routes.keys()]) relay.refresh();
  }

  /** Forwards each connection to the member that `choose` returns. Returns the port. */
  async #listen(address: string, port: number, choose: () => Member): Promise<number> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
      this.#forward(socket, choose()),
    );
    this.#servers.push(server);
    await once(server.listen(port, address), "listening");
    return (server.address() as { port: number }).port;
  }

  #forward(socket: Socket, member: Member): void {
    this.connectionCount += 1;
    const route: Route = { member, isForgotten: false };
    const fault = (): LinkFault | undefined =>
      route.isForgotten ? { kind: "drop" } : this.#faults.get(member);
    const relay = new Relay(socket, fault, () => this.#routes.delete(relay));
    this.#routes.set(relay, route);
    relay.open(member.tlsPort, this.#prng);
  }
}
