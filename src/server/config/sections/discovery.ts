/**
 * Reads the flags for discovery, which lets the members of a new cluster find each other without
 * --initial-cluster.
 */

import { UsageError } from "../../../lib/errors.ts";
import { parseUser } from "../../../lib/settings.ts";
import type { Flag } from "../flags/flag-spec.ts";
import { flags } from "../flags/flags.ts";
import type { FlagValues } from "../parse/flag-values.ts";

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
export function srvDiscoveryOf(values: FlagValues): SrvDiscovery | undefined {
  const domain = values.get(flags.discoverySrv);
  if (domain === "") return undefined;
  assertExclusive(values, flags.discoverySrv, [
    flags.initialCluster,
    flags.cluster,
    flags.discoveryEndpoints,
  ]);
  return { domain, suffix: values.get(flags.discoverySrvName) };
}

/**
 * Returns the discovery service settings, or undefined without --discovery-endpoints. Throws UsageError for
 * conflicting flags.
 */
export function discoveryOf(values: FlagValues): Discovery | undefined {
  const endpoints = values.get(flags.discoveryEndpoints);
  const token = values.get(flags.discoveryToken);
  if (endpoints.length === 0 && token === "") return undefined;
  if (endpoints.length === 0 || token === "") {
    throw new UsageError(
      "--discovery-endpoints and --discovery-token must be set together",
      `Add ${token === "" ? "--discovery-token, with the same value on all members" : "--discovery-endpoints"}.`,
    );
  }
  assertExclusive(values, flags.discoveryEndpoints, [flags.initialCluster, flags.cluster]);
  const name = values.get(flags.discoveryUser);
  return {
    token,
    endpoints,
    tls: tlsOf(values, endpoints),
    user: name === "" ? undefined : userOf(name, values.get(flags.discoveryPassword)),
    dialTimeoutMs: values.get(flags.discoveryDialTimeoutMs),
    requestTimeoutMs: values.get(flags.discoveryRequestTimeoutMs),
  };
}

function tlsOf(values: FlagValues, endpoints: readonly string[]): DiscoveryTls | undefined {
  const tls = {
    caFile: values.get(flags.discoveryCacert),
    certFile: values.get(flags.discoveryCert),
    keyFile: values.get(flags.discoveryKey),
    insecureSkipVerify: values.get(flags.discoveryInsecureSkipTlsVerify),
  };
  const isSecure =
    !values.get(flags.discoveryInsecureTransport) ||
    endpoints.some((endpoint) => endpoint.startsWith("https:"));
  return isSecure ? tls : undefined;
}

/**
 * Returns the user name and password for the discovery service. As in etcd, both can be given together as
 * NAME:PASSWORD.
 */
function userOf(name: string, password: string): { readonly name: string; readonly password: string } {
  return { password, ...parseUser(name, password !== "") };
}

function assertExclusive(values: FlagValues, flag: Flag, others: readonly Flag[]): void {
  const other = others.find((each) => values.isSet(each));
  if (other === undefined) return;
  throw new UsageError(
    `${values.raw(flag).source} and ${values.raw(other).source} cannot be used together: both define ` +
      "the initial members",
    "Remove one of the two conflicting settings.",
  );
}
