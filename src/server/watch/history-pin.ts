/**
 * A watcher, reduced to the one field that this module needs. If set, `pin` keeps compaction from removing
 * revisions that the watcher has yet to read.
 */
interface PinUser {
  pin: HistoryPin | undefined;
}

/**
 * Keeps compaction from removing revisions that watchers have yet to read.
 *
 * A watcher can fall behind even though its client is fast, for example after a very large transaction. A
 * compaction must not cancel such a watcher. The protection ends once every protected watcher has caught up
 * or has been paused because its client is slow.
 */
export class HistoryPin {
  /**
   * The store's compact revision when this object was created. The history from this revision onwards stays
   * readable until the object is released.
   */
  readonly compactRevision: number;
  readonly #unpin: () => void;
  /**
   * Number of references that keep these revisions protected from compaction: one per watcher, plus one for
   * the code that created this object. The protection ends when the count reaches 0.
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

/**
 * Stops protecting the watcher's unread revisions from compaction. Does nothing if they are not protected.
 */
export function leaveHistoryPin(watcher: PinUser): void {
  watcher.pin?.release();
  watcher.pin = undefined;
}
