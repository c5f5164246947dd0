/** Splits lists of addresses, and an address into its host and port, for the client, the CLI and the server. */

import { isIPv6 } from "node:net";

/** A list or one of its entries in brackets, in which an IPv6 address may have its own. */
const bracketed = /(?<=^|,) *\[((?:[^[\]]|\[[^[\]]*\])*)\] *(?=,|$)/g;

/** Splits a comma-separated list. It may be in brackets, as etcdctl's help prints it: `[127.0.0.1:2379]`. */
export function splitAddresses(list: string): string[] {
  return list
    .replace(bracketed, (whole, inner: string) => (isIPv6(inner) ? whole : inner))
    .split(",")
    .flatMap((each) => each.trim() || []);
}

export interface HostAndPort {
  /** The host without brackets. It is empty for ":2379", and undefined for "2379". */
  readonly host: string | undefined;
  readonly port: number | undefined;
}

/** Parses HOST, HOST:PORT, :PORT or PORT. Returns undefined for any other text. The range of the port is not checked. */
export function hostAndPortOf(text: string): HostAndPort | undefined {
  if (/^\d+$/.test(text)) return { host: undefined, port: Number(text) };
  const [, inner, plain, port] = /^(?:\[([^[\]]+)\]|([^:[\]]*))(?::(\d+))?$/.exec(text) ?? [];
  const host = inner ?? plain;
  if (text === "" || host === undefined || !(isIPv6(host) || /^[^:/\s]*$/.test(host))) return undefined;
  return { host, port: port === undefined ? undefined : Number(port) };
}

/** Returns HOST:PORT for a client's address without a scheme, or undefined if the text is none. */
export function serverAddressOf(text: string): { readonly name: string; readonly port: number } | undefined {
  const address = hostAndPortOf(text.replace(/\/$/, ""));
  if (address === undefined) return undefined;
  const host = address.host || "127.0.0.1";
  const { port = 2_379 } = address;
  return { name: `${host.includes(":") ? `[${host}]` : host}:${port}`, port };
}
