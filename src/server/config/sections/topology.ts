/** Reads the flags that say where a member listens and which client URLs it advertises. */

import { isIP } from "node:net";
import { UsageError } from "../../../lib/errors.ts";
import { flags } from "../flags/flags.ts";
import type { FlagValues } from "../parse/flag-values.ts";
import { isWildcard, type ListenAddress, parseHostPort } from "../parse/urls.ts";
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

const CONTAINER_CLIENT_ADDRESS = parseHostPort({ text: ":2379", source: "" }, undefined);
/** The address at which the image's health check reads /readyz if the client port uses TLS. */
const CONTAINER_METRICS_ADDRESS = parseHostPort({ text: "127.0.0.1:2381", source: "" }, undefined);

/**
 * Reads the listen and advertise settings. Throws UsageError for conflicting flags.
 *
 * @param isInContainer - Selects the defaults of the image, in which no client could reach localhost.
 */
export function topologyOf(values: FlagValues, isInContainer: boolean): Topology {
  const peers = peerConfigOf(values);
  const clientListeners = clientListenersOf(values, isInContainer);
  const needsHealthCheckPort =
    isInContainer &&
    !values.isSet(flags.listenMetricsUrls) &&
    clientListeners.some((at) => at.isTls && isWildcard(at) && at.port === CONTAINER_CLIENT_ADDRESS.port);
  return {
    name: peers.self.name,
    clientListeners,
    clientHttpListeners: values.get(flags.listenClientHttpUrls),
    keyApiListener: values.isSet(flags.port) ? withClientTls(values.get(flags.port), values) : undefined,
    metricsListeners: needsHealthCheckPort
      ? [CONTAINER_METRICS_ADDRESS]
      : values.get(flags.listenMetricsUrls),
    advertiseClientUrls: advertisedClientUrls(values, clientListeners, isInContainer),
    isAdvertiseGiven: values.isSet(flags.advertiseClientUrls),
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

function clientListenersOf(values: FlagValues, isInContainer: boolean): ListenAddress[] {
  if (!values.isSet(flags.grpcAddr)) {
    if (isInContainer && !values.isSet(flags.listenClientUrls))
      return [withClientTls(CONTAINER_CLIENT_ADDRESS, values)];
    const listeners = values.get(flags.listenClientUrls);
    if (listeners.length > 0) return listeners;
    throw new UsageError(
      "--listen-client-urls is empty",
      "Set a URL such as --listen-client-urls=http://localhost:2379.",
    );
  }
  if (values.isSet(flags.listenClientUrls)) {
    throw new UsageError(
      `--grpc-addr and ${values.raw(flags.listenClientUrls).source} cannot be used together: both set the ` +
        "client listen address",
      "Remove one of the two conflicting settings.",
    );
  }
  return [withClientTls(values.get(flags.grpcAddr), values)];
}

/**
 * Enables TLS on a client listen address if --cert-file or --auto-tls is set. Used for --grpc-addr and
 * --port, whose values have no http:// or https:// scheme.
 */
function withClientTls(address: ListenAddress, values: FlagValues): ListenAddress {
  const secured = {
    ...address,
    isTls: values.get(flags.certFile) !== undefined || values.get(flags.autoTls),
  };
  return { ...secured, url: urlOf(secured) };
}

/**
 * Returns the client URLs that this member advertises. Without --advertise-client-urls, they are derived from
 * the listen addresses, whereas etcd would require the flag. Throws UsageError if the flag is missing and
 * --listen-client-urls has only wildcard addresses such as 0.0.0.0, unless a config file or the image is used.
 */
function advertisedClientUrls(
  values: FlagValues,
  listeners: readonly ListenAddress[],
  isInContainer: boolean,
): string[] {
  if (values.isSet(flags.advertiseClientUrls)) return values.get(flags.advertiseClientUrls);
  if (listeners.some((address) => !isWildcard(address))) return clientUrlsOf(listeners);
  // etcd requires the advertised URLs on the command line, but not in a config file.
  if (isInContainer || values.isSet(flags.grpcAddr) || values.isSet(flags.configFile)) {
    values.warnings.push(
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
