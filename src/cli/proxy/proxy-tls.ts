/** Loads, validates and periodically reloads the certificates of the gRPC proxy. */

import { X509Certificate } from "node:crypto";
import type { SecureVersion } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { ConnectOptions, TlsOptions } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { type ConnectionFlagValues, toTlsOptions } from "../flags.ts";
import { readCaFile, readPair } from "../input/pem-files.ts";
import type { GrpcProxy } from "./grpc-proxy.ts";
import type { ProxyTls } from "./proxy-listener.ts";
import type { ProxyMembers } from "./proxy-members.ts";
import type { ProxyUpstream } from "./proxy-upstream.ts";

export const tlsVersions: Readonly<Record<string, SecureVersion>> = {
  "TLS1.2": "TLSv1.2",
  "TLS1.3": "TLSv1.3",
};

const RELOAD_INTERVAL_MS = 5_000;
const pemFlags = { ca: "--trusted-ca-file", cert: "--cert-file", key: "--key-file" };

export interface ListenerFlags {
  readonly "cert-file"?: string | undefined;
  readonly "key-file"?: string | undefined;
  readonly "trusted-ca-file"?: string | undefined;
  readonly "tls-min-version": string;
  readonly "tls-max-version": string;
}

export async function tlsOf(flags: ListenerFlags): Promise<ProxyTls | undefined> {
  const { "cert-file": cert, "key-file": key, "trusted-ca-file": ca } = flags;
  if (cert === undefined || key === undefined) {
    if (cert === key && ca === undefined) return undefined;
    throw new UsageError(
      "TLS requires both --cert-file and --key-file",
      "specify both --cert-file and --key-file, or omit all TLS files",
    );
  }
  return {
    ...(await readPair(cert, key, pemFlags)),
    ca: ca === undefined ? undefined : await readCaFile(ca, pemFlags),
    minVersion: tlsVersions[flags["tls-min-version"]]!,
    maxVersion: tlsVersions[flags["tls-max-version"]]!,
  };
}

/** The TLS settings for the client-facing listener and for the connections to members. */
type Certificates = readonly [ProxyTls | undefined, TlsOptions | undefined];

export interface CertificateUsers {
  readonly proxy: GrpcProxy;
  readonly upstream: ProxyUpstream;
  readonly members: ProxyMembers;
}

/**
 * Periodically rereads the certificate files and applies them if they have changed. Files that fail
 * validation, such as a key that does not match its certificate yet, are reported and the previous
 * certificates stay in use.
 */
export function startCertificateReload(
  flags: ListenerFlags & ConnectionFlagValues,
  first: Certificates,
  { proxy, upstream, members }: CertificateUsers,
  warn: (text: string) => void,
): NodeJS.Timeout {
  let lastWarning = "";
  let last = first;
  const reload = async (): Promise<void> => {
    const listening = await tlsOf(flags);
    const dialling = await toTlsOptions(flags, { environment: process.env, context: {} });
    if (isDeepStrictEqual([listening, dialling], last)) return;
    if (dialling !== undefined) assertNoCommonName({ tls: dialling });
    last = [listening, dialling];
    members.setTls(dialling);
    lastWarning = "";
    await Promise.all([listening && proxy.setTls(listening), upstream.setTls(dialling)]);
  };
  return setInterval(() => {
    reload().catch(({ message }: Error) => {
      if (message !== lastWarning)
        warn(`certificate reload failed; keeping the previous certificates: ${message}`);
      lastWarning = message;
    });
  }, RELOAD_INTERVAL_MS);
}

/**
 * Throws UsageError if the proxy's client certificate has a common name (CN). Members can treat the CN as a
 * user name, so every client of the proxy would be authenticated as that user.
 */
export function assertNoCommonName({ tls }: ConnectOptions): void {
  if (tls?.cert === undefined || !hasCommonName(tls.cert)) return;
  throw new UsageError(
    "the --cert certificate has a common name, so every client of the proxy would be authenticated as that user",
    "set --cert to a certificate whose subject has no common name (CN)",
  );
}

/** Returns whether the certificate's subject has a common name in any position. */
function hasCommonName(cert: Buffer | string): boolean {
  return [new X509Certificate(cert).toLegacyObject().subject?.CN].flat().some(Boolean);
}
