/** Applies the security of a command's own connection to the further clients that it creates for single members. */

import type { ConnectOptions } from "../../client/index.ts";
import { type CliConnectOptions, withTlsRenewal } from "./flags.ts";

export type ClientLibrary = typeof import("./client-library.ts");

/** Returns the client library with a `connect` that renews certificates and does not fall back from TLS to plain text. */
export function securedLibrary(library: ClientLibrary, given: CliConnectOptions): ClientLibrary {
  const connect: ClientLibrary["connect"] = (target = {}) => {
    const options = typeof target === "string" || "length" in target ? { endpoints: target } : target;
    const endpoints = securedEndpoints(library, given, options);
    return library.connect(withTlsRenewal({ ...options, ...(endpoints && { endpoints }) }));
  };
  return { ...library, connect };
}

/**
 * Restores the scheme of an address that the user gave, which the client's results omit. If the user gave only TLS
 * addresses, a password goes to other addresses with TLS too, whatever scheme the members advertise.
 */
export function securedEndpoints(
  { parseEndpoints }: Pick<ClientLibrary, "parseEndpoints">,
  given: CliConnectOptions,
  { endpoints, user }: ConnectOptions,
): ConnectOptions["endpoints"] {
  if (endpoints === undefined || given.endpoints === undefined || endpoints === given.endpoints)
    return endpoints;
  const own = parseEndpoints(given.endpoints);
  const isAllSecure = own.every(({ secure }) => secure ?? given.tls !== undefined);
  return parseEndpoints(endpoints).map(({ name, target, secure }) => {
    if (target.startsWith("unix:")) return name;
    const isForced = isAllSecure && (user !== undefined || secure === undefined);
    const isSecure = isForced || (secure ?? own.find((each) => each.name === name)?.secure);
    return isSecure === undefined ? name : `${isSecure ? "https" : "http"}://${name}`;
  });
}
