/**
 * Records in a file that a member's storage quota is full or nearly full. Even after a restart, the member
 * can then clear its NOSPACE alarm automatically once there is space again.
 */

import { removeDurably, writeAtomically } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";

/**
 * A marker file which records that the storage quota was full or nearly full. After a restart, the member
 * uses the file to distinguish a NOSPACE alarm caused by the quota from one that an operator raised manually.
 */
export class QuotaMarker {
  /** Whether the marker file that records a full or nearly full storage quota existed at startup. */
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
   * Creates or removes the marker file that records a full or nearly full storage quota. Updates run in the
   * background, in call order. A failure is only logged.
   */
  set(isFull: boolean): void {
    this.#done = this.#done
      .then(() => this.#set(isFull))
      .catch((error: unknown) =>
        this.#log.warn(
          "could not update the file that records whether the storage quota is full; after a restart, the NOSPACE alarm may not be cleared correctly",
          {
            error,
          },
        ),
      );
  }

  /** Waits for all pending updates of the file that records whether the storage quota is full. */
  async close(): Promise<void> {
    await this.#done;
  }

  #set(isFull: boolean): Promise<void> {
    return isFull
      ? writeAtomically(this.#fs, this.#path, new Uint8Array(0))
      : removeDurably(this.#fs, this.#path);
  }
}
