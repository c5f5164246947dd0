/**
 * The JSON Web Token implementation of authentication tokens, which clients send in place of a password.
 * simple-tokens.ts is the default alternative.
 */

import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from "node:crypto";
import type { Clock } from "../../../lib/clock.ts";
import { grpcCode, StatusError, UsageError } from "../../../lib/errors.ts";
import type { Caller } from "../../auth/index.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import { TokenCache, type Tokens, type TokenTimeline } from "./tokens.ts";

/** The options of --auth-token=jwt,..., with the contents of the key files. */
export interface JwtSettings {
  /** Signing algorithm, such as "RS256", "ES384" or "EdDSA". A token with any other algorithm is rejected. */
  readonly signMethod: string;
  readonly publicKey: Buffer | undefined;
  readonly privateKey: Buffer | undefined;
  readonly ttlMs: number;
}

interface JwtKeys {
  readonly verifying: KeyObject;
  /** The key that signs JSON Web Tokens. Undefined if this member only verifies tokens that are issued elsewhere. */
  readonly signing: KeyObject | undefined;
}

/** The compact form of a signed token (RFC 7515, section 7.1). `jose` alone would also accept spaces in the signature. */
const compactForm = /^[\w-]+\.[\w-]+\.[\w-]+$/;

const keyHint =
  "Set pub-key= and priv-key= to PEM files. For HS256, HS384 and HS512, set priv-key= to a file that contains the secret.";

/**
 * Issues and verifies JSON Web Tokens (RFC 7519, --auth-token=jwt,...) with etcd's claims: `username`,
 * `revision` and `exp`. The further claim `timeline` binds a token to the timeline in which it was issued.
 */
export class JwtTokens implements Tokens {
  readonly #settings: JwtSettings;
  readonly #clock: Clock;
  readonly #keys: JwtKeys;
  readonly #timeline: TokenTimeline;
  readonly #cache: TokenCache;

  /**
   * Loads the JWT keys. Throws UsageError if a key is missing or cannot be parsed, or if the public and
   * private key do not match.
   */
  constructor(settings: JwtSettings, memory: ClientMemory, timeline: TokenTimeline) {
    this.#timeline = timeline;
    this.#settings = settings;
    this.#clock = memory.clock;
    this.#cache = new TokenCache(memory);
    this.#keys = keysOf(settings);
  }

  findCached(token: string): Caller | undefined {
    return this.#cache.get(token, this.#clock.nowMs())?.caller;
  }

  async verify(token: string): Promise<Caller | undefined> {
    if (!compactForm.test(token)) return undefined;
    const { jwtVerify } = await import("jose");
    const wallMs = this.#clock.wallMs();
    try {
      const { payload } = await jwtVerify(token, this.#keys.verifying, {
        algorithms: [this.#settings.signMethod],
        currentDate: new Date(wallMs),
      });
      // As in etcd, a token from another issuer may have no expiry time, no timeline, and any 64-bit revision.
      const { username, revision, timeline = this.#timeline.id, exp = Number.POSITIVE_INFINITY } = payload;
      if (timeline !== this.#timeline.id) return undefined;
      if (typeof username !== "string" || typeof revision !== "number" || revision < 0) return undefined;
      const caller = { user: username, checkedAt: Math.min(Math.floor(revision), Number.MAX_SAFE_INTEGER) };
      this.#cache.add(token, { caller, expiresAtMs: this.#clock.nowMs() + exp * 1_000 - wallMs });
      return caller;
    } catch {
      // Any failure means that the token is invalid.
      return undefined;
    }
  }

  async issue({ user, checkedAt }: Caller, nonce?: string): Promise<string> {
    const { signing } = this.#keys;
    if (signing === undefined)
      throw new StatusError(grpcCode.unknown, "auth: token signing attempted with verify-only key");
    const { SignJWT } = await import("jose");
    const expSeconds = Math.floor((this.#clock.wallMs() + this.#settings.ttlMs) / 1_000);
    return await new SignJWT({
      username: user,
      revision: checkedAt,
      timeline: this.#timeline.id,
      exp: expSeconds,
      ...(nonce && { jti: nonce }),
    })
      .setProtectedHeader({ alg: this.#settings.signMethod, typ: "JWT" })
      .sign(signing);
  }
}

function keysOf({ signMethod, publicKey, privateKey }: JwtSettings): JwtKeys {
  if (signMethod.startsWith("HS")) {
    if (privateKey === undefined || privateKey.length === 0) throw keyError("no key is configured");
    const secret = createSecretKey(privateKey);
    return { verifying: secret, signing: secret };
  }
  try {
    const signing = privateKey === undefined ? undefined : createPrivateKey(privateKey);
    const given = publicKey === undefined ? undefined : createPublicKey(publicKey);
    const verifying = signing === undefined ? given : createPublicKey(signing);
    if (verifying === undefined) throw keyError("no key is configured");
    if (given !== undefined && !given.equals(verifying))
      throw keyError("the public key does not match the private key");
    return { verifying, signing };
  } catch (error) {
    if (error instanceof UsageError) throw error;
    throw keyError((error as Error).message);
  }
}

/** Throws UsageError if a key is missing or cannot be parsed, or if the public and private key do not match. */
export function assertJwtKeys(settings: JwtSettings): void {
  keysOf(settings);
}

function keyError(reason: string): UsageError {
  return new UsageError(`--auth-token=jwt: ${reason}`, keyHint);
}
