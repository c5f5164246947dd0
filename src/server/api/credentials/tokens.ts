/** The interface and the cache that the two kinds of authentication token (simple and JWT) share. */

import { hash } from "node:crypto";
import type { Clock } from "../../../lib/clock.ts";
import type { Caller } from "../../auth/index.ts";
import type { BoundedCache } from "../../util/bounded-cache.ts";
import type { ClientMemory } from "../memory/client-memory.ts";

/**
 * The timeline that tokens are bound to. A recovery takes the auth revision back, so a password change after it might not revoke a
 * token from before it.
 */
export interface TokenTimeline {
  readonly id: string;
}

/**
 * Issues and verifies authentication tokens. A client presents a token instead of its password, and can also
 * use it on other members than the one that issued it.
 */
export interface Tokens {
  /**
   * Looks up an authentication token in the cache of verified tokens, and returns the user that it
   * identifies. Returns undefined if the token is not cached or has expired.
   */
  findCached(token: string): Caller | undefined;
  /**
   * Verifies an authentication token and returns the user that it identifies. Returns undefined if the token
   * is invalid or has expired.
   */
  verify(token: string): Promise<Caller | undefined>;
  /**
   * Issues a new authentication token for a user. Rejects if this member has no key to sign tokens.
   *
   * @param nonce - Base64url text that distinguishes the token from others that the user gets in the same second.
   */
  issue(caller: Caller, nonce?: string): Promise<string>;
}

/** Returns the id under which a token is revoked. It ignores the signature, because one JWT can have several valid ones. */
export function tokenIdOf(token: string): string {
  return hash("sha256", token.slice(0, token.lastIndexOf(".")), "base64url");
}

/** Shortest time between two searches for expired tokens. A search visits the whole cache. */
const SWEEP_INTERVAL_MS = 60_000;

interface CachedToken {
  readonly caller: Caller;
  expiresAtMs: number;
}

/**
 * Cache of verified tokens, so that most requests need only a lookup. When the cache is full, the oldest
 * entry is evicted.
 */
export class TokenCache {
  readonly #tokens: BoundedCache<CachedToken>;
  readonly #clock: Clock;
  #nextSweepAtMs = 0;

  constructor(memory: ClientMemory) {
    this.#tokens = memory.createCache();
    this.#clock = memory.clock;
  }

  /**
   * Returns the cache entry of an authentication token, or undefined if the token is not cached or has
   * expired.
   */
  get(token: string, nowMs: number): CachedToken | undefined {
    const known = this.#tokens.get(token);
    if (known === undefined || known.expiresAtMs > nowMs) return known;
    this.#tokens.delete(token);
    return undefined;
  }

  add(token: string, known: CachedToken): void {
    // Most tokens are never presented after they expire, so `get` alone would leave them until the cache is full.
    const nowMs = this.#clock.nowMs();
    if (nowMs >= this.#nextSweepAtMs) {
      this.#nextSweepAtMs = nowMs + SWEEP_INTERVAL_MS;
      this.#tokens.deleteIf(({ expiresAtMs }) => expiresAtMs <= nowMs);
    }
    this.#tokens.set(token, known);
  }

  clear(): void {
    this.#tokens.clear();
  }
}
