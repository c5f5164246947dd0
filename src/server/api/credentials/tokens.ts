import { limits } from "../../../lib/limits.ts";
import type { Caller } from "../../auth/index.ts";

/** What a user shows in place of the password, on any member. */
export interface Tokens {
  /** Whom a token belongs to that has come before, and is still good. */
  recall(token: string): Caller | undefined;
  /** Undefined: it is none of ours, or too old. */
  verify(token: string): Promise<Caller | undefined>;
  /** Rejects with StatusError where this member can only verify. */
  issue(caller: Caller): Promise<string>;
}

interface KnownToken {
  readonly caller: Caller;
  untilMs: number;
}

/** Tokens that were found good, so that a call costs a look-up. The one that came first goes first. */
export class KnownTokens {
  readonly #tokens = new Map<string, KnownToken>();

  /** One that is good at that moment (Clock.nowMs). */
  get(token: string, nowMs: number): KnownToken | undefined {
    const known = this.#tokens.get(token);
    if (known === undefined || known.untilMs > nowMs) return known;
    this.#tokens.delete(token);
    return undefined;
  }

  add(token: string, known: KnownToken): void {
    const [first] = this.#tokens.keys();
    if (first !== undefined && this.#tokens.size >= limits.tokensCachedMax) this.#tokens.delete(first);
    this.#tokens.set(token, known);
  }

  clear(): void {
    this.#tokens.clear();
  }
}
