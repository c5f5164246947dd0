/**
 * Parses and validates the URLs and addresses in flags: listen URLs, advertised URLs and --initial-cluster.
 */

import { isIP } from "node:net";
import { hostAndPortOf } from "../../../lib/addresses.ts";
import { UsageError } from "../../../lib/errors.ts";
import { parseList, type RawValue } from "./values.ts";

/** An address to listen on. `host` is an IP address or "localhost"; "0.0.0.0" and "::" both mean all interfaces. */
export interface ListenAddress {
  readonly host: string;
  /** TCP port. 0 lets the operating system choose a free port. */
  readonly port: number;
  readonly isTls: boolean;
  /** Whether a TLS listener also accepts plaintext connections on the same port. */
  readonly acceptsPlaintext?: boolean;
  /** Path of a Unix socket. If set, `host` is "localhost" and `port` is 0. */
  readonly path?: string;
  /** The listen address as a URL, for use in messages. */
  readonly url: string;
}

interface UrlParts {
  readonly scheme: "http" | "https" | "unix" | "unixs";
  readonly host: string;
  readonly port: number;
  readonly path?: string;
  readonly url: string;
}

const urlPattern = /^([a-zA-Z]+):\/\/(\[[0-9a-fA-F:.%\w]+\]|[^:/?#@[\]]*)(?::(\d{1,5}))?\/?$/;

/**
 * Parses a list of listen URLs. As in etcd, each must be a Unix socket, or an IP address or localhost with a
 * port. Throws UsageError otherwise.
 */
export function parseListenUrls(value: RawValue): ListenAddress[] {
  const addresses = distinctUrls(value).map((url) => {
    const { scheme, host, port, path } = parseUrl(url, value.source);
    if (path !== undefined) return { host, port, isTls: scheme === "unixs", path, url };
    if (host !== "localhost" && isIP(host) === 0) {
      throw new UsageError(
        `${value.source}: a listen URL needs an IP address or localhost, not ${JSON.stringify(host)} (${url})`,
        `Use ${scheme}://0.0.0.0:${port} to listen on all interfaces, or the IP address of one interface.`,
      );
    }
    return { host, port, isTls: scheme === "https", url };
  });
  assertNoDuplicates(
    addresses.filter(isFixed).map((at) => at.path ?? `${at.host}:${at.port}`),
    value.source,
  );
  return addresses;
}

/**
 * Parses client listen URLs. An address that is listed with both http:// and https:// becomes one listener
 * that accepts both.
 */
export function parseClientListenUrls(value: RawValue): ListenAddress[] {
  const urls = parseList(value);
  const isBoth = (url: string): boolean => urls.includes(url.replace(/^http:/, "https:"));
  const plain = urls.filter((url) => url.startsWith("http:") && !/:0\/?$/.test(url) && isBoth(url));
  const others = { ...value, text: urls.filter((url) => !plain.includes(url)).join(",") };
  return parseListenUrls(others).map((at) =>
    plain.includes(at.url.replace(/^https:/, "http:")) ? { ...at, acceptsPlaintext: true } : at,
  );
}

/** Returns false if the address leaves the choice of port to the operating system. */
function isFixed({ port, path }: ListenAddress): boolean {
  return port !== 0 || path !== undefined;
}

/**
 * Parses and normalizes a list of advertised URLs. Unlike listen URLs, they may contain host names. Throws
 * UsageError.
 */
export function parseAdvertiseUrls(value: RawValue): string[] {
  const urls = distinctUrls(value).map((url) => {
    const { scheme, host, port, path } = parseUrl(url, value.source);
    if (path !== undefined) return url;
    return `${scheme}://${host.includes(":") ? `[${host}]` : host}:${port}`;
  });
  assertNoDuplicates(urls, value.source);
  return urls;
}

/**
 * Derives listen addresses from advertised URLs. For a host name other than localhost, the member listens on
 * all interfaces, because the name may resolve to a different address on other hosts.
 */
export function parseAdvertisedListeners(advertised: readonly string[]): ListenAddress[] {
  const addresses = advertised.map((url) => {
    const { scheme, host, port, path } = parseUrl(url, "peer URL");
    if (path !== undefined) return { host, port, isTls: scheme === "unixs", path, url };
    const isAddress = host === "localhost" || isIP(host) !== 0;
    return {
      host: isAddress ? host : "0.0.0.0",
      port,
      isTls: scheme === "https",
      url: isAddress ? url : `${scheme}://0.0.0.0:${port}`,
    };
  });
  // Several host names with the same port share one listener.
  return addresses.filter(({ url }, i) => addresses.findIndex((other) => other.url === url) === i);
}

/**
 * Normalizes a peer URL for comparison. The URL is lowercased unless it is a Unix socket, and localhost
 * becomes 127.0.0.1. Unlike etcd, MetaStore does not resolve other host names.
 */
export function comparableUrl(url: string): string {
  if (url.startsWith("unix")) return url;
  return url.toLowerCase().replace(/\/$/, "").replace("://localhost:", "://127.0.0.1:");
}

/**
 * Parses "PORT", "HOST:PORT" or ":PORT" (all interfaces). Throws UsageError.
 *
 * @param bareHost - The host to use if only a port is given. If undefined, a bare port is an error.
 */
export function parseHostPort({ text, source }: RawValue, bareHost: string | undefined): ListenAddress {
  const { host: given, port } = hostAndPortOf(text) ?? {};
  if (port === undefined || port > 65_535 || (given ?? bareHost) === undefined) {
    throw new UsageError(
      `${source}: ${JSON.stringify(text)} is not a valid ${bareHost === undefined ? "HOST:PORT" : "PORT or HOST:PORT"}`,
      `For example, use ${source}=127.0.0.1:2379, or ${source}=:2379 to listen on all interfaces.`,
    );
  }
  const host = given === undefined ? (bareHost ?? "") : given === "" ? "0.0.0.0" : given;
  if (host !== "localhost" && isIP(host) === 0) {
    throw new UsageError(
      `${source}: ${JSON.stringify(host)} is neither an IP address nor localhost`,
      `Use an IP address, or ${source}=:${port} to listen on all interfaces.`,
    );
  }
  return {
    host,
    port,
    isTls: false,
    url: `http://${host.includes(":") ? `[${host}]` : host}:${port}`,
  };
}

/** Returns whether the address means "all interfaces". Such an address cannot be advertised to clients. */
export function isWildcard({ host }: ListenAddress): boolean {
  return host === "0.0.0.0" || host === "::";
}

/**
 * Parses "NAME=URL,NAME=URL" into each member's peer URLs. A name is repeated to give it several URLs. Throws
 * UsageError.
 */
export function parseInitialCluster(value: RawValue): Map<string, string[]> {
  const members = new Map<string, string[]>();
  for (const item of parseList(value)) {
    const equals = item.indexOf("=");
    if (equals <= 0) {
      throw new UsageError(
        `${value.source}: ${JSON.stringify(item)} has no member name`,
        "Use comma-separated NAME=URL pairs, for example default=http://localhost:2380.",
      );
    }
    const name = item.slice(0, equals);
    const urls = parseAdvertiseUrls({ text: item.slice(equals + 1), source: value.source });
    members.set(name, [...(members.get(name) ?? []), ...urls]);
  }
  const urls = [...members.values()].flat().map(comparableUrl);
  const duplicate = urls.find((url, i) => urls.indexOf(url) !== i);
  if (duplicate !== undefined) {
    throw new UsageError(
      `${value.source}: initial cluster ${value.text} has duplicated url ${duplicate}`,
      "Give each member its own peer URLs.",
    );
  }
  return members;
}

function parseUrl(url: string, source: string): UrlParts {
  const [, socketScheme, path] = /^(unixs?):(?:\/\/|(?!\/\/))(.+)$/.exec(url) ?? [];
  if (socketScheme !== undefined && path !== undefined) {
    return { scheme: socketScheme as "unix" | "unixs", host: "localhost", port: 0, path, url };
  }
  const match = urlPattern.exec(url);
  const scheme = match?.[1]?.toLowerCase();
  if (match === null || (scheme !== "http" && scheme !== "https")) {
    throw new UsageError(
      `${source}: ${JSON.stringify(url)} is not a URL of the form http://HOST:PORT`,
      "Start the URL with http:// or https://, include a host and a port, and omit any path. Put an IPv6 address in brackets, as in http://[::1]:2379.",
    );
  }
  const host = (match[2] ?? "").replace(/^\[|\]$/g, "");
  if (match[3] === undefined || host === "") {
    throw new UsageError(
      `${source}: URL address does not have the form "host:port": ${url}`,
      `For example, use ${scheme}://${host === "" ? "127.0.0.1" : host}:2379.`,
    );
  }
  const port = Number(match[3]);
  if (port > 65_535) {
    throw new UsageError(`${source}: port ${port} is out of range (${url})`, "Use a port from 0 to 65535.");
  }
  return { scheme, host, port, url };
}

/** Splits a list of URLs. As in etcd, a repeated URL counts once, but each URL with port 0 gets its own port. */
function distinctUrls(value: RawValue): string[] {
  return parseList(value).filter((url, i, all) => url.endsWith(":0") || all.indexOf(url) === i);
}

function assertNoDuplicates(items: readonly string[], source: string): void {
  const duplicate = items.find((item, i) => items.indexOf(item) !== i);
  if (duplicate !== undefined)
    throw new UsageError(`${source}: ${duplicate} is listed more than once`, "Remove the duplicate address.");
}
