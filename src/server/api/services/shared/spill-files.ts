import { join } from "node:path";
import type { Fs, FsFile } from "../../../../lib/fs/fs.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Logger } from "../../../../lib/logger.ts";

/**
 * Where the rest of a backup waits for a client that is slower than our disk. A file has no name once it is open: it is gone
 * with the backup, and with the process.
 */
export class BackupSpace {
  readonly #fs: Fs;
  readonly #directory: string;
  readonly #freeBytes: (path: string) => Promise<number>;
  readonly #log: Logger;
  /** What those that are open may come to take. */
  #promisedBytes = 0;
  #lastNumber = 0;

  /** `directory`: its own; what an earlier run has left there is removed with the first file. */
  constructor(fs: Fs, directory: string, freeBytes: (path: string) => Promise<number>, log: Logger) {
    this.#fs = fs;
    this.#directory = directory;
    this.#freeBytes = freeBytes;
    this.#log = log;
  }

  /**
   * A file for about so many bytes. Undefined where the disk has no room for it: the log and the snapshots of this member need
   * theirs, and without a file a backup still works.
   */
  async open(sizeBytes: number): Promise<FsFile | undefined> {
    const number = ++this.#lastNumber;
    this.#promisedBytes += sizeBytes;
    try {
      if (number === 1) await this.#fs.removeTree(this.#directory);
      await this.#fs.createDirectory(this.#directory);
      const leftBytes = (await this.#freeBytes(this.#directory)) - this.#promisedBytes;
      // The next snapshot of this member takes as much as the backup.
      if (leftBytes < sizeBytes + limits.backupFreeBytesMin) throw new Error("too little space is free");
      const path = join(this.#directory, `${number}.tmp`);
      const file = await this.#fs.open(path, { access: "create", durable: true });
      await this.#fs.unlink(path);
      return this.#returning(file, sizeBytes);
    } catch (error) {
      this.#promisedBytes -= sizeBytes;
      this.#log.warn(
        "a backup is read slowly and cannot wait on the disk: until it ends, compaction frees nothing",
        {
          error,
        },
      );
      return undefined;
    }
  }

  #returning(file: FsFile, sizeBytes: number): FsFile {
    return {
      write: (buffers, position, done) => file.write(buffers, position, done),
      read: (target, position) => file.read(target, position),
      size: () => file.size(),
      truncate: (bytes) => file.truncate(bytes),
      sync: () => file.sync(),
      close: () => {
        this.#promisedBytes -= sizeBytes;
        return file.close();
      },
    };
  }
}
