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
export function authenticationOf(settings: Settings): AuthenticationConfig {
  const ttlSeconds = settings.integer("auth-token-ttl", { min: 0, max: 1_000_000_000 });
  return {
    jwt: jwtOf(settings.raw("auth-token")),
    tokenTtlMs: (ttlSeconds === 0 ? TOKEN_TTL_SECONDS : ttlSeconds) * 1_000,
    bcryptCost: settings.integer("bcrypt-cost", { min: 4, max: BCRYPT_COST_MAX }),
    passwordLengthMin: settings.integer("password-min-length", { min: 0, max: PASSWORD_LENGTH_MAX }),
    isCertificateUser: settings.boolean("client-cert-auth"),
  };
}

function jwtOf({ text, source }: RawValue): JwtConfig | undefined {
  const [kind, ...pairs] = text.split(",");
  if (kind === "simple" || text === "") return undefined;
  const reject = (reason: string): never => {
    throw new UsageError(`${source}: ${reason}`, jwtHint);
  };
  if (kind !== "jwt") reject(`unknown token type ${JSON.stringify(kind)}`);
  const options = new Map<string, string>();
  for (const pair of pairs) {
    const [name = "", value, ...rest] = pair.split("=");
    if (value === undefined || rest.length > 0 || options.has(name) || !JWT_OPTIONS.includes(name))
      reject(`JWT option ${JSON.stringify(pair)} is unknown, malformed or repeated`);
    options.set(name, value as string);
  }
  const signMethod = options.get("sign-method") ?? "";
  if (!SIGN_METHOD.test(signMethod))
    reject(`missing or unsupported sign-method ${JSON.stringify(signMethod)}`);
  return {
    signMethod,
    publicKeyFile: options.get("pub-key"),
    privateKeyFile: options.get("priv-key"),
    ttlMs: parseDurationMs({ text: options.get("ttl") ?? `${TOKEN_TTL_SECONDS}s`, source }),
  };
}
