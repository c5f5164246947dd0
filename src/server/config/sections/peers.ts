/** Reads the flags for peer listeners and peer TLS. */

import { UsageError } from "../../../lib/errors.ts";
import { flags } from "../flags/flags.ts";
import type { FlagValues } from "../parse/flag-values.ts";
import { comparableUrl, type ListenAddress, parseAdvertisedListeners } from "../parse/urls.ts";
import { type InitialMembers, initialMembersOf } from "./members.ts";
import { type TlsConfig, tlsConfigOf } from "./tls.ts";

/** The initial membership, and the settings for communicating with peers. */
export interface PeerConfig extends InitialMembers {
  /**
   * Peer listen addresses. Never empty: even a single member listens, because a second member may be added.
   */
  readonly listeners: readonly ListenAddress[];
  /**
   * TLS settings for accepting and dialling peer connections. Undefined if this member has no peer
   * certificate.
   */
  readonly tls: TlsConfig | undefined;
  /** Whether a member without data joins its cluster by itself, and whether a leader lets it (--rejoin). */
  readonly isRejoining: boolean;
  /** Identifies this deployment of the member (--rejoin-instance). */
  readonly instance: string | undefined;
  /** The name of the member whose data is to replace that of a lost majority (--recover-from). */
  readonly recoverFrom: string | undefined;
}

/** Reads the peer settings. Throws UsageError for conflicting flags. */
export function peerConfigOf(values: FlagValues): PeerConfig {
  const initial = initialMembersOf(values);
  const listeners = listenersOf(values, initial);
  return { ...initial, listeners, tls: tlsOf(values, initial, listeners), ...rejoinOf(values) };
}

function rejoinOf(values: FlagValues): Pick<PeerConfig, "isRejoining" | "instance" | "recoverFrom"> {
  const isRejoining = values.get(flags.rejoin);
  const recoverFrom = values.get(flags.recoverFrom);
  if (recoverFrom !== undefined && !isRejoining) {
    throw new UsageError(
      `${values.raw(flags.recoverFrom).source} needs --rejoin`,
      "Start all members with --rejoin, or recover with --force-new-cluster instead.",
    );
  }
  const instance = values.get(flags.rejoinInstance);
  if (instance !== undefined && (!isRejoining || values.get(flags.walDir) !== undefined)) {
    throw new UsageError(
      `${values.raw(flags.rejoinInstance).source} needs --rejoin, and cannot be used with --wal-dir`,
      "Remove --rejoin-instance, and empty a removed member's directories yourself to let it join again.",
    );
  }
  if (isRejoining && !values.isSet(flags.initialCluster) && !values.isSet(flags.cluster)) {
    throw new UsageError(
      `${values.raw(flags.rejoin).source} requires a list of the cluster's members`,
      "List all members, including this one, in --initial-cluster or --cluster.",
    );
  }
  return { isRejoining, instance, recoverFrom };
}

/**
 * Returns the peer listen addresses. Without --listen-peer-urls, they are derived from the advertised peer
 * URLs.
 */
function listenersOf(values: FlagValues, { self }: InitialMembers): ListenAddress[] {
  if (!values.isSet(flags.listenPeerUrls)) return parseAdvertisedListeners(self.peerUrls);
  const listeners = values.get(flags.listenPeerUrls);
  if (listeners.length === 0) {
    throw new UsageError(
      "--listen-peer-urls is empty",
      "Set a URL such as --listen-peer-urls=http://localhost:2380. Even a single member needs one, so that " +
        "members can be added later.",
    );
  }
  const isAdvertiseGiven = [flags.initialAdvertisePeerUrls, flags.cluster, flags.initialCluster].some(
    (flag) => values.isSet(flag),
  );
  const listened = new Set(listeners.map(({ url }) => comparableUrl(url)));
  if (!isAdvertiseGiven && !self.peerUrls.some((url) => listened.has(comparableUrl(url)))) {
    values.warnings.push(
      `this member advertises the peer URL ${self.peerUrls.join(",")}, which is not in --listen-peer-urls; set --initial-advertise-peer-urls before adding members`,
    );
  }
  return listeners;
}

function tlsOf(
  values: FlagValues,
  { members, mismatch }: InitialMembers,
  listeners: readonly ListenAddress[],
): TlsConfig | undefined {
  const secureListener = listeners.find((at) => at.isTls);
  const isSecure =
    secureListener !== undefined ||
    [...members, ...(mismatch?.listed?.members ?? [])].some(({ peerUrls }) =>
      peerUrls.some((url) => url.startsWith("https:")),
    );
  const tls = tlsConfigOf(values, "peer", isSecure);
  if (tls === undefined) {
    if (secureListener !== undefined) {
      throw new UsageError(
        "TLS key/cert (--peer-cert-file, --peer-key-file) must be provided for peer url " +
          `${secureListener.url} with HTTPS scheme`,
        "Set --peer-cert-file and --peer-key-file, or use --peer-auto-tls, or listen on an http:// URL.",
      );
    }
    if (isSecure && values.get(flags.peerTrustedCaFile) !== undefined) {
      throw new UsageError(
        "--peer-trusted-ca-file is set, but this member has no peer certificate",
        "Add --peer-cert-file and --peer-key-file.",
      );
    }
    return undefined;
  }
  if (!isSecure) {
    values.warnings.push(
      "a peer certificate is configured, but no peer URL uses https; peer traffic is not encrypted",
    );
  }
  // Keep the certificate even if no URL uses https yet. Peers may switch to https, and this member must then
  // dial them.
  return tls;
}
