/**
 * The part of a watcher that references a history pin, which protects the watcher's history from compaction.
 */
interface PinUser {
  pin: HistoryPin | undefined;
}

/**
 * A reference-counted pin that keeps compaction from removing history.
 *
 * The hub sometimes makes up-to-date watchers read a commit from history. They are not at fault, so a
 * compaction must not cancel them. The pin is released once each of them is synced again or has been suspended
 * because its client is slow.
 */
export class HistoryPin {
  /** The compact revision when the pin was taken. All later history is retained. */
  readonly compactRevision: number;
  readonly #unpin: () => void;
  /** Reference count: the watchers plus the creator of the pin. */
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
