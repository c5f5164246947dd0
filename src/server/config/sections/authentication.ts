import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";
import { parseDurationMs, type RawValue } from "../parse/values.ts";

/** How users show who they are. */
export interface AuthenticationConfig {
  /** JSON Web Tokens; undefined: this server's own. */
  readonly jwt: JwtConfig | undefined;
  /** Own tokens that are not used for so long are no good any more. */
  readonly tokenTtlMs: number;
  /** Of new password hashes: one more takes twice as long. */
  readonly bcryptCost: number;
  /** Characters of a new password. */
  readonly passwordLengthMin: number;
  /** The common name of a client's certificate is a user's. */
  readonly isCertificateUser: boolean;
}

export interface JwtConfig {
  readonly signMethod: string;
  /** Paths. */
  readonly publicKeyFile: string | undefined;
  readonly privateKeyFile: string | undefined;
  readonly ttlMs: number;
}

const TOKEN_TTL_SECONDS = 300;
/** A hash with it takes some five seconds. */
const BCRYPT_COST_MAX = 16;
/** bcrypt looks at no more bytes. */
const PASSWORD_LENGTH_MAX = 72;
const SIGN_METHOD = /^(?:(?:RS|PS|ES|HS)(?:256|384|512)|EdDSA)$/;
const JWT_OPTIONS = ["pub-key", "priv-key", "sign-method", "ttl"];
const jwtHint = "write --auth-token=jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m, or simple";

/** Flags --auth-token, --auth-token-ttl, --bcrypt-cost, --password-min-length and --client-cert-auth. Throws UsageError. */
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
  const refuse = (reason: string): never => {
    throw new UsageError(`${source}: ${reason}`, jwtHint);
  };
  if (kind !== "jwt") refuse(`there are no tokens of the kind ${JSON.stringify(kind)}`);
  const options = new Map<string, string>();
  for (const pair of pairs) {
    const [name = "", value, ...rest] = pair.split("=");
    if (value === undefined || rest.length > 0 || options.has(name) || !JWT_OPTIONS.includes(name))
      refuse(`${JSON.stringify(pair)} is no option of jwt, or is there twice`);
    options.set(name, value as string);
  }
  const signMethod = options.get("sign-method") ?? "";
  if (!SIGN_METHOD.test(signMethod)) refuse(`sign-method is ${JSON.stringify(signMethod)}`);
  return {
    signMethod,
    publicKeyFile: options.get("pub-key"),
    privateKeyFile: options.get("priv-key"),
    ttlMs: parseDurationMs({ text: options.get("ttl") ?? `${TOKEN_TTL_SECONDS}s`, source }),
  };
}
