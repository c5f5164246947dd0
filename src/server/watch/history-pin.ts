/**
 * A watcher, reduced to the field through which it keeps compaction from removing the history that it needs.
 */
interface PinUser {
  pin: HistoryPin | undefined;
}

/**
 * A reference-counted pin that keeps compaction from removing history.
 *
 * The server sometimes makes up-to-date watchers read a commit from history, for example a very large one. A
 * compaction must not cancel these watchers, because they did not fall behind themselves. The pin is released
 * once each of them has caught up or has been suspended because its client is slow.
 */
export class HistoryPin {
  /**
   * The store's compact revision when this pin was created. Compaction removes no later history until the pin
   * is released.
   */
  readonly compactRevision: number;
  readonly #unpin: () => void;
  /**
   * Number of holders that keep compaction from removing the history: one for each watcher, plus one for the
   * code that created this object.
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
