/**
 * The most recent changes to users and roles. They create no revision, so the change log cannot hold them. They are rare, and are
 * therefore kept in the replicated state, where every member has them without further work.
 */

import { type AuthEntryChange, type AuthHistory, encodeAuthEntryChange } from "../../codec/index.ts";
import { expiredHashOf, isExpiredHash } from "../../lib/api/expired-hash.ts";
import { limits } from "../../lib/limits.ts";
import type { User } from "./types.ts";

/** The current users by name. */
type Users = ReadonlyMap<string, User>;

/** The last change that has a password hash. */
interface LastUse {
  readonly user: User;
  /** 0 if the change has no time. */
  readonly timeMs: number;
}

const hashKeyOf = ({ name, passwordHash }: User): string => JSON.stringify([name, passwordHash]);

export class AuthHistoryList {
  #changes: { readonly change: AuthEntryChange; readonly sizeBytes: number }[] = [];
  #sizeBytes = 0;
  #startTimeMs = 0;

  /** The changes for a snapshot, or undefined if there has never been one. */
  get stored(): AuthHistory | undefined {
    if (this.#changes.length === 0 && this.#startTimeMs === 0) return undefined;
    return { changes: this.#changes.map(({ change }) => change), startTimeMs: this.#startTimeMs };
  }

  /** Adds a change, and drops the oldest ones that exceed `limits.authHistoryBytesMax`. */
  add(change: AuthEntryChange): void {
    const sizeBytes = encodeAuthEntryChange(change).length;
    this.#changes.push({ change, sizeBytes });
    this.#sizeBytes += sizeBytes;
    while (this.#sizeBytes > limits.authHistoryBytesMax) this.#dropOldest();
  }

  /** Drops the changes that were made up to a revision of the store, and states that those before `timeMs` are missing too. */
  forget(revision: number, timeMs: number): void {
    while ((this.#changes[0]?.change.revision ?? Number.POSITIVE_INFINITY) <= revision) this.#dropOldest();
    this.#startTimeMs = Math.max(this.#startTimeMs, timeMs);
  }

  /** Returns the earliest time at which a user lost a hash that is still kept, or Infinity if there is none. */
  oldestReplacementMs(users: Users): number {
    return this.#replacedHashes(users)
      .values()
      .reduce((oldestMs, { timeMs }) => Math.min(oldestMs, timeMs), Number.POSITIVE_INFINITY);
  }

  /** Puts a placeholder wherever a change has a hash that its user lost at or before `timeMs`. */
  expireHashes(users: Users, timeMs: number): void {
    const replaced = this.#replacedHashes(users);
    const expire = (user: User | undefined): User | undefined => {
      const lastUse = user && replaced.get(hashKeyOf(user));
      if (user === undefined || lastUse === undefined || lastUse.timeMs > timeMs) return user;
      return { ...user, passwordHash: expiredHashOf(lastUse.user.since) };
    };
    const changes = this.#changes.map(({ change }) => ({
      ...change,
      userBefore: expire(change.userBefore),
      userAfter: expire(change.userAfter),
    }));
    this.restore({ changes, startTimeMs: this.#startTimeMs });
  }

  restore(stored: AuthHistory | undefined): void {
    this.#changes = [];
    this.#sizeBytes = 0;
    this.#startTimeMs = stored?.startTimeMs ?? 0;
    for (const change of stored?.changes ?? []) this.add(change);
  }

  /** Returns the hashes that their users no longer have. Each change to a user has the hash, and an undo can have set it again. */
  #replacedHashes(users: Users): Map<string, LastUse> {
    const replaced = new Map<string, LastUse>();
    for (const { change } of this.#changes) {
      for (const user of [change.userBefore, change.userAfter]) {
        if (user === undefined || user.passwordHash === "" || isExpiredHash(user.passwordHash)) continue;
        if (user.passwordHash === users.get(user.name)?.passwordHash) continue;
        replaced.set(hashKeyOf(user), { user, timeMs: change.stamp?.timeMs ?? 0 });
      }
    }
    return replaced;
  }

  #dropOldest(): void {
    const oldest = this.#changes.shift();
    this.#sizeBytes -= oldest?.sizeBytes ?? 0;
    this.#startTimeMs = Math.max(this.#startTimeMs, oldest?.change.stamp?.timeMs ?? 0, 1);
  }
}
