/**
 * Reads the flags for discovery, which lets the members of a new cluster find each other without
 * --initial-cluster.
 */

import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";

/**
 * Settings for the discovery service: an existing etcd-compatible cluster through which the members of a new
 * cluster find each other.
 */
export interface Discovery {
  /** Identifies the new cluster in the discovery service. */
  readonly token: string;
  readonly endpoints: readonly string[];
  /** TLS settings for the discovery service. Undefined if the connection is plaintext. */
  readonly tls: DiscoveryTls | undefined;
  readonly user: { readonly name: string; readonly password: string } | undefined;
  readonly dialTimeoutMs: number;
  readonly requestTimeoutMs: number;
}

/** TLS settings for connecting to the discovery service. The files are in PEM format. */
export interface DiscoveryTls {
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  readonly insecureSkipVerify: boolean;
}

/** Settings for finding the members of a new cluster in DNS SRV records. */
export interface SrvDiscovery {
  readonly domain: string;
  /** Appended to the SRV service name to distinguish several clusters in one domain. Empty if unused. */
  readonly suffix: string;
}

/**
 * Returns the DNS discovery settings, or undefined without --discovery-srv. Throws UsageError if another flag
 * also defines the members.
 */
export function srvDiscoveryOf(settings: Settings): SrvDiscovery | undefined {
  const domain = settings.text("discovery-srv");
  if (domain === "") return undefined;
  assertExclusive(settings, "discovery-srv", ["initial-cluster", "cluster", "discovery-endpoints"]);
  return { domain, suffix: settings.text("discovery-srv-name") };
}

/**
 * Returns the discovery service settings, or undefined without --discovery-endpoints. Throws UsageError for
 * conflicting flags.
 */
export function discoveryOf(settings: Settings): Discovery | undefined {
  const endpoints = settings.list("discovery-endpoints");
  const token = settings.text("discovery-token");
  if (endpoints.length === 0 && token === "") return undefined;
  if (endpoints.length === 0 || token === "") {
    throw new UsageError(
      "--discovery-endpoints and --discovery-token must be set together",
      `Add ${token === "" ? "--discovery-token, with the same value on all members" : "--discovery-endpoints"}.`,
    );
  }
  assertExclusive(settings, "discovery-endpoints", ["initial-cluster", "cluster"]);
  const name = settings.text("discovery-user");
  return {
    token,
    endpoints,
    tls: tlsOf(settings, endpoints),
    user: name === "" ? undefined : userOf(name, settings.text("discovery-password")),
    dialTimeoutMs: settings.intervalMs("discovery-dial-timeout", 2_000),
    requestTimeoutMs: settings.intervalMs("discovery-request-timeout", 5_000),
  };
}

function tlsOf(settings: Settings, endpoints: readonly string[]): DiscoveryTls | undefined {
  const file = (name: string): string | undefined => settings.text(name) || undefined;
  const tls = {
    caFile: file("discovery-cacert"),
    certFile: file("discovery-cert"),
    keyFile: file("discovery-key"),
    insecureSkipVerify: settings.boolean("discovery-insecure-skip-tls-verify"),
  };
  const isSecure =
    !settings.boolean("discovery-insecure-transport") ||
    endpoints.some((endpoint) => endpoint.startsWith("https:"));
  return isSecure ? tls : undefined;
}

/**
 * Returns the user name and password for the discovery service. As in etcd, both can be given together as
 * NAME:PASSWORD.
 */
function userOf(name: string, password: string): { readonly name: string; readonly password: string } {
  const colon = password === "" ? name.indexOf(":") : -1;
  return colon === -1 ? { name, password } : { name: name.slice(0, colon), password: name.slice(colon + 1) };
}

function assertExclusive(settings: Settings, flag: string, others: readonly string[]): void {
  const other = others.find((name) => settings.isSet(name));
  if (other === undefined) return;
  throw new UsageError(
    `${settings.raw(flag).source} and ${settings.raw(other).source} cannot be used together: both define ` +
      "the initial members",
    "Remove one of the two conflicting settings.",
  );
}
