import type { SecureVersion } from "node:tls";
import { UsageError } from "../../../lib/errors.ts";
import type { TlsRules } from "../../../tls/index.ts";
import type { Settings } from "../parse/settings.ts";
import { opensslCiphers } from "./cipher-suites.ts";

/** TLS towards clients, or between members, as the flags have it. */
export interface TlsConfig {
  readonly files: TlsFiles;
  readonly rules: TlsRules;
}

/** Paths of PEM files, each with the flag that has named it. */
export interface TlsFiles {
  /** Undefined: the member makes a self-signed certificate (--auto-tls, --peer-auto-tls). */
  readonly pair: PairFiles | undefined;
  /** Shown to those that are dialled, in place of `pair`. */
  readonly diallingPair: PairFiles | undefined;
  readonly ca: NamedFile | undefined;
  /** Revoked certificates: PEM or DER. */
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

/** The flags of each side; etcd's names follow no rule. */
const flagsOf = {
  client: {
    ...{ cert: "cert-file", key: "key-file", auto: "auto-tls" },
    ...{ ca: "trusted-ca-file", auth: "client-cert-auth", crl: "client-crl-file" },
    allowedHosts: "client-cert-allowed-hostname",
  },
  peer: {
    ...{ cert: "peer-cert-file", key: "peer-key-file", auto: "peer-auto-tls" },
    ...{ ca: "peer-trusted-ca-file", auth: "peer-client-cert-auth", crl: "peer-crl-file" },
    ...{ allowedHosts: "peer-cert-allowed-hostname", allowedNames: "peer-cert-allowed-cn" },
    ...{ diallingCert: "peer-client-cert-file", diallingKey: "peer-client-key-file" },
  },
} as const;

type Flags = (typeof flagsOf)["client" | "peer"] & Partial<(typeof flagsOf)["peer"]>;

/** Undefined: no certificate is given or to be made. Throws UsageError, naming the flags, for those that contradict each other. */
export function tlsConfigOf(
  settings: Settings,
  side: "client" | "peer",
  warnings: string[],
): TlsConfig | undefined {
  const flags: Flags = flagsOf[side];
  const pair = pairOf(settings, flags.cert, flags.key);
  const isAuto = settings.boolean(flags.auto);
  const rules = rulesOf(settings, flags);
  if (isAuto && pair === undefined) return selfSignedOf(settings, flags, rules);
  if (isAuto) warnings.push(`--${flags.auto} is ignored: --${flags.cert} is given`);
  if (pair === undefined) {
    if (rules.isClientCertRequired) {
      warnings.push(
        `nobody is asked for a certificate: there is no --${flags.cert}, and traffic is not encrypted`,
      );
    }
    return undefined;
  }
  const files = { pair, ...furtherFiles(settings, flags) };
  if (!rules.isClientCertRequired) refuseIdle(settings, flags);
  else if (files.ca === undefined) {
    warnings.push(
      `--${flags.auth} without --${flags.ca} lets in whoever has a certificate of any public authority`,
    );
  }
  return { files, rules };
}

function furtherFiles(settings: Settings, flags: Flags): Omit<TlsFiles, "pair"> {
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

function rulesOf(settings: Settings, flags: Flags): TlsRules {
  const allowedNames = flags.allowedNames === undefined ? [] : settings.list(flags.allowedNames);
  const allowedHosts = settings.list(flags.allowedHosts);
  if (allowedNames.length > 0 && allowedHosts.length > 0) {
    throw new UsageError(
      `--${flags.allowedNames} and --${flags.allowedHosts} exclude each other`,
      "certificates are known by their common name or by their hosts: use one of the flags",
    );
  }
  return {
    // As in etcd, an authority alone is enough: it is given to be used.
    isClientCertRequired: settings.boolean(flags.auth) || settings.text(flags.ca) !== "",
    ...{ allowedNames, allowedHosts },
    isAnyNameTaken: flags.allowedNames !== undefined && settings.boolean("peer-skip-client-san-verification"),
    ...protocolOf(settings),
  };
}

/**
 * A self-signed certificate proves nothing, and nobody could sign those of the others: etcd drops what would ask for them without a word,
 * and lets everybody in.
 */
function selfSignedOf(settings: Settings, flags: Flags, rules: TlsRules): TlsConfig {
  const { auth, ca, crl, allowedNames, allowedHosts, diallingCert, diallingKey } = flags;
  const others = [ca, crl, allowedNames, allowedHosts, diallingCert, diallingKey];
  const given = settings.boolean(auth) ? auth : givenOf(settings, others);
  if (given !== undefined) {
    throw new UsageError(
      `--${given} has no effect beside --${flags.auto}, which lets everybody in`,
      `leave one of them out, or give --${flags.cert} and --${flags.key}: metastore cert init makes them`,
    );
  }
  const files = { pair: undefined, diallingPair: undefined, ca: undefined, crl: undefined };
  return { files, rules: { ...rules, isSelfSigned: true } };
}

/** Rules for certificates that nobody is asked for. */
function refuseIdle(settings: Settings, { ca, crl, allowedNames, allowedHosts }: Flags): void {
  const idle = givenOf(settings, [crl, allowedNames, allowedHosts]);
  if (idle === undefined) return;
  throw new UsageError(`--${idle} has no effect: nobody is asked for a certificate`, `add --${ca}`);
}

function givenOf(settings: Settings, names: readonly (string | undefined)[]): string | undefined {
  return names.find((name) => name !== undefined && settings.text(name) !== "");
}

function protocolOf(settings: Settings): Pick<TlsRules, "versionMin" | "versionMax" | "ciphers"> {
  const versionMin = versionOf(settings, "tls-min-version") ?? "TLSv1.2";
  const versionMax = versionOf(settings, "tls-max-version") ?? "TLSv1.3";
  if (versionMin > versionMax) {
    throw new UsageError(
      "--tls-min-version is greater than --tls-max-version",
      "leave --tls-max-version out for the newest",
    );
  }
  const ciphers = opensslCiphers(settings.list("cipher-suites"));
  if (ciphers !== undefined && versionMin === "TLSv1.3") {
    throw new UsageError(
      "--cipher-suites cannot be configured when only TLS1.3 is enabled (--tls-min-version)",
      "leave --cipher-suites out: TLS 1.3 has none that is weak",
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
    `write --${flag}=TLS1.2`,
  );
}

function pairOf(settings: Settings, cert: string, key: string): PairFiles | undefined {
  const files = { cert: fileOf(settings, cert), key: fileOf(settings, key) };
  if (files.cert !== undefined && files.key !== undefined) return { cert: files.cert, key: files.key };
  if (files.cert === undefined && files.key === undefined) return undefined;
  throw new UsageError(
    `--${cert} and --${key} belong together`,
    `add --${files.cert === undefined ? cert : key}`,
  );
}

function fileOf(settings: Settings, name: string): NamedFile | undefined {
  const path = settings.text(name);
  return path === "" ? undefined : { flag: `--${name}`, path };
}
