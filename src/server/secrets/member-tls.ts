/** Loads a member's client and peer certificates, generating self-signed ones if the flags request it. */

import { join } from "node:path";
import type { Clock } from "../../lib/clock.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Config, ListenAddress, PairFiles, TlsConfig } from "../config/index.ts";
import { type SelfSignedPair, selfSignedPair } from "./self-signed.ts";
import { type ReloadedTlsSource, TlsReloader } from "./tls-reloader.ts";

/**
 * The sources of TLS certificates for a member's client and peer connections. A source is undefined if no
 * certificate is configured for it.
 */
export interface MemberTls {
  readonly client: ReloadedTlsSource | undefined;
  readonly peer: ReloadedTlsSource | undefined;
  /** Writes newly generated certificates to the data directory, which must be locked. Throws StorageFailure. */
  saveGenerated(): Promise<void>;
  /** Starts reloading the certificates when their files change. */
  watch(): void;
  close(): void;
}

/** Loads the client and peer certificates. Throws UsageError, naming the flag, if a file is unusable. */
export async function openMemberTls(config: Config, fs: Fs, clock: Clock, log: Logger): Promise<MemberTls> {
  const selfSignedPairs: SelfSignedPair[] = [];
  const open = async (
    side: "client" | "peer",
    tls: TlsConfig | undefined,
    listeners: readonly ListenAddress[],
    advertised: readonly string[],
  ): Promise<TlsReloader | undefined> => {
    if (tls === undefined) return undefined;
    const selfSigned = {
      flag: side === "client" ? "--auto-tls" : "--peer-auto-tls",
      folder: join(config.dataDir, "fixtures", side),
      hosts: [...new Set([...listeners.map(({ host }) => host), ...advertised.map(hostOf)])],
      years: config.selfSignedYears,
    };
    const load = (pair: PairFiles, contents?: SelfSignedPair["contents"]): Promise<TlsReloader> =>
      TlsReloader.open({ files: { ...tls.files, pair }, rules: tls.rules, fs, clock, log }, contents);
    if (tls.files.pair !== undefined) return await load(tls.files.pair);
    const own = await selfSignedPair({ ...selfSigned, fs, clock, log });
    selfSignedPairs.push(own);
    return await load(own.pair, own.contents);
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
    client,
    peer,
    async saveGenerated() {
      for (const each of selfSignedPairs) await each.save();
    },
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
