/**
 * Builds the TLS options that say which CA certificates to trust. The client library, the CLI and the server
 * share it so that they accept the same certificate chains.
 */

import type { SecureContextOptions } from "node:tls";

/**
 * Returns the TLS options that make every certificate in `ca` a trust anchor, as in etcd. By default OpenSSL accepts only chains
 * that end in a self-signed root. If `ca` is undefined, Node's default roots are trusted.
 */
export function trustAnchorOptions(ca: string | Buffer | undefined): SecureContextOptions {
  return ca === undefined ? {} : { ca, allowPartialTrustChain: true };
}
