/** Records whether untrusted clients can use a member's ports, in the startup log and in a metric that `doctor` reads. */

import { BlockList, isIPv6 } from "node:net";
import { type Exposure, exposures } from "../../lib/api/member-sample.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics/metrics.ts";
import type { Config, ListenAddress, TlsConfig } from "../config/index.ts";

const warnings: Record<Exposure, string> = {
  "client-port-unencrypted":
    "other hosts can reach a client port without TLS, so keys and passwords are readable on the network; use https client URLs with --cert-file and --key-file",
  "client-port-unauthenticated":
    'other hosts can reach a client port without authentication, so they can read and change all keys; run "metastore auth enable", or require client certificates with --trusted-ca-file',
  "peer-port-unauthenticated":
    "the peer port is not authenticated, so any client that reaches it can act as a member, and with --rejoin can copy all data; use https peer URLs with --peer-cert-file, --peer-key-file and --peer-trusted-ca-file",
};

const initialAdminWarning =
  'authentication is off, so this member serves only the administrator of --initial-admin; as that administrator, add the user root with the role root, run "metastore auth enable" and review "metastore user list", or remove --initial-admin';

const loopback = new BlockList();
loopback.addSubnet("127.0.0.0", 8);
loopback.addAddress("::1", "ipv6");

/** Returns the listeners that have each kind of exposure. */
export function exposedListeners(config: Config, isAuthEnabled: boolean): Record<Exposure, ListenAddress[]> {
  const { clientListeners, clientHttpListeners, keyApiListener, tls, peers } = config;
  const all = [...clientListeners, ...clientHttpListeners, ...(keyApiListener ? [keyApiListener] : [])];
  const clients = all.filter(isPublic);
  // With --rejoin, any user of this host could bypass authentication by joining with an empty directory.
  const includesLoopback = peers.isRejoining && isAuthEnabled;
  return {
    "client-port-unencrypted": clients.filter((at) => !isEncrypted(at)),
    "client-port-unauthenticated":
      isAuthEnabled || config.initialAdmin !== undefined
        ? []
        : clients.filter((at) => !requiresCertificate(at, tls)),
    "peer-port-unauthenticated": peers.listeners.filter(
      (at) =>
        (isPublic(at) || (includesLoopback && at.path === undefined)) && !requiresCertificate(at, peers.tls),
    ),
  };
}

/** Logs a warning for each current exposure, and declares the metric, which follows changes of authentication. */
export function reportExposure(
  config: Config,
  isAuthEnabled: () => boolean,
  metrics: Metrics,
  log: Logger,
): void {
  const current = () => exposedListeners(config, isAuthEnabled());
  for (const risk of exposures) {
    const listen = current()[risk].map(({ url }) => url);
    if (listen.length > 0) log.warn(warnings[risk], { listen });
  }
  if (config.initialAdmin !== undefined && !isAuthEnabled())
    log.warn(initialAdminWarning, { admin: config.initialAdmin });
  metrics.gaugeFrom(
    "metastore_exposed",
    "1 if this member has the risk in the label, which is the id of a finding of doctor, otherwise 0.",
    () => exposures.map((risk) => ({ labels: { risk }, value: Number(current()[risk].length > 0) })),
    ["risk"],
  );
}

function isPublic({ host, path }: ListenAddress): boolean {
  return path === undefined && host !== "localhost" && !loopback.check(host, isIPv6(host) ? "ipv6" : "ipv4");
}

function isEncrypted({ isTls, acceptsPlaintext }: ListenAddress): boolean {
  return isTls && acceptsPlaintext !== true;
}

function requiresCertificate(at: ListenAddress, tls: TlsConfig | undefined): boolean {
  return isEncrypted(at) && tls?.rules.isClientCertRequired === true;
}
