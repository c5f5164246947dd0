import { resolveSrv } from "node:dns/promises";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Log } from "../../lib/logger.ts";
import { type Config, type Discovery, parseInitialCluster } from "../config/index.ts";
import { DataDir } from "../storage/index.ts";
import { memberIdOf } from "./ids.ts";
import { membersInDns } from "./srv-discovery.ts";

/** A member that asks who the others are. */
export interface Seeker {
  /** Its name in the other cluster, the same after a restart. */
  readonly id: string;
  /** NAME=URL,..., for the others. */
  readonly entry: string;
}

/** Tells the other cluster of the member, and answers all members as --initial-cluster names them once they are there. */
export type FindMembers = (
  discovery: Discovery,
  seeker: Seeker,
  log: Log,
  signal: AbortSignal | undefined,
) => Promise<string>;

/** The configuration with all members, where a member that has no data yet is to find the others: in DNS, or by way of another cluster. */
export async function withFoundMembers(
  config: Config,
  fs: Fs,
  log: Log,
  findMembers: FindMembers | undefined,
  signal: AbortSignal | undefined,
): Promise<Config> {
  const { discovery, srvDiscovery, dataDir, peers } = config;
  if (srvDiscovery !== undefined) {
    if (await DataDir.holdsMember(fs, dataDir)) return config;
    const members = await membersInDns(srvDiscovery, peers.self, resolveSrv);
    log.info("found the members in DNS", { members: members.flatMap((member) => member.peerUrls) });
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
