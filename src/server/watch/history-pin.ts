/** The part of a watcher that protects its unread revisions from compaction. */
interface PinUser {
  pin: HistoryPin | undefined;
}

/**
 * Keeps compaction from removing revisions that watchers have yet to read. It protects watchers that lag
 * because of the server, for example after a very large transaction.
 */
export class HistoryPin {
  // The protection ends once every protected watcher has caught up or has been paused because its client is
  // slow.

  /**
   * The revision up to which the store was compacted when watchers' unread revisions were protected from
   * further compaction.
   */
  readonly compactRevision: number;
  readonly #unpin: () => void;
  /**
   * Number of holders, mostly watchers, that need past revisions to be protected from compaction. The
   * protection ends when the count reaches 0.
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
