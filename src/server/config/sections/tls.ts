/**
 * Reads and validates the TLS flags for client and peer connections. The files themselves are loaded by
 * `secrets/`.
 */

import { UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import type { TlsRules } from "../../../tls/index.ts";
import { opensslTls13Ciphers } from "../flags/cipher-suites.ts";
import type { Flag } from "../flags/flag-spec.ts";
import { flags } from "../flags/flags.ts";
import type { NamedFile } from "../flags/tls.ts";
import type { FlagValues } from "../parse/flag-values.ts";

/** TLS settings for either client or peer connections. */
export interface TlsConfig {
  readonly files: TlsFiles;
  readonly rules: TlsRules;
}

/** Paths of the TLS files. Each carries the name of its flag, for error messages. */
export interface TlsFiles {
  /**
   * This member's certificate and key. Undefined if it generates a self-signed certificate (--auto-tls,
   * --peer-auto-tls).
   */
  readonly pair: PairFiles | undefined;
  /**
   * A separate certificate and key to present on outgoing connections. If undefined, the certificate for
   * incoming connections is used.
   */
  readonly diallingPair: PairFiles | undefined;
  readonly ca: NamedFile | undefined;
  /** Certificate revocation list, in PEM or DER format. */
  readonly crl: NamedFile | undefined;
}

export interface PairFiles {
  readonly cert: NamedFile;
  readonly key: NamedFile;
}

/** The TLS flags for client and for peer connections. */
const flagsOf = {
  client: {
    cert: flags.certFile,
    key: flags.keyFile,
    auto: flags.autoTls,
    ca: flags.trustedCaFile,
    auth: flags.isCertificateUser,
    crl: flags.clientCrlFile,
    allowedHosts: flags.clientCertAllowedHostname,
  },
  peer: {
    cert: flags.peerCertFile,
    key: flags.peerKeyFile,
    auto: flags.peerAutoTls,
    ca: flags.peerTrustedCaFile,
    auth: flags.peerClientCertAuth,
    crl: flags.peerCrlFile,
    allowedHosts: flags.peerCertAllowedHostname,
    allowedNames: flags.peerCertAllowedCn,
    diallingCert: flags.peerClientCertFile,
    diallingKey: flags.peerClientKeyFile,
  },
};

type SideFlags = (typeof flagsOf)["client" | "peer"] &
  Partial<Omit<typeof flagsOf.peer, keyof typeof flagsOf.client>>;

/**
 * Reads the TLS settings for client or for peer connections. Returns undefined if no certificate is
 * configured or generated. Throws UsageError for conflicting flags.
 *
 * @param isUsed - Whether any URL of this side uses TLS. If none does, conflicting certificate flags only cause
 *   a warning, as in etcd.
 */
export function tlsConfigOf(
  values: FlagValues,
  side: "client" | "peer",
  isUsed = true,
): TlsConfig | undefined {
  const protocol = protocolOf(values);
  try {
    return certificatesOf(values, flagsOf[side], protocol);
  } catch (error) {
    if (isUsed || !(error instanceof UsageError)) throw error;
    values.warnings.push(
      `ignoring the ${side} TLS flags, because no ${side} URL uses https: ${error.message}`,
    );
    return undefined;
  }
}

type Protocol = Pick<TlsRules, "versionMin" | "versionMax" | "ciphers">;

function certificatesOf(values: FlagValues, own: SideFlags, protocol: Protocol): TlsConfig | undefined {
  const pair = pairOf(values, own.cert, own.key);
  const isAuto = values.get(own.auto);
  const rules = { ...rulesOf(values, own), ...protocol };
  if (isAuto && pair === undefined) return selfSignedOf(values, own, rules);
  if (isAuto) values.warnings.push(`--${own.auto.name} is ignored because --${own.cert.name} is set`);
  if (pair === undefined) {
    if (rules.isClientCertRequired) {
      values.warnings.push(
        `client certificates are not checked and traffic is not encrypted, because --${own.cert.name} is not set`,
      );
    }
    return undefined;
  }
  const files = { pair, ...optionalFiles(values, own) };
  if (!rules.isClientCertRequired) assertNoCertificateRules(values, own);
  else if (files.ca === undefined) {
    values.warnings.push(
      `--${own.auth.name} without --${own.ca.name} accepts any certificate issued by a public CA`,
    );
  }
  return { files, rules };
}

function optionalFiles(values: FlagValues, own: SideFlags): Omit<TlsFiles, "pair"> {
  const { diallingCert, diallingKey } = own;
  return {
    diallingPair:
      diallingCert === undefined || diallingKey === undefined
        ? undefined
        : pairOf(values, diallingCert, diallingKey),
    ca: values.get(own.ca),
    crl: values.get(own.crl),
  };
}

function rulesOf(values: FlagValues, own: SideFlags): Omit<TlsRules, keyof Protocol> {
  const allowedNames = own.allowedNames === undefined ? [] : values.get(own.allowedNames);
  const allowedHosts = values.get(own.allowedHosts);
  if (allowedNames.length > 0 && allowedHosts.length > 0) {
    throw new UsageError(
      `--${own.allowedNames?.name} and --${own.allowedHosts.name} cannot be used together`,
      "Restrict certificates either by common name or by host name, and remove the other flag.",
    );
  }
  return {
    // As in etcd, setting a trusted CA is enough to require client certificates.
    isClientCertRequired: values.get(own.auth) || values.get(own.ca) !== undefined,
    allowedNames,
    allowedHosts,
    isSanCheckSkipped: own.allowedNames !== undefined && values.get(flags.peerSkipClientSanVerification),
  };
}

/**
 * Returns the settings for a self-signed certificate. No certificates can be verified in this mode, so flags
 * that ask for verification are rejected. etcd silently ignores them and accepts every connection.
 */
function selfSignedOf(values: FlagValues, own: SideFlags, rules: TlsRules): TlsConfig {
  const { auth, ca, crl, allowedNames, allowedHosts, diallingCert, diallingKey } = own;
  const others = [ca, crl, allowedNames, allowedHosts, diallingCert, diallingKey];
  const given = values.get(auth) ? auth : firstSetFlag(values, others);
  if (given !== undefined) {
    throw new UsageError(
      `--${given.name} cannot be used with --${own.auto.name}, which does not verify certificates`,
      `Remove one of the two conflicting flags, or provide a certificate with --${own.cert.name} and --${own.key.name}. "${commandText("cert init")}" can generate the files.`,
    );
  }
  const files = { pair: undefined, diallingPair: undefined, ca: undefined, crl: undefined };
  return { files, rules: { ...rules, isSelfSigned: true } };
}

/**
 * Throws UsageError if a flag such as --client-crl-file is set although client certificates are not required.
 * The flag would have no effect.
 */
function assertNoCertificateRules(
  values: FlagValues,
  { ca, crl, allowedNames, allowedHosts }: SideFlags,
): void {
  const unusedFlag = firstSetFlag(values, [crl, allowedNames, allowedHosts]);
  if (unusedFlag === undefined) return;
  throw new UsageError(
    `--${unusedFlag.name} has no effect because client certificates are not required`,
    `Add --${ca.name} to require and verify client certificates.`,
  );
}

function firstSetFlag(values: FlagValues, candidates: readonly (Flag | undefined)[]): Flag | undefined {
  return candidates.find((flag) => flag !== undefined && values.raw(flag).text !== "");
}

function protocolOf(values: FlagValues): Protocol {
  const versionMin = values.get(flags.tlsMinVersion) ?? "TLSv1.2";
  const versionMax = values.get(flags.tlsMaxVersion) ?? "TLSv1.3";
  if (versionMin > versionMax) {
    throw new UsageError(
      "--tls-min-version is greater than --tls-max-version",
      "Lower --tls-min-version, or remove --tls-max-version to allow the newest version.",
    );
  }
  const ciphers = values.get(flags.cipherSuites);
  if (ciphers !== undefined && versionMin === "TLSv1.3") {
    throw new UsageError(
      "--cipher-suites cannot be configured when only TLS1.3 is enabled (--tls-min-version)",
      "Remove --cipher-suites. It applies only to TLS 1.2.",
    );
  }
  if (ciphers === opensslTls13Ciphers && versionMax === "TLSv1.2") {
    throw new UsageError(
      "--cipher-suites lists no TLS 1.2 suite that MetaStore supports, and --tls-max-version disables TLS 1.3",
      "Add a suite such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256.",
    );
  }
  return { versionMin, versionMax, ciphers };
}

function pairOf(
  values: FlagValues,
  cert: Flag<NamedFile | undefined>,
  key: Flag<NamedFile | undefined>,
): PairFiles | undefined {
  const files = { cert: values.get(cert), key: values.get(key) };
  if (files.cert !== undefined && files.key !== undefined) return { cert: files.cert, key: files.key };
  if (files.cert === undefined && files.key === undefined) return undefined;
  throw new UsageError(
    `--${cert.name} and --${key.name} must be set together`,
    `Add --${files.cert === undefined ? cert.name : key.name}.`,
  );
}
