/**
 * The receiving side of one flow-control window (RFC 9113 section 5.2). It tracks how much the client may
 * still send. Credit is returned once half of the window has been consumed, so WINDOW_UPDATE frames are rare.
 */
export class ReceiveWindow {
  readonly #sizeBytes: number;
  #leftBytes: number;
  /**
   * Number of received bytes that have been processed but not yet reported to the client in an HTTP/2
   * WINDOW_UPDATE.
   */
  #owedBytes = 0;

  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes;
    this.#leftBytes = sizeBytes;
  }

  /**
   * Subtracts received bytes from the HTTP/2 flow-control window. Returns false if the client has sent more
   * than the window allows.
   */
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
