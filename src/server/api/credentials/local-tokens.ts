/**
 * The tokens that a member issues while it has no leader. The member may have missed a change of the password, so such a
 * token is valid only on this member, briefly, and for the RPCs whose policy has `acceptsLocalLogin`.
 */

import type { Clock } from "../../../lib/clock.ts";
import { secretBytes } from "../../../lib/secure-random.ts";
import type { Caller } from "../../auth/index.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import { TokenCache } from "./tokens.ts";

const TOKEN_BYTES = 32;
/** Lifetime of a local token. The client obtains one for each call. */
const TTL_MS = 30_000;

/** Issues random tokens and keeps them in memory. They need no signing key, which a restored member may still lack. */
export class LocalTokens {
  readonly #clock: Clock;
  readonly #cache: TokenCache;

  constructor(memory: ClientMemory) {
    this.#clock = memory.clock;
    this.#cache = new TokenCache(memory);
  }

  issue(caller: Caller): string {
    const token = `local.${secretBytes(TOKEN_BYTES).toString("base64url")}`;
    this.#cache.add(token, { caller, expiresAtMs: this.#clock.nowMs() + TTL_MS });
    return token;
  }

  /** Returns the user of a token, or undefined if this member has not issued it or it has expired. */
  find(token: string): Caller | undefined {
    return this.#cache.get(token, this.#clock.nowMs())?.caller;
  }
}
