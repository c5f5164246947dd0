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

/** Who this member is, who the others are, and where it listens. */
export interface Topology {
  readonly name: string;
  /** gRPC, with HTTP beside it unless `clientHttpListeners` has entries. */
  readonly clientListeners: readonly ListenAddress[];
  /** HTTP alone (--listen-client-http-urls). */
  readonly clientHttpListeners: readonly ListenAddress[];
  /** The plain key API (--port). */
  readonly keyApiListener: ListenAddress | undefined;
  readonly metricsListeners: readonly ListenAddress[];
  readonly advertiseClientUrls: readonly string[];
  /** False: advertiseClientUrls follow from the listeners, and a port 0 in them from what the system chooses. */
  readonly isAdvertiseGiven: boolean;
  /** The other members and the way to them. */
  readonly peers: PeerConfig;
}

const localhost = "127.0.0.1";

/** Throws UsageError for what contradicts itself. */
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

/** The hosts that this member's own flags name. */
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

function clientListenersOf(settings: Settings): ListenAddress[] {
  if (!settings.isSet("grpc-addr")) {
    const listeners = parseClientListenUrls(settings.raw("listen-client-urls"));
    if (listeners.length > 0) return listeners;
    throw new UsageError(
      "--listen-client-urls names no URL",
      "write --listen-client-urls=http://localhost:2379",
    );
  }
  if (settings.isSet("listen-client-urls")) {
    throw new UsageError(
      `--grpc-addr and ${settings.raw("listen-client-urls").source} say the same thing twice`,
      "use one of them",
    );
  }
  return [withClientTls(parseHostPort(settings.raw("grpc-addr"), undefined), settings)];
}

/** An address without a scheme (--grpc-addr, --port) uses TLS if the member has a certificate for clients. */
function withClientTls(address: ListenAddress, settings: Settings): ListenAddress {
  const secured = { ...address, isTls: settings.text("cert-file") !== "" || settings.boolean("auto-tls") };
  return { ...secured, url: urlOf(secured) };
}

/**
 * etcd refuses --listen-client-urls without --advertise-client-urls. Here the listening URLs are advertised, which is
 * what everybody writes; only a wildcard has to be spelled out, since no client could connect to it.
 */
function advertisedClientUrls(
  settings: Settings,
  listeners: readonly ListenAddress[],
  warnings: string[],
): string[] {
  if (settings.isSet("advertise-client-urls"))
    return parseAdvertiseUrls(settings.raw("advertise-client-urls"));
  if (listeners.some((address) => !isWildcard(address))) return clientUrlsOf(listeners);
  if (settings.isSet("grpc-addr")) {
    warnings.push(
      "clients are told that this member is on localhost; add --advertise-client-urls when some run on other computers",
    );
    return clientUrlsOf(listeners);
  }
  throw new UsageError(
    "--advertise-client-urls is required when --listen-client-urls listens on all interfaces only",
    "add --advertise-client-urls=http://THIS-HOST:2379",
  );
}

/** The URLs of those listeners that a client could be told; when all are wildcards, as if they were on localhost. */
export function clientUrlsOf(listeners: readonly ListenAddress[]): string[] {
  const concrete = listeners.filter((address) => !isWildcard(address));
  if (concrete.length > 0) return concrete.map(urlOf);
  return listeners.map(({ port, isTls }) => urlOf({ host: "localhost", port, isTls }));
}

function urlOf({ host, port, isTls, path }: Omit<ListenAddress, "url">): string {
  if (path !== undefined) return `${isTls ? "unixs" : "unix"}://${path}`;
  return `${isTls ? "https" : "http"}://${host.includes(":") ? `[${host}]` : host}:${port}`;
}
