/**
 * Temporary disk space for backup downloads (the Maintenance API's Snapshot method), used when the client
 * reads more slowly than the member produces the backup.
 */

import { join } from "node:path";
import type { Fs, FsFile } from "../../../../lib/fs/fs.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Logger } from "../../../../lib/logger.ts";

/**
 * Creates the temporary files that hold the rest of a backup while a slow client downloads it. Each file is
 * unlinked as soon as it is open, so it disappears when it is closed or the process exits.
 */
export class SpillFiles {
  readonly #fs: Fs;
  readonly #directory: string;
  readonly #freeBytes: (path: string) => Promise<number>;
  readonly #log: Logger;
  /** Disk space reserved for the temporary files of backup downloads in progress, in bytes. */
  #reservedBytes = 0;
  #lastNumber = 0;

  /**
   * Creates a factory for the temporary files that buffer a backup while a slow client downloads it.
   *
   * @param directory - A directory used only for these files. Files left by a previous process are removed
   *   when the first file is opened.
   */
  constructor(fs: Fs, directory: string, freeBytes: (path: string) => Promise<number>, log: Logger) {
    this.#fs = fs;
    this.#directory = directory;
    this.#freeBytes = freeBytes;
    this.#log = log;
  }

  /**
   * Opens a temporary file that buffers about `sizeBytes` bytes of a backup for a slow client. Returns
   * undefined if the file cannot be opened or the disk is too full. The download still works without the
   * file.
   */
  async open(sizeBytes: number): Promise<FsFile | undefined> {
    const number = ++this.#lastNumber;
    this.#reservedBytes += sizeBytes;
    try {
      if (number === 1) await this.#fs.removeTree(this.#directory);
      await this.#fs.createDirectory(this.#directory);
      const leftBytes = (await this.#freeBytes(this.#directory)) - this.#reservedBytes;
      // Leave space for this member's next snapshot, which is about as large as the backup.
      if (leftBytes < sizeBytes + limits.backupFreeBytesMin)
        throw new Error("not enough free disk space for a temporary copy of the backup");
      const path = join(this.#directory, `${number}.tmp`);
      const file = await this.#fs.open(path, { access: "create", durable: true });
      await this.#fs.unlink(path);
      return this.#releasingOnClose(file, sizeBytes);
    } catch (error) {
      this.#reservedBytes -= sizeBytes;
      this.#log.warn(
        "could not write a temporary file for a client that downloads a backup slowly; compaction cannot free space until the download ends",
        {
          error,
        },
      );
      return undefined;
    }
  }

  #releasingOnClose(file: FsFile, sizeBytes: number): FsFile {
    return {
      write: (buffers, position, done) => file.write(buffers, position, done),
      read: (target, position) => file.read(target, position),
      size: () => file.size(),
      truncate: (bytes) => file.truncate(bytes),
      sync: () => file.sync(),
      close: () => {
        this.#reservedBytes -= sizeBytes;
        return file.close();
      },
    };
  }
}
