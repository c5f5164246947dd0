import { createHmac, timingSafeEqual } from "node:crypto";
import { type ByteString, EMPTY, toBytes } from "../../../lib/bytes.ts";
import type { Clock } from "../../../lib/clock.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { AuthStore, Caller } from "../../auth/index.ts";
import { KnownTokens, type Tokens } from "./tokens.ts";

type Users = Pick<AuthStore, "tokenKey" | "revision" | "user">;

/**
 * Tokens that live as long as they are used (--auth-token=simple), on each member for itself. etcd writes them to its log and keeps
 * them in memory; these are signed with a key that all members have from their log, so any of them knows one that it has not seen,
 * after a restart too. They end with the key, which goes when authentication is switched off.
 *
 * The signature also covers the user's password hash, which has a random salt. The key is stored in the data directory, so a copy of
 * the directory can sign tokens for a user, but only until that user's password changes.
 */
export class SimpleTokens implements Tokens {
  readonly #users: Users;
  readonly #clock: Clock;
  readonly #ttlMs: number;
  readonly #known = new KnownTokens();
  /** With which the known ones were signed. */
  #key = EMPTY;

  constructor(users: Users, clock: Clock, ttlMs: number) {
    this.#users = users;
    this.#clock = clock;
    this.#ttlMs = ttlMs;
  }

  recall(token: string): Caller | undefined {
    this.#takeKey();
    const nowMs = this.#clock.nowMs();
    const known = this.#known.get(token, nowMs);
    if (known !== undefined) known.untilMs = nowMs + this.#ttlMs;
    return known?.caller;
  }

  async verify(token: string): Promise<Caller | undefined> {
    const key = this.#takeKey();
    const end = token.lastIndexOf(".");
    const [name = "", checkedAt, issuedSeconds] = token.split(".", 3);
    const caller = { user: Buffer.from(name, "base64url").toString("utf8"), checkedAt: Number(checkedAt) };
    const passwordHash = this.#passwordHashOf(caller.user);
    const isSigned = isSame(token.slice(end + 1), signature(key, passwordHash, token.slice(0, end)));
    // A user without a password is never issued a token, and has no password that could be changed to revoke a forged one.
    if (!isSigned || key === EMPTY || passwordHash === "") return undefined;
    // A future revision would keep a remembered token, or an open stream, valid across the next password change.
    if (!(caller.checkedAt <= this.#users.revision)) return undefined;
    const ageMs = this.#clock.wallMs() - Number(issuedSeconds) * 1_000;
    // Another member's clock may be ahead.
    if (Math.abs(ageMs) >= this.#ttlMs) return undefined;
    this.#known.add(token, { caller, untilMs: this.#clock.nowMs() + this.#ttlMs });
    return caller;
  }

  #passwordHashOf(name: string): string {
    return this.#users.user(name)?.passwordHash ?? "";
  }

  /** What was signed with another key is forgotten. */
  #takeKey(): ByteString {
    const { tokenKey } = this.#users;
    if (this.#key !== tokenKey) this.#known.clear();
    this.#key = tokenKey;
    return tokenKey;
  }

  /** Rejects with authNotEnabled where there is no key. */
  async issue({ user, checkedAt }: Caller): Promise<string> {
    const key = this.#users.tokenKey;
    if (key === EMPTY) throw new RequestError("authNotEnabled");
    const issuedSeconds = Math.floor(this.#clock.wallMs() / 1_000);
    const text = `${Buffer.from(user, "utf8").toString("base64url")}.${checkedAt}.${issuedSeconds}`;
    return `${text}.${signature(key, this.#passwordHashOf(user), text)}`;
  }
}

function signature(key: ByteString, passwordHash: string, text: string): string {
  return createHmac("sha256", toBytes(key))
    .update(JSON.stringify([passwordHash, text]), "utf8")
    .digest("base64url");
}

function isSame(given: string, right: string): boolean {
  const [left, other] = [Buffer.from(given, "utf8"), Buffer.from(right, "utf8")];
  return left.length === other.length && timingSafeEqual(left, other);
}
