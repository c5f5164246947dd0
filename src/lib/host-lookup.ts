/**
 * Resolves host names for the CLI in a way that does not delay its exit. `dns.lookup` cannot be cancelled, and Node
 * waits for it even in `process.exit()`. If the name server does not respond, as when a VPN is down, a command would
 * outlast its `--timeout` by ten seconds or more. `getent` asks the same resolver from a child process.
 */

import { promises as dns, type LookupAddress } from "node:dns";
import { isIP, type LookupFunction } from "node:net";

/** `getent` gives no reason for a failure. If it took this long, a name server has not responded. */
const UNRESPONSIVE_MS_MIN = 1_000;

/** Returns the addresses of a host, and rejects as `dns.lookup` does. */
export async function lookUpHost(name: string): Promise<LookupAddress[]> {
  if (process.platform === "linux" && name !== "localhost") {
    const startedMs = performance.now();
    const addresses = await askGetent(name);
    if (addresses.length > 0) return addresses;
    if (performance.now() - startedMs >= UNRESPONSIVE_MS_MIN)
      throw Object.assign(new Error(`getaddrinfo EAI_AGAIN ${name}`), { code: "EAI_AGAIN" });
  }
  // After a quick failure of `getent`, or without that program, this gives the result or the exact error.
  return dns.lookup(name, { all: true });
}

async function askGetent(name: string): Promise<LookupAddress[]> {
  const { execFile } = await import("node:child_process");
  return new Promise((resolve) => {
    execFile("getent", ["ahosts", "--", name], (_error, stdout) => {
      // Each address starts one line for each type of socket.
      const words = new Set(stdout.match(/^\S+/gm));
      resolve(
        [...words]
          .map((address) => ({ address, family: isIP(address) }))
          .filter(({ family }) => family !== 0),
      );
    });
  });
}

/** {@link lookUpHost} as the option `lookup` of a socket. */
export const socketLookup: LookupFunction = (name, { all }, callback) => {
  lookUpHost(name).then(
    (addresses) =>
      all ? callback(null, addresses) : callback(null, addresses[0]!.address, addresses[0]!.family),
    (error) => callback(error, []),
  );
};
