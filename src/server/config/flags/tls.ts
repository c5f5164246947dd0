/** The flags for TLS on client and peer connections. */

import type { SecureVersion } from "node:tls";
import { UsageError } from "../../../lib/errors.ts";
import { opensslCiphers } from "./cipher-suites.ts";
import { ruleInput, setting } from "./flag-spec.ts";
import { asBoolean, asClampedInteger, asList, asText, converted } from "./parsers.ts";

/** The path of a TLS file with the name of its flag, for error messages. */
export interface NamedFile {
  readonly flag: string;
  readonly path: string;
}

const asFile = converted(asText, (path, { flag }): NamedFile | undefined =>
  path === "" ? undefined : { flag: `--${flag.name}`, path },
);

/**
 * Parses the certificate names that a flag such as --peer-cert-allowed-cn allows. Throws UsageError if the flag is
 * set but lists no name, or has spaces around a name. Ignoring these mistakes would accept certificates that etcd
 * rejects.
 */
const asAllowedNames = converted(asList, (names, { text, source, isSet }) => {
  const isLiteral = names.length > 0 && text.split(",").every((name) => name === name.trim());
  if (isLiteral || !isSet) return names;
  throw new UsageError(
    `${source}: ${JSON.stringify(text)} contains no name, or has spaces around a name`,
    "List the allowed names, separated by commas only. To allow every name, remove the setting.",
  );
});

const asTlsVersion = converted(asText, (text, { source, flag }): SecureVersion | undefined => {
  if (text === "") return undefined;
  if (text === "TLS1.2") return "TLSv1.2";
  if (text === "TLS1.3") return "TLSv1.3";
  throw new UsageError(
    `${source}: unexpected TLS version ${JSON.stringify(text)} (must be one of: TLS1.2, TLS1.3)`,
    `For example, use --${flag.name}=TLS1.2.`,
  );
});

export const tlsFlags = {
  certFile: ruleInput("cert-file", "etcd", "SECURITY", {
    parser: asFile,
    help: "Server certificate file (PEM) for https client URLs.",
  }),
  keyFile: ruleInput("key-file", "etcd", "SECURITY", {
    parser: asFile,
    help: "Private key file (PEM) for --cert-file.",
  }),
  trustedCaFile: ruleInput("trusted-ca-file", "etcd", "SECURITY", {
    parser: asFile,
    help: "CA file (PEM) for verifying client certificates. If set, clients must present a certificate.",
  }),
  isCertificateUser: setting("client-cert-auth", "etcd", "SECURITY", {
    parser: asBoolean,
    default: "false",
    help: "Require clients to present a certificate. With authentication enabled, its common name is the user name for gRPC requests that have no token.",
  }),
  clientCrlFile: ruleInput("client-crl-file", "etcd", "SECURITY", {
    parser: asFile,
    help: "Certificate revocation list (PEM or DER). Clients with a revoked certificate are rejected.",
  }),
  clientCertAllowedHostname: ruleInput("client-cert-allowed-hostname", "etcd", "SECURITY", {
    parser: asAllowedNames,
    help: "Accept only client certificates that are valid for one of these host names.",
  }),
  autoTls: ruleInput("auto-tls", "etcd", "SECURITY", {
    parser: asBoolean,
    default: "false",
    help:
      "Generate a self-signed server certificate in DATA-DIR/fixtures/client. Traffic is encrypted but not " +
      "authenticated.",
  }),
  peerCertFile: ruleInput("peer-cert-file", "etcd", "SECURITY", {
    parser: asFile,
    help: "Certificate file (PEM) for https peer URLs.",
  }),
  peerKeyFile: ruleInput("peer-key-file", "etcd", "SECURITY", {
    parser: asFile,
    help: "Private key file (PEM) for --peer-cert-file.",
  }),
  peerClientCertFile: ruleInput("peer-client-cert-file", "etcd", "SECURITY", {
    parser: asFile,
    help:
      "Certificate file (PEM) to present when connecting to peers. It must name this member or its host, " +
      "or be the same on all members. Defaults to --peer-cert-file.",
  }),
  peerClientKeyFile: ruleInput("peer-client-key-file", "etcd", "SECURITY", {
    parser: asFile,
    help: "Private key file (PEM) for --peer-client-cert-file.",
  }),
  peerTrustedCaFile: ruleInput("peer-trusted-ca-file", "etcd", "SECURITY", {
    parser: asFile,
    help: "CA file (PEM) for verifying peer certificates. If set, peers must present a certificate.",
  }),
  peerClientCertAuth: ruleInput("peer-client-cert-auth", "etcd", "SECURITY", {
    parser: asBoolean,
    default: "false",
    help: "Require peers to present a certificate when they connect.",
  }),
  peerCrlFile: ruleInput("peer-crl-file", "etcd", "SECURITY", {
    parser: asFile,
    help: "Certificate revocation list (PEM or DER). Peers with a revoked certificate are rejected.",
  }),
  peerCertAllowedCn: ruleInput("peer-cert-allowed-cn", "etcd", "SECURITY", {
    parser: asAllowedNames,
    help: "Accept only peer certificates that have one of these common names.",
  }),
  peerCertAllowedHostname: ruleInput("peer-cert-allowed-hostname", "etcd", "SECURITY", {
    parser: asAllowedNames,
    help: "Accept only peer certificates that are valid for one of these host names.",
  }),
  peerAutoTls: ruleInput("peer-auto-tls", "etcd", "SECURITY", {
    parser: asBoolean,
    default: "false",
    help:
      "Generate a self-signed peer certificate in DATA-DIR/fixtures/peer. Peer traffic is encrypted but not " +
      "authenticated.",
  }),
  peerSkipClientSanVerification: ruleInput("peer-skip-client-san-verification", "etcd", "SECURITY", {
    parser: asBoolean,
    default: "false",
    help:
      "Do not check that a connecting peer's certificate is valid for that peer's host. Any certificate " +
      "from the peer CA can then impersonate every member.",
  }),
  selfSignedYears: setting("self-signed-cert-validity", "etcd", "SECURITY", {
    parser: asClampedInteger({ min: 1, max: 100 }),
    default: "1",
    help: "Validity period of the certificates generated by --auto-tls and --peer-auto-tls, in years.",
  }),
  cipherSuites: ruleInput("cipher-suites", "etcd", "SECURITY", {
    parser: converted(asList, (names, { warnings }) => opensslCiphers(names, warnings)),
    help:
      "Comma-separated TLS 1.2 cipher suites, by their Go names, in order of preference. Defaults to the " +
      "suites that HTTP/2 allows. Weak suites, such as TLS_RSA_*, are left out with a warning.",
  }),
  tlsMinVersion: ruleInput("tls-min-version", "etcd", "SECURITY", {
    parser: asTlsVersion,
    default: "TLS1.2",
    help: "Minimum TLS version: TLS1.2 or TLS1.3.",
  }),
  tlsMaxVersion: ruleInput("tls-max-version", "etcd", "SECURITY", {
    parser: asTlsVersion,
    help: "Maximum TLS version: TLS1.2 or TLS1.3. Defaults to TLS1.3.",
  }),
};
