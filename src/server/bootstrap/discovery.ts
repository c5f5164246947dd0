/**
 * Finds the initial members of a new cluster through DNS SRV records or a discovery service, as an
 * alternative to --initial-cluster.
 */

import { resolveSrv } from "node:dns/promises";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import { type Config, type Discovery, parseInitialCluster, withResolvedHosts } from "../config/index.ts";
import { DataDir } from "../storage/index.ts";
import { memberIdOf } from "./ids.ts";
import { membersInDns } from "./srv-discovery.ts";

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
