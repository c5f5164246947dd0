/** Reads the flags that say where a member listens and which client URLs it advertises. */

import { isIP } from "node:net";
import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";
import {
  isWildcard,
  type ListenAddress,
  parseAdvertiseUrls,
  parseClientListenUrls,
  parseHostPort,
  parseListenUrls,
} from "../parse/urls.ts";
import { type PeerConfig, peerConfigOf } from "./peers.ts";

/** This member's name, listen addresses, advertised URLs and peers. */
export interface Topology {
  readonly name: string;
  /** Listeners for gRPC. They also serve HTTP unless `clientHttpListeners` is non-empty. */
  readonly clientListeners: readonly ListenAddress[];
  /** Listeners that serve only HTTP (--listen-client-http-urls). */
  readonly clientHttpListeners: readonly ListenAddress[];
  /** Listener for the REST API and its short paths (--port). */
  readonly keyApiListener: ListenAddress | undefined;
  readonly metricsListeners: readonly ListenAddress[];
  readonly advertiseClientUrls: readonly string[];
  /**
   * Whether --advertise-client-urls is set. If not, the URLs are derived from the listeners, with port 0
   * replaced by the actual port.
   */
  readonly isAdvertiseGiven: boolean;
  readonly peers: PeerConfig;
}

const localhost = "127.0.0.1";

/** Reads the listen and advertise settings. Throws UsageError for conflicting flags. */
export function topologyOf(settings: Settings, warnings: string[]): Topology {
  const peers = peerConfigOf(settings, warnings);
  const clientListeners = clientListenersOf(settings);
  return {
    name: peers.self.name,
    clientListeners,
    clientHttpListeners: parseListenUrls(settings.raw("listen-client-http-urls")),
    keyApiListener: settings.isSet("port")
      ? withClientTls(parseHostPort(settings.raw("port"), localhost), settings)
      : undefined,
    metricsListeners: parseListenUrls(settings.raw("listen-metrics-urls")),
    advertiseClientUrls: advertisedClientUrls(settings, clientListeners, warnings),
    isAdvertiseGiven: settings.isSet("advertise-client-urls"),
    peers,
  };
}

/**
 * Returns "localhost" and the host names in this member's listen and advertised URLs. IP addresses are
 * omitted.
 */
export function memberHostsOf(topology: Topology): string[] {
  const { clientListeners, clientHttpListeners, keyApiListener, advertiseClientUrls, peers } = topology;
  const listening = [...clientListeners, ...clientHttpListeners, ...peers.listeners].map(({ host }) => host);
  if (keyApiListener !== undefined) listening.push(keyApiListener.host);
  const advertised = [...advertiseClientUrls, ...peers.self.peerUrls].map((url) => new URL(url).hostname);
  const named = [...listening, ...advertised].filter(
    (host) => host !== "" && isIP(host.replace(/^\[|\]$/g, "")) === 0,
  );
  return [...new Set(["localhost", ...named])];
}

/**
 * Returns the member's name, URLs and initial cluster state as fields for the startup log message. Each field is
 * named after the corresponding etcd flag.
 */
export function topologyLogFields(topology: Topology): Record<string, unknown> {
  const { name, clientListeners, advertiseClientUrls, peers } = topology;
  const urlsOf = (listeners: readonly ListenAddress[]): string[] =>
    listeners.flatMap(({ url, acceptsPlaintext }) =>
      acceptsPlaintext ? [url.replace("https:", "http:"), url] : url,
    );
  return {
    name,
    "listen-client-urls": urlsOf(clientListeners),
    "advertise-client-urls": advertiseClientUrls,
    "listen-peer-urls": urlsOf(peers.listeners),
    "initial-advertise-peer-urls": peers.self.peerUrls,
    "initial-cluster-state": peers.state,
  };
}

function clientListenersOf(settings: Settings): ListenAddress[] {
  if (!settings.isSet("grpc-addr")) {
    const listeners = parseClientListenUrls(settings.raw("listen-client-urls"));
    if (listeners.length > 0) return listeners;
    throw new UsageError(
      "--listen-client-urls is empty",
      "Set a URL such as --listen-client-urls=http://localhost:2379.",
    );
  }
  if (settings.isSet("listen-client-urls")) {
    throw new UsageError(
      `--grpc-addr and ${settings.raw("listen-client-urls").source} cannot be used together: both set the ` +
        "client listen address",
      "Remove one of the two conflicting settings.",
    );
  }
  return [withClientTls(parseHostPort(settings.raw("grpc-addr"), undefined), settings)];
}

/**
 * Enables TLS on a client listen address if --cert-file or --auto-tls is set. Used for --grpc-addr and
 * --port, whose values have no http:// or https:// scheme.
 */
function withClientTls(address: ListenAddress, settings: Settings): ListenAddress {
  const secured = { ...address, isTls: settings.text("cert-file") !== "" || settings.boolean("auto-tls") };
  return { ...secured, url: urlOf(secured) };
}

/**
 * Returns the client URLs that this member advertises. Without --advertise-client-urls, they are derived from
 * the listen addresses, whereas etcd would require the flag. Throws UsageError if the flag is missing and
 * --listen-client-urls has only wildcard addresses such as 0.0.0.0, unless a config file is used.
 */
function advertisedClientUrls(
  settings: Settings,
  listeners: readonly ListenAddress[],
  warnings: string[],
): string[] {
  if (settings.isSet("advertise-client-urls"))
    return parseAdvertiseUrls(settings.raw("advertise-client-urls"));
  if (listeners.some((address) => !isWildcard(address))) return clientUrlsOf(listeners);
  // etcd requires the advertised URLs on the command line, but not in a config file.
  if (settings.isSet("grpc-addr") || settings.isSet("config-file")) {
    warnings.push(
      "this member advertises localhost as its client URL; set --advertise-client-urls if clients run on other hosts",
    );
    return clientUrlsOf(listeners);
  }
  throw new UsageError(
    "--advertise-client-urls is required when --listen-client-urls listens on all interfaces only",
    "Add --advertise-client-urls=http://THIS-HOST:2379.",
  );
}

/**
 * Returns the URLs of the listeners that are not wildcard addresses. If all are wildcards, returns localhost
 * URLs with their ports.
 */
export function clientUrlsOf(listeners: readonly ListenAddress[]): string[] {
  const concrete = listeners.filter((address) => !isWildcard(address));
  if (concrete.length > 0) return concrete.map(urlOf);
  return listeners.map(({ port, isTls }) => urlOf({ host: "localhost", port, isTls }));
}

function urlOf({ host, port, isTls, path }: Omit<ListenAddress, "url">): string {
  if (path !== undefined) return `${isTls ? "unixs" : "unix"}://${path}`;
  return `${isTls ? "https" : "http"}://${host.includes(":") ? `[${host}]` : host}:${port}`;
}
