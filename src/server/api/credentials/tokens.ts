/** The interface and the cache that the two kinds of authentication token (simple and JWT) share. */

import { limits } from "../../../lib/limits.ts";
import type { Caller } from "../../auth/index.ts";

/**
 * Issues and verifies authentication tokens. A client presents a token instead of its password, and can also
 * use it on other members than the one that issued it.
 */
export interface Tokens {
  /**
   * Returns the caller of a token from the cache of verified tokens. Returns undefined if the token is not
   * cached or has expired.
   */
  findCached(token: string): Caller | undefined;
  /** Verifies a token and returns its caller, or undefined if the token is invalid or has expired. */
  verify(token: string): Promise<Caller | undefined>;
  /** Returns a new token for the caller. Rejects if this member has no key to sign tokens. */
  issue(caller: Caller): Promise<string>;
}

interface CachedToken {
  readonly caller: Caller;
  expiresAtMs: number;
}

/**
 * Cache of verified tokens, so that most requests need only a lookup. When the cache is full, the oldest
 * entry is evicted.
 */
export class TokenCache {
  readonly #tokens = new Map<string, CachedToken>();

  /** Returns the token's entry unless it has expired at `nowMs` (a time from `Clock.nowMs`). */
  get(token: string, nowMs: number): CachedToken | undefined {
    const known = this.#tokens.get(token);
    if (known === undefined || known.expiresAtMs > nowMs) return known;
    this.#tokens.delete(token);
    return undefined;
  }

  add(token: string, known: CachedToken): void {
    const [first] = this.#tokens.keys();
    if (first !== undefined && this.#tokens.size >= limits.tokensCachedMax) this.#tokens.delete(first);
    this.#tokens.set(token, known);
  }

  clear(): void {
    this.#tokens.clear();
  }
}
