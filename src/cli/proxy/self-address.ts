import { lookup } from "node:dns/promises";
import { BlockList, isIPv6, SocketAddress } from "node:net";
import { networkInterfaces } from "node:os";
import type { Endpoint } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { parseListenAddress } from "../input/listen-address.ts";

type Address = ReturnType<typeof parseListenAddress>;

/** Where a connection to no address in particular goes. */
const loopbacks = new Map([
  ["0.0.0.0", "127.0.0.1"],
  ["::", "::1"],
]);

/** Whether a connection to the IP address `dialled` comes to who listens at `bound` on the same port. */
export function comesTo(bound: string, dialled: string): boolean {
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

/** Whether the endpoint is who listens at `listen`, however each is spelt. A name without an address is nobody. */
export async function isOwn({ name, target }: Endpoint, listen: Address): Promise<boolean> {
  if (target.startsWith("unix:")) return false;
  const { host, port } = parseListenAddress(name);
  if (port !== listen.port) return false;
  const [[bound], dialled] = await Promise.all([addressesOf(listen.host), addressesOf(host)]);
  return bound !== undefined && dialled.some((address) => comesTo(bound, address));
}

/** Who hands connections on to itself does so until no descriptor is left (CVE-2020-15114). Throws UsageError. */
export async function refuseOwn(endpoints: readonly Endpoint[], listen: Address): Promise<void> {
  for (const endpoint of endpoints) {
    if (!(await isOwn(endpoint, listen))) continue;
    throw new UsageError(
      `the endpoint ${endpoint.name} is where this process would listen itself`,
      "name members in --endpoints, or choose another --listen-addr",
    );
  }
}

async function addressesOf(host: string): Promise<string[]> {
  const found = await lookup(host, { all: true }).catch(() => []);
  // An IPv6 address is handed back as it was written.
  return found.map(({ address }) => new SocketAddress({ address, family: familyOf(address) }).address);
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return isIPv6(address) ? "ipv6" : "ipv4";
}
