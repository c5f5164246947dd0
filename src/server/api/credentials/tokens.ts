import { limits } from "../../../lib/limits.ts";
import type { Caller } from "../../auth/index.ts";

/**
 * Issues and verifies authentication tokens. A client presents a token instead of its password, and any
 * member accepts it.
 */
export interface Tokens {
  /** Returns the caller of a token that was verified earlier and has not expired, or undefined. */
  findCached(token: string): Caller | undefined;
  /** Verifies a token and returns its caller, or undefined if the token is invalid or has expired. */
  verify(token: string): Promise<Caller | undefined>;
  /**
   * Returns a new token for the caller. Rejects with StatusError if this member has only a verification key.
   */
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
