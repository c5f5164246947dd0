/**
 * The default implementation of authentication tokens, which clients send in place of a password.
 * jwt-tokens.ts is the alternative.
 */

import { createHmac, timingSafeEqual } from "node:crypto";
import { type ByteString, EMPTY, toBytes } from "../../../lib/bytes.ts";
import type { Clock } from "../../../lib/clock.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { AuthStore, Caller } from "../../auth/index.ts";
import type { MemberNode } from "../../node/index.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import { TokenCache, type Tokens, type TokenTimeline } from "./tokens.ts";

type Users = Pick<AuthStore, "tokenKey" | "revision" | "user">;
type Issuer = ClockPeers & { readonly state: { readonly timelines: TokenTimeline } };

/**
 * Issues and verifies the default kind of auth token (--auth-token=simple). Tokens are signed with a key that
 * all members share, so any member can verify them.
 */
export class SimpleTokens implements Tokens {
  // Using a token on a member extends its lifetime there, until the member restarts or evicts it from the
  // cache. Disabling authentication deletes the key and so invalidates all tokens. The signature covers the
  // user's password hash, so a stolen key can forge a user's tokens only until the password changes.
  // It also covers the ID of the timeline, so a recovery invalidates all tokens.

  readonly #users: Users;
  readonly #clock: Clock;
  readonly #ttlMs: number;
  readonly #memberId: bigint;
  readonly #timeline: TokenTimeline;
  readonly #memberClocks: MemberClocks;
  readonly #cache: TokenCache;
  /**
   * The key that signed the auth tokens in the cache. It is remembered so that the cache can be cleared when
   * the signing key changes.
   */
  #key = EMPTY;

  constructor(users: Users, memory: ClientMemory, ttlMs: number, node: Issuer) {
    this.#memberId = node.memberId;
    this.#timeline = node.state.timelines;
    this.#memberClocks = new MemberClocks(node, memory.clock);
    this.#users = users;
    this.#clock = memory.clock;
    this.#cache = new TokenCache(memory);
    this.#ttlMs = ttlMs;
  }

  findCached(token: string): Caller | undefined {
    this.#refreshKey();
    const nowMs = this.#clock.nowMs();
    const known = this.#cache.get(token, nowMs);
    if (known !== undefined) known.expiresAtMs = nowMs + this.#ttlMs;
    return known?.caller;
  }

  async verify(token: string): Promise<Caller | undefined> {
    const key = this.#refreshKey();
    const end = token.lastIndexOf(".");
    const [name = "", checkedAt, issuedSeconds, issuer = ""] = token.slice(0, end).split(".", 4);
    const caller = { user: Buffer.from(name, "base64url").toString("utf8"), checkedAt: Number(checkedAt) };
    const passwordHash = this.#passwordHashOf(caller.user);
    const isSigned = isEqualInConstantTime(
      token.slice(end + 1),
      signature(key, [this.#timeline.id, passwordHash, token.slice(0, end)]),
    );
    // A user without a password is never issued a token, and has no password that could be changed to revoke a forged one.
    if (!isSigned || key === EMPTY || passwordHash === "") return undefined;
    // Reject a token that claims a future auth revision. Once cached, or used on an open stream, it would
    // stay valid after the next password change.
    if (!(caller.checkedAt <= this.#users.revision)) return undefined;
    if (!/^\d{1,20}$/.test(issuer)) return undefined;
    const ageMs = (await this.#memberClocks.wallMsOf(BigInt(issuer))) - Number(issuedSeconds) * 1_000;
    // The age is negative if the issuer's clock has been set back. The key may have changed during the wait.
    if (!(Math.abs(ageMs) < this.#ttlMs) || key !== this.#refreshKey()) return undefined;
    this.#cache.add(token, { caller, expiresAtMs: this.#clock.nowMs() + this.#ttlMs });
    return caller;
  }

  #passwordHashOf(name: string): string {
    return this.#users.user(name)?.passwordHash ?? "";
  }

  /**
   * Returns the current key for signing auth tokens. Clears the cache of verified tokens if the key has
   * changed.
   */
  #refreshKey(): ByteString {
    const { tokenKey } = this.#users;
    if (this.#key !== tokenKey) this.#cache.clear();
    this.#key = tokenKey;
    return tokenKey;
  }

  /** Issues a new auth token for the user. Rejects with "authentication is not enabled" if there is no signing key. */
  async issue({ user, checkedAt }: Caller, nonce?: string): Promise<string> {
    const key = this.#users.tokenKey;
    if (key === EMPTY) throw new RequestError("authNotEnabled");
    const issuedSeconds = Math.floor(this.#clock.wallMs() / 1_000);
    const text = `${Buffer.from(user, "utf8").toString("base64url")}.${checkedAt}.${issuedSeconds}.${this.#memberId}${nonce ? `.${nonce}` : ""}`;
    return `${text}.${signature(key, [this.#timeline.id, this.#passwordHashOf(user), text])}`;
  }
}

function signature(key: ByteString, parts: readonly string[]): string {
  return createHmac("sha256", toBytes(key)).update(JSON.stringify(parts), "utf8").digest("base64url");
}

function isEqualInConstantTime(given: string, right: string): boolean {
  const [left, other] = [Buffer.from(given, "utf8"), Buffer.from(right, "utf8")];
  return left.length === other.length && timingSafeEqual(left, other);
}

/** Time for which the measured offset of a member's clock is reused. */
const OFFSET_TTL_MS = 5_000;
const MEASURE_TIMEOUT_MS = 500;

type ClockPeers = Pick<MemberNode, "memberId"> & {
  readonly peerRpc: Pick<MemberNode["peerRpc"], "wallMsOf">;
};

interface Measurement {
  readonly startMs: number;
  /** The member's wall-clock time minus this member's monotonic time. Undefined if the member has never responded. */
  readonly offsetMs: Promise<number | undefined>;
}

/**
 * Estimates the other members' clocks. The age of a token is measured on the clock of the member that issued it, so
 * that tokens work even if the members' clocks disagree.
 */
class MemberClocks {
  readonly #peers: ClockPeers;
  readonly #clock: Clock;
  readonly #measurements = new Map<bigint, Measurement>();

  constructor(peers: ClockPeers, clock: Clock) {
    this.#peers = peers;
    this.#clock = clock;
  }

  /**
   * Returns the wall-clock time of a member, in milliseconds since the Unix epoch. If the member does not respond,
   * the time follows from its last response, or else from the local clock.
   */
  async wallMsOf(member: bigint): Promise<number> {
    const offsetMs = member === this.#peers.memberId ? undefined : await this.#offsetOf(member);
    return offsetMs === undefined ? this.#clock.wallMs() : this.#clock.nowMs() + offsetMs;
  }

  #offsetOf(member: bigint): Measurement["offsetMs"] {
    const last = this.#measurements.get(member);
    const startMs = this.#clock.nowMs();
    if (last !== undefined && startMs - last.startMs < OFFSET_TTL_MS) return last.offsetMs;
    const offsetMs = this.#peers.peerRpc.wallMsOf(member, MEASURE_TIMEOUT_MS).then(
      (wallMs) => wallMs - this.#clock.nowMs(),
      () => last?.offsetMs,
    );
    this.#measurements.set(member, { startMs, offsetMs });
    return offsetMs;
  }
}
