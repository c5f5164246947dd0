/**
 * Periodically refreshes the data that the key browser displays. A refresh starts only after the previous one
 * has finished.
 */

const intervalMs = 500;
/**
 * After a slow refresh, the key browser pauses for this multiple of the refresh's duration, up to
 * `pauseMsMax`, to limit the server's load.
 */
const pauseFactor = 4;
const pauseMsMax = 5_000;

export class Refresher {
  readonly #read: () => Promise<void>;
  readonly #onError: (error: unknown) => void;
  #timer: NodeJS.Timeout | undefined;
  #isRunning = false;
  #isDue = false;
  #isStopped = true;

  constructor(read: () => Promise<void>, onError: (error: unknown) => void) {
    this.#read = read;
    this.#onError = onError;
  }

  /**
   * Refreshes the key browser's data now, or as soon as the refresh in progress ends, and then periodically.
   */
  refresh(): void {
    clearTimeout(this.#timer);
    this.#isStopped = false;
    this.#isDue = true;
    if (!this.#isRunning) this.#run().catch(this.#onError);
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#isStopped = true;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    let startedMs = 0;
    while (this.#isDue && !this.#isStopped) {
      this.#isDue = false;
      startedMs = performance.now();
      await this.#read();
    }
    this.#isRunning = false;
    const pauseMs = Math.min(pauseMsMax, Math.max(intervalMs, pauseFactor * (performance.now() - startedMs)));
    if (!this.#isStopped) this.#timer = setTimeout(() => this.refresh(), pauseMs);
  }
}
