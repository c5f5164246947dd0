/** Detects endpoints that point back at the gateway or proxy itself, which would cause a forwarding loop. */

import { lookup } from "node:dns/promises";
import { BlockList, isIPv6, SocketAddress } from "node:net";
import { networkInterfaces } from "node:os";
import type { Endpoint } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { parseListenAddress } from "../input/listen-address.ts";

type Address = ReturnType<typeof parseListenAddress>;

/** The loopback address that a connection to each wildcard address goes to. */
const loopbacks = new Map([
  ["0.0.0.0", "127.0.0.1"],
  ["::", "::1"],
]);

/**
 * Returns whether a connection to the IP address `dialled` reaches a listener bound to `bound` on the same
 * port.
 */
export function reachesListener(bound: string, dialled: string): boolean {
  const own = new BlockList();
  const add = (address: string): void => own.addAddress(address, familyOf(address));
  if (loopbacks.has(bound)) {
    own.addSubnet("127.0.0.0", 8);
    for (const each of Object.values(networkInterfaces()).flat())
      if (each !== undefined && (bound === "::" || each.family === "IPv4")) add(each.address);
  } else add(bound);
  const address = loopbacks.get(dialled.replace(/^::ffff:(?=0\.)/, "")) ?? dialled;
  return own.check(address, familyOf(address));
}

/**
 * Returns whether the endpoint resolves to the listen address, however each is written. A name that does not
 * resolve does not match.
 */
export async function isSelfEndpoint({ name, target }: Endpoint, listen: Address): Promise<boolean> {
  if (target.startsWith("unix:")) return false;
  const { host, port } = parseListenAddress(name);
  if (port !== listen.port) return false;
  const [[bound], dialled] = await Promise.all([addressesOf(listen.host), addressesOf(host)]);
  return bound !== undefined && dialled.some((address) => reachesListener(bound, address));
}

/**
 * Rejects endpoints that point at the listen address. A proxy that forwards to itself loops until it runs out
 * of file descriptors (CVE-2020-15114).
 * @throws UsageError if there is such an endpoint.
 */
export async function assertNoSelfEndpoint(endpoints: readonly Endpoint[], listen: Address): Promise<void> {
  for (const endpoint of endpoints) {
    if (!(await isSelfEndpoint(endpoint, listen))) continue;
    throw new UsageError(
      `the endpoint ${endpoint.name} is the address that this proxy listens on, so the proxy would forward to itself`,
      "remove the proxy's own address from --endpoints, or choose another --listen-addr",
    );
  }
}

async function addressesOf(host: string): Promise<string[]> {
  const found = await lookup(host, { all: true }).catch(() => []);
  // Normalise the addresses, because `lookup` returns an IPv6 literal exactly as it was written.
  return found.map(({ address }) => new SocketAddress({ address, family: familyOf(address) }).address);
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return isIPv6(address) ? "ipv6" : "ipv4";
}
