/** Builds the configuration of a peer transport under test. */

import { type Config, defaultConfig, type ListenAddress } from "../../src/server/config/index.ts";

export interface PeerFlags {
  /** Defaults to a free loopback port. */
  readonly listen?: readonly Omit<ListenAddress, "url">[];
  /** The advertised peer URLs. Defaults to none. */
  readonly ownUrls?: readonly string[];
  readonly hostWhitelist?: readonly string[];
}

export function peerConfig({
  listen = [{ host: "127.0.0.1", port: 0, isTls: false }],
  ownUrls = [],
  hostWhitelist = ["*"],
}: PeerFlags = {}): Config {
  const { peers } = defaultConfig();
  const listeners = listen.map((at) => ({ ...at, url: "" }));
  return defaultConfig({
    peers: { ...peers, listeners, self: { ...peers.self, peerUrls: ownUrls } },
    originPolicy: {
      origins: [],
      hosts: hostWhitelist.filter((host) => host !== "*"),
      isHostAlwaysChecked: !hostWhitelist.includes("*"),
    },
  });
}
