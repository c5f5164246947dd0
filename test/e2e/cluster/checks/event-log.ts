import type { EventSeen, RevisionEvents } from "../../../support/checkers/index.ts";

/**
 * Records every change in a cluster since its first revision, as seen by a watch on all keys.
 *
 * Every revision has at least one event, so a gap in the revisions means that an event was lost. The checkers
 * detect such gaps.
 */
export class EventLog {
  readonly revisions: RevisionEvents[] = [];
  readonly #deletionListeners = new Map<string, (atMs: number) => void>();
  /** The highest revision seen so far. An empty store is at revision 1. */
  last = 1;

  /** Adds the events of one watch response, skipping revisions that are already recorded. */
  append(events: readonly EventSeen[], atMs: number): void {
    const byRevision = new Map<number, EventSeen[]>();
    for (const event of events) {
      const group = byRevision.get(event.kv.modRevision);
      if (group === undefined) byRevision.set(event.kv.modRevision, [event]);
      else group.push(event);
    }
    for (const [revision, group] of byRevision) {
      if (revision <= this.last) continue;
      this.last = revision;
      this.revisions.push({ revision, events: group });
      for (const { type, kv } of group) {
        if (type !== "delete") continue;
        this.#deletionListeners.get(kv.key)?.(atMs);
        this.#deletionListeners.delete(kv.key);
      }
    }
  }

  /** Calls `listener` once, when the key is deleted. */
  onDeletion(key: string, listener: (atMs: number) => void): void {
    this.#deletionListeners.set(key, listener);
  }
}
