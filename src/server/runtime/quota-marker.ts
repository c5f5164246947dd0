import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";

/**
 * A marker file that exists while the storage quota is exceeded. After a restart, the file shows that a
 * NOSPACE alarm was caused by the quota, and was not raised manually by an operator.
 */
export class QuotaMarker {
  /** Whether the marker file that records an exceeded storage quota existed at startup. */
  readonly wasSet: boolean;
  readonly #fs: Fs;
  readonly #path: string;
  readonly #log: Logger;
  #done: Promise<void> = Promise.resolve();

  private constructor(fs: Fs, path: string, log: Logger, wasSet: boolean) {
    this.#fs = fs;
    this.#path = path;
    this.#log = log;
    this.wasSet = wasSet;
  }

  static async open(fs: Fs, path: string, log: Logger): Promise<QuotaMarker> {
    return new QuotaMarker(fs, path, log, (await fs.stat(path)) !== undefined);
  }

  /**
   * Creates or removes the marker file that records an exceeded storage quota. Updates run in the background,
   * in call order. A failure is harmless and is only logged.
   */
  set(isFull: boolean): void {
    this.#done = this.#done
      .then(() => this.#set(isFull))
      .catch((error: unknown) =>
        this.#log.warn("could not update the file that records whether the storage quota is exceeded", {
          error,
        }),
      );
  }

  /** Waits until all background updates of the marker file have finished. */
  async close(): Promise<void> {
    await this.#done;
  }

  async #set(isFull: boolean): Promise<void> {
    await this.#fs.removeTree(this.#path);
    if (isFull) await (await this.#fs.open(this.#path, { access: "create" })).close();
  }
}
