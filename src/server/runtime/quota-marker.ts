import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";

/**
 * A marker file that exists while the storage quota is exceeded. After a restart with a larger quota, it is
 * the only way to distinguish a NOSPACE alarm that the quota raised from one that an operator raised on
 * purpose.
 */
export class QuotaMarker {
  /** Whether the file existed at startup. */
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

  /** Creates or removes the file in the background, in call order. A failure is harmless and only logged. */
  set(isFull: boolean): void {
    this.#done = this.#done
      .then(() => this.#set(isFull))
      .catch((error: unknown) => this.#log.warn("could not update the quota marker file", { error }));
  }

  /** Waits for pending updates. */
  async close(): Promise<void> {
    await this.#done;
  }

  async #set(isFull: boolean): Promise<void> {
    await this.#fs.removeTree(this.#path);
    if (isFull) await (await this.#fs.open(this.#path, { access: "create" })).close();
  }
}
