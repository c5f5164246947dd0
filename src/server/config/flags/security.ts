/** Declares the `metastore serve` flags for access control. The TLS flags are in tls.ts. */

import type { FlagSpec } from "./flag-spec.ts";

/** Flags for authentication and for access to the HTTP endpoints. */
export const securityFlags: readonly FlagSpec[] = [
  {
    name: "auth-token",
    family: "etcd",
    group: "SECURITY",
    type: "string",
    default: "simple",
    support: "supported",
    help:
      "Type of authentication tokens: simple, or jwt with options, as in " +
      "jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m.",
  },
  {
    name: "auth-token-ttl",
    family: "etcd",
    group: "SECURITY",
    type: "integer",
    default: "300",
    support: "supported",
    help: "Time after which an unused simple token expires, in seconds.",
  },
  {
    name: "bcrypt-cost",
    family: "etcd",
    group: "SECURITY",
    type: "integer",
    default: "10",
    support: "supported",
    help: "bcrypt cost for hashing new passwords, from 4 to 16. Each increment doubles the hashing time.",
  },
  {
    name: "password-min-length",
    family: "metastore",
    group: "SECURITY",
    type: "integer",
    default: "0",
    support: "supported",
    help: "Minimum number of characters in a new password, up to 72. A password that the client sends as a hash is not checked. Use the same value on all members.",
  },
  {
    name: "enable-grpc-gateway",
    family: "etcd",
    group: "SECURITY",
    type: "boolean",
    default: "true",
    support: "supported",
    help: "Also serve the etcd API as JSON over HTTP, under /v3/ on the client URLs.",
  },
  {
    name: "ui",
    family: "metastore",
    group: "SECURITY",
    type: "boolean",
    default: "true",
    support: "supported",
    help: "Serve the web console at /ui on the client URLs and on --port. With --ui=false, the REST API that the console uses stays available.",
  },
  {
    name: "gateway-cert-auth",
    family: "metastore",
    group: "SECURITY",
    type: "boolean",
    default: "false",
    support: "supported",
    help: "Use the client certificate's common name as the user name for JSON gateway requests that have no token. Does not apply to cross-origin requests from browsers. Needs --client-cert-auth. Do not set it if a proxy with its own certificate forwards requests.",
  },
  {
    name: "cors",
    family: "etcd",
    group: "SECURITY",
    type: "list",
    default: "*",
    support: "supported",
    help:
      "Comma-separated origins that may call the HTTP endpoints from a browser (CORS). The REST API " +
      "(/v1) and --port allow no other origin unless this flag is set.",
  },
  {
    name: "host-whitelist",
    family: "etcd",
    group: "SECURITY",
    type: "list",
    default: "*",
    support: "supported",
    help: "Host names to accept in the Host header of HTTP requests without TLS; * accepts any. The REST API (/v1), the console, --port and the peer URLs always accept IP addresses and this member's own host names. The first three accept other names only if this flag is set explicitly.",
  },
];
