/**
 * Reads and validates the TLS flags for client and peer connections. The files themselves are loaded by
 * `secrets/`.
 */

import type { SecureVersion } from "node:tls";
import { UsageError } from "../../../lib/errors.ts";
import type { TlsRules } from "../../../tls/index.ts";
import type { Settings } from "../parse/settings.ts";
import { opensslCiphers, opensslTls13Ciphers } from "./cipher-suites.ts";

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

export interface NamedFile {
  readonly flag: string;
  readonly path: string;
}

export interface PairFiles {
  readonly cert: NamedFile;
  readonly key: NamedFile;
}

/**
 * The names of the TLS flags for client and for peer connections, listed explicitly because etcd's names do
 * not follow one pattern.
 */
const flagsOf = {
  client: {
    cert: "cert-file",
    key: "key-file",
    auto: "auto-tls",
    ca: "trusted-ca-file",
    auth: "client-cert-auth",
    crl: "client-crl-file",
    allowedHosts: "client-cert-allowed-hostname",
  },
  peer: {
    cert: "peer-cert-file",
    key: "peer-key-file",
    auto: "peer-auto-tls",
    ca: "peer-trusted-ca-file",
    auth: "peer-client-cert-auth",
    crl: "peer-crl-file",
    allowedHosts: "peer-cert-allowed-hostname",
    allowedNames: "peer-cert-allowed-cn",
    diallingCert: "peer-client-cert-file",
    diallingKey: "peer-client-key-file",
  },
} as const;

type Flags = (typeof flagsOf)["client" | "peer"] &
  Partial<Record<PeerOnlyKey, (typeof flagsOf)["peer"][PeerOnlyKey]>>;
type PeerOnlyKey = Exclude<keyof (typeof flagsOf)["peer"], keyof (typeof flagsOf)["client"]>;

/**
 * Reads the TLS settings for client or for peer connections. Returns undefined if no certificate is
 * configured or generated. Throws UsageError for conflicting flags.
 *
 * @param isUsed - Whether any URL of this side uses TLS. If none does, conflicting certificate flags only cause
 *   a warning, as in etcd.
 */
export function tlsConfigOf(
  settings: Settings,
  side: "client" | "peer",
  warnings: string[],
  isUsed = true,
): TlsConfig | undefined {
  const protocol = protocolOf(settings, warnings);
  try {
    return certificatesOf(settings, flagsOf[side], protocol, warnings);
  } catch (error) {
    if (isUsed || !(error instanceof UsageError)) throw error;
    warnings.push(`ignoring the ${side} TLS flags, because no ${side} URL uses https: ${error.message}`);
    return undefined;
  }
}

type Protocol = Pick<TlsRules, "versionMin" | "versionMax" | "ciphers">;

function certificatesOf(
  settings: Settings,
  flags: Flags,
  protocol: Protocol,
  warnings: string[],
): TlsConfig | undefined {
  const pair = pairOf(settings, flags.cert, flags.key);
  const isAuto = settings.boolean(flags.auto);
  const rules = { ...rulesOf(settings, flags), ...protocol };
  if (isAuto && pair === undefined) return selfSignedOf(settings, flags, rules);
  if (isAuto) warnings.push(`--${flags.auto} is ignored because --${flags.cert} is set`);
  if (pair === undefined) {
    if (rules.isClientCertRequired) {
      warnings.push(
        `client certificates are not checked and traffic is not encrypted, because --${flags.cert} is not set`,
      );
    }
    return undefined;
  }
  const files = { pair, ...optionalFiles(settings, flags) };
  if (!rules.isClientCertRequired) assertNoCertificateRules(settings, flags);
  else if (files.ca === undefined) {
    warnings.push(`--${flags.auth} without --${flags.ca} accepts any certificate issued by a public CA`);
  }
  return { files, rules };
}

function optionalFiles(settings: Settings, flags: Flags): Omit<TlsFiles, "pair"> {
  const { diallingCert, diallingKey } = flags;
  return {
    diallingPair:
      diallingCert === undefined || diallingKey === undefined
        ? undefined
        : pairOf(settings, diallingCert, diallingKey),
    ca: fileOf(settings, flags.ca),
    crl: fileOf(settings, flags.crl),
  };
}

