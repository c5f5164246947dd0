/**
 * Stops a mirror if another client writes to the mirrored keys at the destination. Otherwise a mirror that is left
 * running after applications have moved to the destination would undo their writes.
 */

import {
  type Compare,
  compare,
  type KeyValue,
  type MetaStoreClient,
  type MetaStoreError,
  type TxnResult,
  type WatchEvent,
  type Watcher,
} from "../../client/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import type { Step } from "../../plan/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { quotedKey } from "../framework/output/escape.ts";
import { readKeyValues } from "../plans/index.ts";
import type { Continuity } from "./continuity.ts";

/** A change that a mirror makes at its destination: a put of `after`, or a deletion if that is undefined. */
export type Write = Pick<Step, "key" | "after">;

/**
 * Maximum number of transactions with an unknown outcome that a mirror remembers, so that it does not mistake
 * them for another client's writes if they are applied late.
 */
const UNCERTAIN_MAX = 16;

/** Distinguishes the mirror's writes at the destination from those of others. The mirror sends one write at a time. */
export class DestinationGuard {
  /**
   * The keys that have a lease at the destination, which the mirror skips. The value is true if the source has a
   * state to copy once the lease has ended.
   */
  readonly leased = new Map<ByteString, boolean>();
  readonly #destination: MetaStoreClient;
  readonly #continuity: Continuity;
  /** The revisions that the mirror has written, and that the watch on the destination has not reported yet. */
  readonly #ownRevisions = new Set<number>();
  /** The latest of those revisions for each key, and whether it deleted the key. */
  readonly #ownChanges = new Map<ByteString, { readonly revision: number; readonly isDeletion: boolean }>();
  /** The mirror's transactions that failed with an unknown outcome. The destination may still apply them. */
  #uncertain: (readonly Write[])[] = [];
  #inFlight: Promise<unknown> = Promise.resolve();
  /** The revision up to which the watch has shown that no other client has written. */
  #checkedRevision: number;

  /** @param revision - The destination's current revision. */
  constructor(destination: MetaStoreClient, continuity: Continuity, revision: number) {
    this.#destination = destination;
    this.#continuity = continuity;
    this.#checkedRevision = revision;
  }

  /** Returns the condition that no other client has put a key since the mirror started. */
  isUntouched(key: ByteString): Compare {
    const own = this.#ownChanges.get(key);
    const modRevision = compare.revision(toBytes(key));
    if (own === undefined) return modRevision.lessThan(this.#checkedRevision + 1);
    return modRevision.equals(own.isDeletion ? 0 : own.revision);
  }

  /** Records a transaction of the mirror as it is sent. */
  track(writes: readonly Write[], result: Promise<TxnResult>): void {
    this.#inFlight = result.then(
      ({ succeeded, header: { revision }, responses }) => {
        this.#continuity.noteRevision("destination", revision);
        for (const [index, response] of succeeded ? responses.entries() : []) {
          // Deleting a key that does not exist changes nothing.
          if (response.type === "delete" && response.deleted === 0) continue;
          this.#ownChanges.set(writes[index]!.key, { revision, isDeletion: response.type === "delete" });
          this.#ownRevisions.add(revision);
        }
      },
      (error: MetaStoreError) => {
        if (error.outcome === "unknown") this.#uncertain = [...this.#uncertain, writes].slice(-UNCERTAIN_MAX);
      },
    );
  }

  /**
   * Checks that a key read from the mirror's destination was not just written by another client. The watch
   * that normally detects such writes may not have reported it yet.
   * @throws CommandError if another client has written the key.
   */
  assertOwn(kv: KeyValue): void {
    const isKnown = kv.revision <= this.#checkedRevision || this.#ownRevisions.has(kv.revision);
    if (!isKnown && !this.#uncertain.some((writes) => includes(writes, kv)))
      throw foreignWriteError(`key ${quotedKey(kv.key)}`, kv.revision);
  }

  /**
   * Reads a watch on the mirror's destination until it ends, and checks that the mirror itself made each change.
   *
   * @param onStale - Called with the reason if the clusters have to be compared again.
   * @throws CommandError if another client has changed a key.
   */
  async watch(watcher: Watcher, onStale: (reason: string) => void): Promise<void> {
    for await (const events of watcher.revisions()) {
      const { revision } = events[0]!;
      // The event can arrive before the response to the transaction that caused it.
      if (!this.#ownRevisions.has(revision)) await this.#inFlight;
      if (!this.#ownRevisions.delete(revision)) await this.#explain(events, onStale);
      for (const { kv } of events) {
        if (this.#ownChanges.get(kv.message.key)?.revision === revision)
          this.#ownChanges.delete(kv.message.key);
      }
      this.#checkedRevision = revision;
    }
  }

  /** Accepts a revision that is a late write of the mirror, or that deletes keys with a lease. Throws for any other. */
  async #explain(events: readonly WatchEvent[], onStale: (reason: string) => void): Promise<void> {
    const { revision, kv: first } = events[0]!;
    const index = this.#uncertain.findIndex((writes) => events.every(({ kv }) => includes(writes, kv)));
    if (index < 0) {
      if (!(await this.#endsLeases(events))) throw foreignWriteError(`key ${quotedKey(first.key)}`, revision);
      const keys = events.map(({ kv }) => kv.message.key);
      // A comparison that is still running may not have reached these keys.
      if (keys.some((key) => this.leased.get(key) !== false))
        onStale("a key with a lease was deleted at the destination");
      for (const key of keys) this.leased.delete(key);
      return;
    }
    this.#uncertain.splice(index, 1);
    this.#checkedRevision = revision;
    onStale("a write that had timed out or lost its connection was applied late at the destination");
  }

  async #endsLeases(events: readonly WatchEvent[]): Promise<boolean> {
    if (events.some(({ type }) => type === "put")) return false;
    const unlisted = events.map(({ kv }) => kv.message).filter(({ key }) => !this.leased.has(key));
    const states = await readKeyValues(this.#destination, unlisted, { revision: events[0]!.revision - 1 });
    return states.every((kv) => kv?.lease);
  }
}

/**
 * Returns true if one of the mirror's `writes` has the same key and value as `kv`. A `kv` with version 0
 * stands for a deletion, and matches a write that deletes its key.
 */
function includes(writes: readonly Write[], kv: KeyValue): boolean {
  const value = kv.version === 0 ? undefined : kv.message.value;
  return kv.lease === 0n && writes.some(({ key, after }) => key === kv.message.key && after === value);
}

export function foreignWriteError(keys: string, revision?: number): CommandError {
  return new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `the mirror stopped, because another client changed ${keys} at the destination${revision ? ` (revision ${revision})` : ""}`,
    "if the applications now use the destination, leave the mirror stopped; otherwise stop the client that writes to the destination, and start the mirror again",
  );
}
