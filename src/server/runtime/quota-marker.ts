import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";

/**
 * A file that is there while the storage quota counts as full. The repair is a restart with a larger quota, after which
 * nothing else tells an alarm that the quota has raised from one that somebody wants.
 */
export class QuotaMark {
  /** As it was found. */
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

  static async open(fs: Fs, path: string, log: Logger): Promise<QuotaMark> {
    return new QuotaMark(fs, path, log, (await fs.stat(path)) !== undefined);
  }

  /** In the background, in the order of the calls: a mark that cannot be kept harms nobody. */
  set(isFull: boolean): void {
    this.#done = this.#done
      .then(() => this.#set(isFull))
      .catch((error: unknown) => this.#log.warn("could not note that the quota is full", { error }));
  }

  /** When all that was set is on disk. */
  async close(): Promise<void> {
    await this.#done;
  }

  async #set(isFull: boolean): Promise<void> {
    await this.#fs.removeTree(this.#path);
    if (isFull) await (await this.#fs.open(this.#path, { access: "create" })).close();
  }
}
