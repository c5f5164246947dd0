/** Reconstructs the state of the store at any revision from the log of its events. */

import type { EventSeen, WatchHistory } from "./history.ts";
import { applyEvents, emptyStore, isSameKeyValue, type StoreState } from "./store-state.ts";
import type { Violation } from "./violation.ts";

/** The events of one revision, in order. */
export interface RevisionEvents {
  readonly revision: number;
  readonly events: readonly EventSeen[];
}

const CHECKPOINT_REVISIONS = 64;

/**
 * The history of the store and its state at each revision. It is the reference against which the clients'
 * observations are checked. It does not model leases or compaction.
 */
export class Replay {
  /** Inconsistencies within the log itself, such as a missing revision or a wrong version. */
  readonly problems: Violation[] = [];
  readonly #log: readonly RevisionEvents[];
  readonly #checkpoints: StoreState[] = [];
  #cursor: StoreState;

  /** @param log - Every revision from 2 on, in ascending order. */
  constructor(log: readonly RevisionEvents[]) {
    this.#log = log;
    let state: StoreState = { ...emptyStore, leases: undefined };
    this.#cursor = state;
    this.#checkpoints.push(state);
    for (const { revision, events } of log) {
      this.#inspect(state, revision, events);
      state = applyEvents(state, events);
      if (state.revision % CHECKPOINT_REVISIONS === 1) this.#checkpoints.push(state);
    }
  }

  /** The latest revision, which is 1 if nothing was ever written. */
  get lastRevision(): number {
    return this.#log.length + 1;
  }

  eventsAt(revision: number): readonly EventSeen[] {
    return this.#log[revision - 2]?.events ?? [];
  }

  /**
   * Returns the state after `revision`, which must be between 1 and `lastRevision`. Calls in ascending order
   * are fast.
   */
  stateAt(revision: number): StoreState {
    const checkpoint = this.#checkpoints[Math.floor((revision - 1) / CHECKPOINT_REVISIONS)];
    if (checkpoint === undefined || revision > this.lastRevision) {
      throw new RangeError(`revision ${revision} is outside the range 1 to ${this.lastRevision}`);
    }
    let state = this.#cursor;
    if (state.revision > revision || state.revision < checkpoint.revision) state = checkpoint;
    while (state.revision < revision) state = applyEvents(state, this.eventsAt(state.revision + 1));
    this.#cursor = state;
    return state;
  }

  #inspect(state: StoreState, revision: number, events: readonly EventSeen[]): void {
    const report = (detail: string): void => {
      this.problems.push({ guarantee: "log of revisions", detail: `revision ${revision}: ${detail}` });
    };
    if (revision !== state.revision + 1) report(`follows revision ${state.revision}`);
    if (events.length === 0) report("changes nothing");
    const keys = new Map(state.keys);
    for (const { type, kv } of events) {
      const before = keys.get(kv.key);
      if (kv.modRevision !== revision) report(`contains an event of revision ${kv.modRevision}`);
      if (type === "delete") {
        if (before === undefined) report(`deletes ${kv.key}, which does not exist`);
        keys.delete(kv.key);
        continue;
      }
      const version = (before?.version ?? 0) + 1;
      const createRevision = before?.createRevision ?? revision;
      if (!isSameKeyValue(kv, { ...kv, version, createRevision })) {
        report(
          `${kv.key} has version ${kv.version} and create revision ${kv.createRevision}, expected ${version} and ${createRevision}`,
        );
      }
      keys.set(kv.key, kv);
    }
  }
}

/** Builds the revision log from a watch of all keys that started at revision 1. */
export function eventLogOf(watch: WatchHistory): RevisionEvents[] {
  const byRevision = new Map<number, EventSeen[]>();
  for (const seen of watch.responses) {
    if (seen.kind !== "events") continue;
    for (const event of seen.events) {
      const events = byRevision.get(event.kv.modRevision) ?? [];
      events.push(event);
      byRevision.set(event.kv.modRevision, events);
    }
  }
  return [...byRevision]
    .map(([revision, events]) => ({ revision, events }))
    .sort((left, right) => left.revision - right.revision);
}
