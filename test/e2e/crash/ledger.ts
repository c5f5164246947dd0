/** The expected state against which `kill-loop.ts` checks a server after each crash. */

import type { WireEvent } from "../../support/harness/index.ts";

/** The expected state of a key: its value (undefined if the key is absent) and the revision that wrote it. */
interface KeyState {
  readonly value: string | undefined;
  /** 0 if no write to the key is known to have been applied. */
  readonly revision: number;
}

/** The keys that one request writes, with their new values. An undefined value is a delete. */
export type Changes = ReadonlyMap<string, string | undefined>;

const ABSENT: KeyState = { value: undefined, revision: 0 };

/**
 * Records the writes that the server has acknowledged.
 *
 * Each key has one writer, and each writer has at most one write in flight. The state of every key is
 * therefore known exactly, except after a write that got no response and whose outcome is unknown.
 */
export class Ledger {
  readonly #state = new Map<string, KeyState>();
  readonly #unknownWrites: Changes[] = [];
  /** Acknowledged writes since the last check, by revision. */
  readonly #acknowledged = new Map<number, Changes>();
  readonly violations: string[] = [];
  acknowledgedCount = 0;
  unknownCount = 0;
  unknownAppliedCount = 0;
  /** The highest revision in any response. */
  revisionSeen = 0;

  /** Records the revision of a response. The server's revision must not be lower after a restart. */
  sawRevision(revision: number): void {
    if (revision > this.revisionSeen) this.revisionSeen = revision;
  }

  acknowledge(changes: Changes, revision: number): void {
    this.acknowledgedCount += 1;
    this.sawRevision(revision);
    if (this.#acknowledged.has(revision)) this.violations.push(`revision ${revision} was acknowledged twice`);
    this.#acknowledged.set(revision, changes);
    for (const [key, value] of changes) this.#state.set(key, { value, revision });
  }

  recordUnknown(changes: Changes): void {
    this.unknownCount += 1;
    this.#unknownWrites.push(changes);
  }

  valueOf(key: string): string | undefined {
    return this.#state.get(key)?.value;
  }

  get keyCount(): number {
    return this.#state.size;
  }

  /**
   * Compares the ledger with a restarted server and appends any differences to `violations`. Writes with an
   * unknown outcome are resolved from the history.
   *
   * @param revision - The server's current revision.
   * @param events - The server's complete history since the previous check.
   * @param present - The server's current keys.
   */
  check(
    revision: number,
    events: readonly WireEvent[],
    present: ReadonlyMap<string, { value: string; modRevision: number }>,
  ): void {
    const fail = (text: string): void => {
      this.violations.push(text);
    };
    if (revision < this.revisionSeen) fail(`revision went back from ${this.revisionSeen} to ${revision}`);
    this.#settle(groupByRevision(events, fail), fail);
    for (const [key, expected] of this.#state) {
      const found = present.get(key);
      if (found?.value !== expected.value) {
        fail(
          `${key}: expected ${expected.value ?? "no value"} from revision ${expected.revision}, found ${found?.value ?? "no value"}`,
        );
      } else if (found !== undefined && expected.revision !== 0 && found.modRevision !== expected.revision) {
        fail(`${key}: written at revision ${expected.revision}, found at ${found.modRevision}`);
      }
    }
    for (const key of present.keys()) {
      if (!this.#state.has(key)) fail(`${key}: exists but was never written`);
    }
    this.revisionSeen = Math.max(this.revisionSeen, revision);
  }

  #settle(history: Map<number, Map<string, string | undefined>>, fail: (text: string) => void): void {
    for (const [revision, changes] of this.#acknowledged) {
      const found = history.get(revision);
      if (found === undefined) fail(`acknowledged revision ${revision} is not in the history`);
      else if (!same(found, changes)) fail(`revision ${revision}: ${show(changes)} became ${show(found)}`);
      history.delete(revision);
    }
    this.#acknowledged.clear();
    for (const [revision, found] of history) {
      const index = this.#unknownWrites.findIndex((changes) => same(found, changes));
      if (index < 0) fail(`revision ${revision} contains ${show(found)}, which no client wrote`);
      else this.#unknownWrites.splice(index, 1);
      this.unknownAppliedCount += 1;
      for (const [key, value] of found) this.#state.set(key, { value, revision });
    }
    // The process that received the remaining writes is dead, so they can no longer be applied.
    for (const changes of this.#unknownWrites.splice(0)) {
      for (const key of changes.keys()) if (!this.#state.has(key)) this.#state.set(key, ABSENT);
    }
  }
}

function groupByRevision(
  events: readonly WireEvent[],
  fail: (text: string) => void,
): Map<number, Map<string, string | undefined>> {
  const history = new Map<number, Map<string, string | undefined>>();
  let last = 0;
  for (const { deleted, kv } of events) {
    if (kv.modRevision < last) fail(`the history goes back from ${last} to ${kv.modRevision}`);
    last = kv.modRevision;
    const changes = history.get(kv.modRevision) ?? new Map<string, string | undefined>();
    if (changes.has(kv.key)) fail(`revision ${kv.modRevision} contains ${kv.key} twice`);
    changes.set(kv.key, deleted ? undefined : kv.value);
    history.set(kv.modRevision, changes);
  }
  return history;
}

function same(left: Changes, right: Changes): boolean {
  if (left.size !== right.size) return false;
  for (const [key, value] of left) if (!right.has(key) || right.get(key) !== value) return false;
  return true;
}

function show(changes: Changes): string {
  return [...changes].map(([key, value]) => `${key}=${value ?? "(deleted)"}`).join(" ");
}
