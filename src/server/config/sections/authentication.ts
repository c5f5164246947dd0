/** Reads the flags for authentication tokens and passwords. */

import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";
import { parseDurationMs, type RawValue } from "../parse/values.ts";

/** Settings for authenticating users. */
export interface AuthenticationConfig {
  /** Settings for JSON Web Tokens. Undefined if simple tokens are used. */
  readonly jwt: JwtConfig | undefined;
  /** Time without use, in milliseconds, after which an auth token of type "simple" expires. */
  readonly tokenTtlMs: number;
  /** bcrypt cost of new password hashes. Each increment doubles the hashing time. */
  readonly bcryptCost: number;
  /**
   * Minimum length of a new password, in characters. A password that the client sends as a hash is not
   * checked.
   */
  readonly passwordLengthMin: number;
  /** Whether a gRPC client that sends no token is authenticated by the common name of its certificate. */
  readonly isCertificateUser: boolean;
}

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
const PASSWORD_LENGTH_MAX = 72;
const SIGN_METHOD = /^(?:(?:RS|PS|ES|HS)(?:256|384|512)|EdDSA)$/;
const JWT_OPTIONS = ["pub-key", "priv-key", "sign-method", "ttl"];
const jwtHint =
  "Use --auth-token=simple, or for example --auth-token=jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m.";

/**
 * Reads --auth-token, --auth-token-ttl, --bcrypt-cost, --password-min-length and --client-cert-auth. Throws
 * UsageError.
 */
export function authenticationOf(settings: Settings, warnings: string[] = []): AuthenticationConfig {
  const ttlSeconds = settings.clamped("auth-token-ttl", { max: 1_000_000_000, zero: TOKEN_TTL_SECONDS });
  if (settings.boolean("gateway-cert-auth") && !settings.boolean("client-cert-auth"))
    throw new UsageError(
      "--gateway-cert-auth needs --client-cert-auth",
      "Add --client-cert-auth, or remove --gateway-cert-auth.",
    );
  return {
    jwt: jwtOf(settings.raw("auth-token"), warnings),
    tokenTtlMs: ttlSeconds * 1_000,
    bcryptCost: bcryptCostOf(settings),
    passwordLengthMin: settings.integer("password-min-length", { min: 0, max: PASSWORD_LENGTH_MAX }),
    isCertificateUser: settings.boolean("client-cert-auth"),
  };
}

/** Returns the bcrypt cost. As in etcd, a cost that bcrypt does not define selects the default. */
function bcryptCostOf(settings: Settings): number {
  const cost = settings.clamped("bcrypt-cost");
  if (cost < 4 || cost > 31) {
    settings.warnReplaced("bcrypt-cost", "is not a bcrypt cost", BCRYPT_COST_DEFAULT);
    return BCRYPT_COST_DEFAULT;
  }
  if (cost <= BCRYPT_COST_MAX) return cost;
  throw new UsageError(
    `${settings.raw("bcrypt-cost").source}: a cost of ${cost} is not supported, because checking one password would take ten seconds or more`,
    `Use a cost from 4 to ${BCRYPT_COST_MAX}.`,
  );
}

function jwtOf({ text, source }: RawValue, warnings: string[]): JwtConfig | undefined {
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
