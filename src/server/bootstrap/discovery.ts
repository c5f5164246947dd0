/**
 * Finds the initial members of a new cluster through DNS SRV records or a discovery service, as an
 * alternative to --initial-cluster.
 */

import { resolveSrv } from "node:dns/promises";
import { UsageError } from "../../lib/errors.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import {
  type Config,
  comparableUrl,
  type Discovery,
  type InitialMember,
  parseInitialCluster,
  type SrvDiscovery,
  withResolvedHosts,
} from "../config/index.ts";
import { DataDir } from "../storage/index.ts";
import { memberIdOf } from "./ids.ts";

/** The id, name and peer URLs that a member registers with the discovery service. */
export interface DiscoveryRegistration {
  /**
   * The id under which this member registers with the discovery service. It stays the same across restarts.
   */
  readonly id: string;
  /** This member's name and peer URLs in the notation of --initial-cluster: NAME=URL,NAME=URL. */
  readonly entry: string;
}

/**
 * Registers a member with the discovery service, waits for all other members, and returns them in the
 * notation of --initial-cluster.
 */
export type FindMembers = (
  discovery: Discovery,
  registration: DiscoveryRegistration,
  log: Logger,
  signal: AbortSignal | undefined,
) => Promise<string>;

/**
 * Finds the initial members through DNS or the discovery service, and returns `config` with those members.
 * Discovery is skipped if it is not configured or the member already has data.
 *
 * @throws UsageError on a first start if --initial-cluster disagrees with this member's own name or peer
 *   URLs.
 */
export async function withDiscoveredMembers(
  config: Config,
  fs: Fs,
  log: Logger,
  findMembers: FindMembers | undefined,
  signal: AbortSignal | undefined,
): Promise<Config> {
  const { discovery, srvDiscovery, dataDir, peers } = config;
  if (peers.mismatch !== undefined) {
    const resolved = await withResolvedHosts(peers);
    if (resolved.mismatch === undefined) return { ...config, peers: resolved };
    if (!(await DataDir.holdsMember(fs, dataDir))) throw resolved.mismatch.error;
    log.warn(`ignoring --initial-cluster on this restart: ${resolved.mismatch.error.message}`);
    return config;
  }
  if (srvDiscovery !== undefined) {
    if (await DataDir.holdsMember(fs, dataDir)) return config;
    const members = await membersInDns(srvDiscovery, peers.self, resolveSrv);
    log.info("discovered the initial members in DNS", {
      members: members.flatMap((member) => member.peerUrls),
    });
    return { ...config, peers: { ...peers, self: members[0] ?? peers.self, members } };
  }
  if (discovery === undefined || findMembers === undefined) return config;
  if (await DataDir.holdsMember(fs, dataDir)) return config;
  const { name, peerUrls } = peers.self;
  const id = memberIdOf(peerUrls, peers.token).toString(16);
  const entry = peerUrls.map((url) => `${name}=${url}`).join(",");
  const text = await findMembers(discovery, { id, entry }, log, signal);
  const found = parseInitialCluster({ text, source: "discovery" });
  const members = [...found].map(([each, urls]) => ({ name: each, peerUrls: urls }));
  return { ...config, peers: { ...peers, members } };
}

/** Looks up SRV records. Like node:dns, rejects with the code ENOTFOUND or ENODATA if there are none. */
type ResolveSrv = (name: string) => Promise<readonly { readonly name: string; readonly port: number }[]>;

/** The SRV service name for each peer URL scheme. */
const services = { https: "etcd-server-ssl", http: "etcd-server" } as const;

/**
 * Returns the members that the domain's SRV records list, with `self` first. The other members get numbers as
 * placeholder names until they publish their own. Records without a valid host, such as "." (no service), are
 * skipped.
 *
 * @throws UsageError if no records are found or none matches this member.
 */
export async function membersInDns(
  { domain, suffix }: SrvDiscovery,
  self: InitialMember,
  resolveSrv: ResolveSrv,
): Promise<InitialMember[]> {
  const found: string[] = [];
  let failure: UsageError | undefined;
  for (const [scheme, service] of Object.entries(services)) {
    const name = `_${service}${suffix === "" ? "" : `-${suffix}`}._tcp.${domain}`;
    try {
      for (const record of await resolveSrv(name)) {
        const host = record.name.replace(/\.$/, "");
        if (/^[\w.-]+$/.test(host) && record.port > 0) found.push(`${scheme}://${host}:${record.port}`);
      }
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // Report this only if no records are found. A cluster normally uses one scheme, and some name servers
      // return an error for the other.
      if (code !== "ENOTFOUND" && code !== "ENODATA")
        failure = new UsageError(
          `--discovery-srv: DNS lookup of ${name} failed: ${message}`,
          "Check the domain and this host's DNS configuration.",
        );
    }
  }
  if (found.length === 0) {
    throw (
      failure ??
      new UsageError(
        `--discovery-srv: no member SRV records found for ${domain}`,
        `Create one SRV record per member: _${services.http}._tcp.${domain}, or ` +
          `_${services.https}._tcp.${domain} for https.`,
      )
    );
  }
  const own = new Set(self.peerUrls.map(comparableUrl));
  const isOwn = (url: string): boolean => own.has(comparableUrl(url));
  // Use the spelling from the record, because the peers derive this member's id from it.
  const ownUrls = found.filter(isOwn);
  if (ownUrls.length === 0) {
    throw new UsageError(
      `--discovery-srv: none of the SRV records of ${domain} matches this member: ${found.join(", ")}`,
      "Set --initial-advertise-peer-urls to the host name and port in this member's SRV record.",
    );
  }
  const others = found.filter((url) => !isOwn(url)).map((url, i) => ({ name: String(i), peerUrls: [url] }));
  return [{ name: self.name, peerUrls: ownUrls }, ...others];
}
