/** The flags for authentication and for access to the HTTP endpoints. The TLS flags are in tls.ts. */

import { UsageError } from "../../../lib/errors.ts";
import { parseDurationMs } from "../parse/values.ts";
import { type GivenValue, setting } from "./flag-spec.ts";
import {
  asBoolean,
  asClampedInteger,
  asInteger,
  asList,
  asOptionalText,
  converted,
  warnReplaced,
} from "./parsers.ts";

export interface JwtConfig {
  readonly signMethod: string;
  /** Path of the key that verifies tokens. */
  readonly publicKeyFile: string | undefined;
  readonly privateKeyFile: string | undefined;
  readonly ttlMs: number;
}

const TOKEN_TTL_SECONDS = 300;
const BCRYPT_COST_DEFAULT = 10;
/** Highest allowed bcrypt cost. Hashing one password takes about five seconds at this cost. */
const BCRYPT_COST_MAX = 16;
/** bcrypt ignores everything after the first 72 bytes of a password. */
export const PASSWORD_LENGTH_MAX = 72;
const SIGN_METHOD = /^(?:(?:RS|PS|ES|HS)(?:256|384|512)|EdDSA)$/;
const JWT_OPTIONS = ["pub-key", "priv-key", "sign-method", "ttl"];
const jwtHint =
  "Use --auth-token=simple, or for example --auth-token=jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m.";

export const securityFlags = {
  initialAdmin: setting("initial-admin", "metastore", "SECURITY", {
    parser: asOptionalText,
    help: "Create a new cluster with authentication enabled, and give the root role to the client certificate with this common name. While authentication is off, as in a restored cluster, the member serves only that certificate. Needs --client-cert-auth and an https client URL. Use the same value on all members.",
  }),
  jwt: setting("auth-token", "etcd", "SECURITY", {
    parser: { type: "string", parse: parseJwtOptions },
    default: "simple",
    help:
      "Type of authentication tokens: simple, or jwt with options, as in " +
      "jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m.",
  }),
  tokenTtlMs: setting("auth-token-ttl", "etcd", "SECURITY", {
    parser: converted(
      asClampedInteger({ max: 1_000_000_000, zero: TOKEN_TTL_SECONDS }),
      (seconds) => seconds * 1_000,
    ),
    default: String(TOKEN_TTL_SECONDS),
    help: "Time after which an unused simple token expires, in seconds.",
  }),
  bcryptCost: setting("bcrypt-cost", "etcd", "SECURITY", {
    parser: converted(asClampedInteger(), usableBcryptCost),
    default: String(BCRYPT_COST_DEFAULT),
    help: "bcrypt cost for hashing new passwords, from 4 to 16. Each increment doubles the hashing time.",
  }),
  passwordLengthMin: setting("password-min-length", "metastore", "SECURITY", {
    parser: asInteger({ min: 0, max: PASSWORD_LENGTH_MAX }),
    default: "0",
    help: "Minimum number of characters in a new password, up to 72. A password that the client sends as a hash is not checked. Use the same value on all members.",
  }),
  hasGateway: setting("enable-grpc-gateway", "etcd", "SECURITY", {
    parser: asBoolean,
    default: "true",
    help: "Also serve the etcd API as JSON over HTTP, under /v3/ on the client URLs.",
  }),
  hasConsole: setting("ui", "metastore", "SECURITY", {
    parser: asBoolean,
    default: "true",
    help: "Serve the web console at /ui on the client URLs and on --port. With --ui=false, the REST API that the console uses stays available.",
  }),
  isGatewayCertificateUser: setting("gateway-cert-auth", "metastore", "SECURITY", {
    parser: asBoolean,
    default: "false",
    help: "Use the client certificate's common name as the user name for JSON gateway requests that have no token. Does not apply to cross-origin requests from browsers. Needs --client-cert-auth. Do not set it if a proxy with its own certificate forwards requests.",
  }),
  corsOrigins: setting("cors", "etcd", "SECURITY", {
    parser: asList,
    default: "",
    help: "Comma-separated origins whose web pages may call the HTTP endpoints (CORS); * allows all. Unlike in etcd, the default allows no other origin.",
  }),
  hostWhitelist: setting("host-whitelist", "etcd", "SECURITY", {
    parser: asList,
    default: "*",
    help: "Host names to accept in HTTP requests without TLS, besides IP addresses and this member's own names; * accepts any. Unless this flag is set, other names are rejected for browsers, the REST API (/v1), the console and --port.",
  }),
};

/** Returns the bcrypt cost. As in etcd, a cost that bcrypt does not define selects the default. */
function usableBcryptCost(cost: number, value: GivenValue): number {
  if (cost < 4 || cost > 31) {
    warnReplaced(value, "is not a bcrypt cost", BCRYPT_COST_DEFAULT);
    return BCRYPT_COST_DEFAULT;
  }
  if (cost <= BCRYPT_COST_MAX) return cost;
  throw new UsageError(
    `${value.source}: a cost of ${cost} is not supported, because checking one password would take ten seconds or more`,
    `Use a cost from 4 to ${BCRYPT_COST_MAX}.`,
  );
}

/** Parses --auth-token. Returns undefined if simple tokens are used. */
function parseJwtOptions({ text, source, warnings }: GivenValue): JwtConfig | undefined {
  const [kind, ...pairs] = text.split(",");
  if (kind === "simple" || text === "") return undefined;
  const reject = (reason: string): never => {
    throw new UsageError(`${source}: ${reason}`, jwtHint);
  };
  if (kind !== "jwt") reject(`unknown token type ${JSON.stringify(kind)}`);
  const options = new Map<string, string>();
  for (const pair of pairs) {
    const [name = "", value, ...rest] = pair.split("=");
    if (value === undefined || rest.length > 0 || options.has(name))
      reject(`JWT option ${JSON.stringify(pair)} is malformed or repeated`);
    if (!JWT_OPTIONS.includes(name)) warnings.push(`${source}: ignoring the unknown JWT option ${name}`);
    options.set(name, value as string);
  }
  const signMethod = options.get("sign-method") ?? "";
  if (!SIGN_METHOD.test(signMethod))
    reject(`missing or unsupported sign-method ${JSON.stringify(signMethod)}`);
  return {
    signMethod,
    publicKeyFile: options.get("pub-key") || undefined,
    privateKeyFile: options.get("priv-key") || undefined,
    ttlMs: parseDurationMs({ text: options.get("ttl") || `${TOKEN_TTL_SECONDS}s`, source }),
  };
}
