/**
 * The most recent changes to users and roles. They create no revision, so the change log cannot hold them. They are rare, and are
 * therefore kept in the replicated state, where every member has them without further work.
 */

import { type AuthEntryChange, type AuthHistory, encodeAuthEntryChange } from "../../codec/index.ts";
import { limits } from "../../lib/limits.ts";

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

  restore(stored: AuthHistory | undefined): void {
    this.#changes = [];
    this.#sizeBytes = 0;
    this.#startTimeMs = stored?.startTimeMs ?? 0;
    for (const change of stored?.changes ?? []) this.add(change);
  }

  #dropOldest(): void {
    const oldest = this.#changes.shift();
    this.#sizeBytes -= oldest?.sizeBytes ?? 0;
    this.#startTimeMs = Math.max(this.#startTimeMs, oldest?.change.stamp?.timeMs ?? 0, 1);
  }
}
