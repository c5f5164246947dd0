/** Parses server addresses. */

import { serverAddressOf, splitAddresses } from "../../lib/addresses.ts";
import { UsageError } from "../../lib/errors.ts";

/** A parsed server address. */
export interface Endpoint {
  /** The address as errors report it: `host:port` without a scheme, or the whole URL of a Unix socket. */
  readonly name: string;
  /** The gRPC target, such as `dns:host:2379` or `unix:/path`. */
  readonly target: string;
  /**
   * True for `https://` and `unixs://`, false for `http://` and `unix://`, and undefined if the address has
   * no scheme.
   */
  readonly secure: boolean | undefined;
}

const schemes = new Map([
  ["http", { secure: false, socket: false }],
  ["https", { secure: true, socket: false }],
  ["unix", { secure: false, socket: true }],
  ["unixs", { secure: true, socket: true }],
]);

/**
 * Parses `host`, `port`, `host:port`, `[v6]:port`, `http(s)://host:port` or `unix(s)://path`. The defaults are
 * 127.0.0.1 and 2379.
 *
 * @throws {@link UsageError} if the text has none of these forms.
 */
export function parseEndpoint(text: string): Endpoint {
  const trimmed = text.trim();
  const match = /^([a-z]+):\/\/(.*)$/i.exec(trimmed);
  const scheme = match ? schemes.get(match[1]!.toLowerCase()) : undefined;
  if (match && !scheme) throw invalidEndpoint(text, "the scheme must be http, https, unix or unixs");
  const rest = match ? match[2]! : trimmed;
  if (scheme?.socket) return { name: trimmed, target: `unix:${rest}`, secure: scheme.secure };
  const address = serverAddressOf(rest);
  if (!address) throw invalidEndpoint(text, "write it as host:port");
  const { name, port } = address;
  if (port > 65_535 || port === 0) throw invalidEndpoint(text, "the port must be from 1 to 65535");
  return { name, target: `dns:${name}`, secure: scheme?.secure };
}

/**
 * Parses and validates server addresses in the same way as {@link connect}, without connecting.
 *
 * @param endpoints - A comma-separated string or an array of addresses, in the forms of
 *   {@link ConnectOptions.endpoints}.
 * @returns The addresses in the given order. Blank entries are skipped.
 * @throws {@link UsageError} if an address is invalid or there is none.
 */
export function parseEndpoints(endpoints: string | readonly string[]): Endpoint[] {
  // An entry of an array can be the path of a socket with a comma.
  const texts =
    typeof endpoints === "string"
      ? splitAddresses(endpoints)
      : endpoints.flatMap((text) => (text.startsWith("[") ? splitAddresses(text) : text));
  // This check comes first and quotes nothing, because a comma may have split a password over several entries.
  if (texts.some((text) => text.includes("@") && !/^\s*unixs?:\/\//i.test(text))) {
    throw new UsageError(
      'invalid endpoint: an address must not contain credentials ("user:password@")',
      "write it as host:port, and specify the user and the password separately",
    );
  }
  const parsed = texts.filter((text) => text.trim() !== "").map(parseEndpoint);
  if (parsed.length === 0)
    throw new UsageError("no endpoint given", "specify at least one server, such as 127.0.0.1:2379");
  return parsed;
}

function invalidEndpoint(text: string, hint: string): UsageError {
  return new UsageError(`invalid endpoint ${JSON.stringify(text)}`, hint);
}
