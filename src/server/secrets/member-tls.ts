import { join } from "node:path";
import type { Clock } from "../../lib/clock.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import type { TlsSource } from "../../tls/index.ts";
import type { Config, ListenAddress, TlsConfig } from "../config/index.ts";
import { selfSignedPair } from "./self-signed.ts";
import { WatchedTls } from "./tls-reloader.ts";

/** Where all listeners and dialers of a member get their certificates. Undefined: there are none. */
export interface MemberTls {
  readonly client: TlsSource | undefined;
  readonly peer: TlsSource | undefined;
  /** Takes new ones from now on, when the files change. */
  watch(): void;
  close(): void;
}

/** Throws UsageError, naming the flag, for files that cannot be used. */
export async function openMemberTls(config: Config, fs: Fs, clock: Clock, log: Logger): Promise<MemberTls> {
  const open = async (
    side: "client" | "peer",
    tls: TlsConfig | undefined,
    listeners: readonly ListenAddress[],
    advertised: readonly string[],
  ): Promise<WatchedTls | undefined> => {
    if (tls === undefined) return undefined;
    const selfSigned = {
      flag: side === "client" ? "--auto-tls" : "--peer-auto-tls",
      folder: join(config.dataDir, "fixtures", side),
      hosts: [...new Set([...listeners.map(({ host }) => host), ...advertised.map(hostOf)])],
      years: config.selfSignedYears,
    };
    const pair = tls.files.pair ?? (await selfSignedPair({ ...selfSigned, fs, clock, log }));
    return await WatchedTls.open({ files: { ...tls.files, pair }, rules: tls.rules, fs, clock, log });
  };
  const { clientListeners, clientHttpListeners, keyApiListener, advertiseClientUrls, peers } = config;
  const clientSide = [
    ...clientListeners,
    ...clientHttpListeners,
    ...(keyApiListener ? [keyApiListener] : []),
  ];
  const client = await open("client", config.tls, clientSide, advertiseClientUrls);
  const peer = await open("peer", peers.tls, peers.listeners, peers.self.peerUrls);
  return {
    ...{ client, peer },
    watch() {
      client?.watch();
      peer?.watch();
    },
    close() {
      client?.close();
      peer?.close();
    },
  };
}

function hostOf(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, "");
}