function rulesOf(settings: Settings, flags: Flags): Omit<TlsRules, keyof Protocol> {
  const allowedNames = flags.allowedNames === undefined ? [] : allowedNamesOf(settings, flags.allowedNames);
  const allowedHosts = allowedNamesOf(settings, flags.allowedHosts);
  if (allowedNames.length > 0 && allowedHosts.length > 0) {
    throw new UsageError(
      `--${flags.allowedNames} and --${flags.allowedHosts} cannot be used together`,
      "Restrict certificates either by common name or by host name, and remove the other flag.",
    );
  }
  return {
    // As in etcd, setting a trusted CA is enough to require client certificates.
    isClientCertRequired: settings.boolean(flags.auth) || settings.text(flags.ca) !== "",
    allowedNames,
    allowedHosts,
    isSanCheckSkipped:
      flags.allowedNames !== undefined && settings.boolean("peer-skip-client-san-verification"),
  };
}

/**
 * Returns the certificate names that a flag such as --peer-cert-allowed-cn allows. Throws UsageError if the flag is
 * set but lists no name, or has spaces around a name. Ignoring these mistakes would accept certificates that etcd
 * rejects.
 */
function allowedNamesOf(settings: Settings, flag: string): string[] {
  const { text, source } = settings.raw(flag);
  const names = settings.list(flag);
  const isLiteral = names.length > 0 && text.split(",").every((name) => name === name.trim());
  if (isLiteral || !settings.isSet(flag)) return names;
  throw new UsageError(
    `${source}: ${JSON.stringify(text)} contains no name, or has spaces around a name`,
    "List the allowed names, separated by commas only. To allow every name, remove the setting.",
  );
}

/**
 * Returns the settings for a self-signed certificate. No certificates can be verified in this mode, so flags
 * that ask for verification are rejected. etcd silently ignores them and accepts every connection.
 */
function selfSignedOf(settings: Settings, flags: Flags, rules: TlsRules): TlsConfig {
  const { auth, ca, crl, allowedNames, allowedHosts, diallingCert, diallingKey } = flags;
  const others = [ca, crl, allowedNames, allowedHosts, diallingCert, diallingKey];
  const given = settings.boolean(auth) ? auth : firstSetFlag(settings, others);
  if (given !== undefined) {
    throw new UsageError(
      `--${given} cannot be used with --${flags.auto}, which does not verify certificates`,
      `Remove one of the two conflicting flags, or provide a certificate with --${flags.cert} and --${flags.key}. "metastore cert init" can generate the files.`,
    );
  }
  const files = { pair: undefined, diallingPair: undefined, ca: undefined, crl: undefined };
  return { files, rules: { ...rules, isSelfSigned: true } };
}

/**
 * Throws UsageError if a flag such as --client-crl-file is set although client certificates are not required.
 * The flag would have no effect.
 */
function assertNoCertificateRules(settings: Settings, { ca, crl, allowedNames, allowedHosts }: Flags): void {
  const unusedFlag = firstSetFlag(settings, [crl, allowedNames, allowedHosts]);
  if (unusedFlag === undefined) return;
  throw new UsageError(
    `--${unusedFlag} has no effect because client certificates are not required`,
    `Add --${ca} to require and verify client certificates.`,
  );
}

function firstSetFlag(settings: Settings, names: readonly (string | undefined)[]): string | undefined {
  return names.find((name) => name !== undefined && settings.text(name) !== "");
}

function protocolOf(settings: Settings, warnings: string[]): Protocol {
  const versionMin = versionOf(settings, "tls-min-version") ?? "TLSv1.2";
  const versionMax = versionOf(settings, "tls-max-version") ?? "TLSv1.3";
  if (versionMin > versionMax) {
    throw new UsageError(
      "--tls-min-version is greater than --tls-max-version",
      "Lower --tls-min-version, or remove --tls-max-version to allow the newest version.",
    );
  }
  const ciphers = opensslCiphers(settings.list("cipher-suites"), warnings);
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

function versionOf(settings: Settings, flag: string): SecureVersion | undefined {
  const { text, source } = settings.raw(flag);
  if (text === "") return undefined;
  if (text === "TLS1.2") return "TLSv1.2";
  if (text === "TLS1.3") return "TLSv1.3";
  throw new UsageError(
    `${source}: unexpected TLS version ${JSON.stringify(text)} (must be one of: TLS1.2, TLS1.3)`,
    `For example, use --${flag}=TLS1.2.`,
  );
}

function pairOf(settings: Settings, cert: string, key: string): PairFiles | undefined {
  const files = { cert: fileOf(settings, cert), key: fileOf(settings, key) };
  if (files.cert !== undefined && files.key !== undefined) return { cert: files.cert, key: files.key };
  if (files.cert === undefined && files.key === undefined) return undefined;
  throw new UsageError(
    `--${cert} and --${key} must be set together`,
    `Add --${files.cert === undefined ? cert : key}.`,
  );
}

function fileOf(settings: Settings, name: string): NamedFile | undefined {
  const path = settings.text(name);
  return path === "" ? undefined : { flag: `--${name}`, path };
}
