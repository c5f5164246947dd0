/**
 * The part of a watcher that this module uses: an optional pin, which keeps compaction from removing
 * revisions that the watcher has yet to read.
 */
interface PinUser {
  pin: HistoryPin | undefined;
}

/**
 * Keeps compaction from removing revisions that watchers have yet to read.
 *
 * The server sometimes makes up-to-date watchers read new events from the store, for example after a very
 * large transaction. These watchers are not at fault for being behind, so a compaction must not cancel them.
 * The protection ends once each of them has caught up or has been paused because its client is slow.
 */
export class HistoryPin {
  /**
   * The store's compact revision when this object was created. Compaction removes no later revisions until
   * this object is released.
   */
  readonly compactRevision: number;
  readonly #unpin: () => void;
  /**
   * Reference count: one for each watcher that uses this object, plus one for its creator. When it reaches 0,
   * compaction may remove the protected revisions.
   */
  #referenceCount = 1;

  constructor(compactRevision: number, unpin: () => void) {
    this.compactRevision = compactRevision;
    this.#unpin = unpin;
  }

  take(watcher: PinUser): void {
    leaveHistoryPin(watcher);
    watcher.pin = this;
    this.#referenceCount++;
  }

  release(): void {
    this.#referenceCount--;
    if (this.#referenceCount === 0) this.#unpin();
  }
}

/** Releases the pin that protects the watcher's history from compaction, if it has one. */
export function leaveHistoryPin(watcher: PinUser): void {
  watcher.pin?.release();
  watcher.pin = undefined;
}
