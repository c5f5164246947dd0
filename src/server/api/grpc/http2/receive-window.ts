/**
 * The receiving side of one flow-control window (RFC 9113 section 5.2). It tracks how much the client may
 * still send. Credit is returned once half of the window has been consumed, so WINDOW_UPDATE frames are rare.
 */
export class ReceiveWindow {
  readonly #sizeBytes: number;
  #leftBytes: number;
  /** Bytes that have been consumed but not yet returned as credit. */
  #owedBytes = 0;

  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes;
    this.#leftBytes = sizeBytes;
  }

  /** Subtracts received bytes from the window. Returns false if the client has exceeded the window. */
  receive(bytes: number): boolean {
    this.#leftBytes -= bytes;
    return this.#leftBytes >= 0;
  }

  /**
   * Records that bytes have been processed. Returns the increment for a WINDOW_UPDATE, or 0 if none is due.
   */
  consume(bytes: number): number {
    this.#owedBytes += bytes;
    if (this.#owedBytes < this.#sizeBytes / 2) return 0;
    const credit = this.#owedBytes;
    this.#owedBytes = 0;
    this.#leftBytes += credit;
    return credit;
  }
}
