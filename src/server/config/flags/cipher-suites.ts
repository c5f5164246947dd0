/** Translates the Go cipher suite names that --cipher-suites takes into the OpenSSL names that Node needs. */

import { UsageError } from "../../../lib/errors.ts";

/** OpenSSL names of TLS 1.2 suites, by Go name. Only suites with forward secrecy are supported. */
const suites = new Map([
  ["TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"],
  ["TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"],
  ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"],
  ["TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"],
  ["TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"],
  ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305"],
  ["TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305", "ECDHE-ECDSA-CHACHA20-POLY1305"],
  ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "ECDHE-RSA-CHACHA20-POLY1305"],
  ["TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", "ECDHE-ECDSA-AES128-SHA"],
  ["TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", "ECDHE-ECDSA-AES256-SHA"],
  ["TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", "ECDHE-RSA-AES128-SHA"],
  ["TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", "ECDHE-RSA-AES256-SHA"],
]);

/**
 * The cipher suites that etcd accepts but MetaStore does not enable. They lack forward secrecy, or Go classifies them
 * as insecure.
 */
const weakSuites = new Set([
  "TLS_RSA_WITH_AES_128_GCM_SHA256",
  "TLS_RSA_WITH_AES_256_GCM_SHA384",
  "TLS_RSA_WITH_AES_128_CBC_SHA",
  "TLS_RSA_WITH_AES_256_CBC_SHA",
  "TLS_RSA_WITH_AES_128_CBC_SHA256",
  "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
  "TLS_RSA_WITH_RC4_128_SHA",
  "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
  "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
  "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
  "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
  "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
]);

/** The TLS 1.3 cipher suites. As in Go, a list of allowed suites (--cipher-suites) cannot disable them. */
const tls13Suites = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"];

/** A value for Node's `ciphers` TLS option that lists only the TLS 1.3 cipher suites. */
export const opensslTls13Ciphers = tls13Suites.join(":");

/**
 * Returns the value for Node's `ciphers` option, in the given order of preference, or undefined if `names` is
 * empty. Weak suites are left out with a warning. Throws UsageError for a suite that etcd does not know either.
 */
export function opensslCiphers(names: readonly string[], warnings: string[] = []): string | undefined {
  if (names.length === 0) return undefined;
  const weak = names.filter((name) => weakSuites.has(name));
  if (weak.length > 0)
    warnings.push(`--cipher-suites: not enabling ${weak.join(", ")}, which MetaStore considers too weak`);
  const chosen = names
    .filter((name) => !tls13Suites.includes(name) && !weakSuites.has(name))
    .map((name) => {
      const suite = suites.get(name);
      if (suite !== undefined) return suite;
      throw new UsageError(
        `--cipher-suites: unexpected TLS cipher suite ${JSON.stringify(name)}`,
        `Supported suites include ${[...suites.keys()].filter((each) => each.includes("GCM")).join(", ")}.`,
      );
    });
  return [...tls13Suites, ...chosen].join(":");
}
