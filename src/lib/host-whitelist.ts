/** Protection against DNS rebinding attacks, shared by the HTTP servers for clients and for peers. */

import { isIP } from "node:net";

/**
 * Checks the Host header of a plain-text HTTP request, so that a web page cannot reach the server by DNS
 * rebinding.
 *
 * @param allowedHosts - Host names without ports. "*" allows every host.
 * @param isAddressAllowed - Whether to also allow a Host header that is missing or holds an IP address. A DNS
 *   rebinding attack always sends a host name.
 * @returns The message for a 421 response, or undefined if the host is allowed.
 */
export function validateHostHeader(
  header: string | undefined,
  allowedHosts: readonly string[],
  isAddressAllowed: boolean,
): string | undefined {
  const host = hostName(header ?? "");
  if (isAddressAllowed && (host === "" || isIP(host) !== 0)) return undefined;
  if (allowedHosts.some((allowed) => allowed === "*" || allowed.toLowerCase() === host)) return undefined;
  return `host ${JSON.stringify(host)} is not in --host-whitelist; requests for unlisted hosts are rejected to prevent DNS rebinding (CVE-2018-5702). If this member is known by that name, start it with --host-whitelist=${host || "NAME"}`;
}

/** Returns the host of a Host header in lower case, without the port, the brackets of IPv6 or a trailing dot. */
function hostName(header: string): string {
  const bracketed = /^\[([^\]]*)\]/.exec(header);
  return (bracketed?.[1] ?? header.replace(/:\d*$/, "").replace(/\.$/, "")).toLowerCase();
}
