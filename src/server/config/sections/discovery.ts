import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";

/** Another cluster that serves etcd's API, where the members of a new one find each other. */
export interface Discovery {
  /** Names the new cluster there. */
  readonly token: string;
  readonly endpoints: readonly string[];
  /** Undefined: without TLS, but for endpoints that say https://. */
  readonly tls: DiscoveryTls | undefined;
  readonly user: { readonly name: string; readonly password: string } | undefined;
  readonly dialTimeoutMs: number;
  readonly requestTimeoutMs: number;
}

/** Paths of PEM files. */
export interface DiscoveryTls {
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  readonly isAnyCertificateTaken: boolean;
}

/** SRV records that name the members of a new cluster. */
export interface SrvDiscovery {
  readonly domain: string;
  /** Behind the name of the service, for several clusters in a domain; "": none. */
  readonly suffix: string;
}

/** Undefined without --discovery-srv. Throws UsageError where another flag names the members too. */
export function srvDiscoveryOf(settings: Settings): SrvDiscovery | undefined {
  const domain = settings.text("discovery-srv");
  if (domain === "") return undefined;
  refuseOther(settings, "discovery-srv", ["initial-cluster", "cluster", "discovery-endpoints"]);
  return { domain, suffix: settings.text("discovery-srv-name") };
}

/** What the flags say of it; undefined without --discovery-endpoints. Throws UsageError for flags that contradict each other. */
export function discoveryOf(settings: Settings): Discovery | undefined {
  const endpoints = settings.list("discovery-endpoints");
  const token = settings.text("discovery-token");
  if (endpoints.length === 0 && token === "") return undefined;
  if (endpoints.length === 0 || token === "") {
    throw new UsageError(
      "--discovery-endpoints and --discovery-token belong together",
      `add ${token === "" ? "--discovery-token, the same for all members" : "--discovery-endpoints"}`,
    );
  }
  refuseOther(settings, "discovery-endpoints", ["initial-cluster", "cluster"]);
  const name = settings.text("discovery-user");
  return {
    ...{ token, endpoints },
    tls: tlsOf(settings, endpoints),
    user: name === "" ? undefined : userOf(name, settings.text("discovery-password")),
    dialTimeoutMs: settings.durationMs("discovery-dial-timeout"),
    requestTimeoutMs: settings.durationMs("discovery-request-timeout"),
  };
}

function tlsOf(settings: Settings, endpoints: readonly string[]): DiscoveryTls | undefined {
  const file = (name: string): string | undefined => settings.text(name) || undefined;
  const tls = {
    caFile: file("discovery-cacert"),
    certFile: file("discovery-cert"),
    keyFile: file("discovery-key"),
    isAnyCertificateTaken: settings.boolean("discovery-insecure-skip-tls-verify"),
  };
  const isSecure =
    !settings.boolean("discovery-insecure-transport") ||
    endpoints.some((endpoint) => endpoint.startsWith("https:"));
  return isSecure ? tls : undefined;
}

/** As in etcd the password may stand behind the name: NAME:PASSWORD. */
function userOf(name: string, password: string): { readonly name: string; readonly password: string } {
  const colon = password === "" ? name.indexOf(":") : -1;
  return colon === -1 ? { name, password } : { name: name.slice(0, colon), password: name.slice(colon + 1) };
}

function refuseOther(settings: Settings, flag: string, others: readonly string[]): void {
  const other = others.find((name) => settings.isSet(name));
  if (other === undefined) return;
  throw new UsageError(
    `${settings.raw(flag).source} and ${settings.raw(other).source} both say who the members are`,
    "use one of them",
  );
}
