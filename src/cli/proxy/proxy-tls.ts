import { X509Certificate } from "node:crypto";
import type { SecureVersion } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { ConnectOptions, TlsOptions } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { type ConnectionFlagValues, toConnectOptions } from "../flags.ts";
import { readAuthorities, readPair } from "../input/pem-files.ts";
import type { GrpcProxy } from "./grpc-proxy.ts";
import type { ProxyTls } from "./proxy-listener.ts";
import type { ProxyMembers } from "./proxy-members.ts";
import type { ProxyUpstream } from "./proxy-upstream.ts";

export const tlsVersions: Readonly<Record<string, SecureVersion>> = {
  "TLS1.2": "TLSv1.2",
  "TLS1.3": "TLSv1.3",
};

const RENEWAL_MS = 5_000;
const noInput = (): Promise<Buffer> => Promise.resolve(Buffer.alloc(0));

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
    throw new UsageError("TLS takes both --cert-file and --key-file", "name both, or none of the files");
  }
  return {
    ...(await readPair(cert, key)),
    ca: ca === undefined ? undefined : await readAuthorities(ca),
    minVersion: tlsVersions[flags["tls-min-version"]]!,
    maxVersion: tlsVersions[flags["tls-max-version"]]!,
  };
}

/** What is shown to clients, and to members. */
type Certificates = readonly [ProxyTls | undefined, TlsOptions | undefined];

export interface CertificateUsers {
  readonly proxy: GrpcProxy;
  readonly upstream: ProxyUpstream;
  readonly members: ProxyMembers;
}

/** Files that have changed since `first` was read count for new connections, as soon as they belong together. */
export function renewCertificates(
  flags: ListenerFlags & ConnectionFlagValues,
  first: Certificates,
  { proxy, upstream, members }: CertificateUsers,
  tell: (text: string) => void,
): NodeJS.Timeout {
  let told = "";
  let last = first;
  const renew = async (): Promise<void> => {
    const listening = await tlsOf(flags);
    const { tls: dialling } = await toConnectOptions(flags, process.env, noInput);
    if (isDeepStrictEqual([listening, dialling], last)) return;
    if (dialling !== undefined) refuseNamed({ tls: dialling });
    last = [listening, dialling];
    members.setTls(dialling);
    told = "";
    await Promise.all([listening && proxy.setTls(listening), upstream.setTls(dialling)]);
  };
  return setInterval(() => {
    renew().catch(({ message }: Error) => {
      if (message !== told) tell(`going on with the certificates of before: ${message}`);
      told = message;
    });
  }, RENEWAL_MS);
}

/** Where members know users by their certificates, all callers would be the user that this one names. */
export function refuseNamed({ tls }: ConnectOptions): void {
  if (tls?.cert === undefined || !hasName(tls.cert)) return;
  throw new UsageError(
    "the certificate of --cert has a common name, and every caller would be that user",
    "give the proxy a certificate without one",
  );
}

/** A common name, wherever in the subject it stands. */
function hasName(cert: Buffer | string): boolean {
  return [new X509Certificate(cert).toLegacyObject().subject?.CN].flat().some(Boolean);
}
