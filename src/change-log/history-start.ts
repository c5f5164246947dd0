/**
 * Records where the history begins. Without this record, the loss of the oldest files would look like their expiry, and
 * a query would present an incomplete result as the whole history.
 */

import { errorCode } from "../lib/errors.ts";
import { readWhole, writeAtomically } from "../lib/fs/file-operations.ts";
import type { ChangeDirectory } from "./directory.ts";
import type { ChangeDisk } from "./disk.ts";
import type { ChangeFile } from "./file-format.ts";

/** A member keeps the file outside the folder of the change log, so that deleting that folder leaves a gap too. */
export class HistoryStart {
  /** The changes up to this revision were given up on purpose, or were compacted while the log was off. */
  revision = 0;
  readonly #path: string;
  readonly #disk: ChangeDisk;
  #newLogRevision = 0;
  /** The revision in the file, or undefined until the file has been read. */
  #storedRevision: number | undefined;

  constructor(path: string, disk: ChangeDisk) {
    this.#path = path;
    this.#disk = disk;
  }

  /** @param newLogRevision - The start of a log that has no such file, because it has only now been turned on. */
  open(newLogRevision: number): Promise<void> {
    this.#newLogRevision = newLogRevision;
    return this.sync();
  }

  /** Moves the start forwards. Only `sync` makes that durable. */
  advanceTo(revision: number): void {
    this.revision = Math.max(this.revision, revision);
  }

  /** Reads the file the first time, and writes it if the start has moved. Rejects with the error of the disk. */
  async sync(): Promise<void> {
    if (this.#storedRevision === undefined) {
      const storedRevision = await this.read();
      this.advanceTo(storedRevision ?? this.#newLogRevision);
      this.#storedRevision = storedRevision ?? -1;
    }
    const { revision } = this;
    if (revision === this.#storedRevision) return;
    await this.#disk.run((fs) => writeAtomically(fs, this.#path, Buffer.from(`${revision}\n`)));
    this.#storedRevision = revision;
  }

  /** Deletes files that are too old or too much, so that the history starts after them. */
  async discard(directory: ChangeDirectory, files: readonly ChangeFile[]): Promise<void> {
    for (const { to } of files) this.advanceTo(to);
    // On a full disk, the files must go first. A later call then records the start.
    await this.sync().catch(() => undefined);
    await directory.remove(files);
    await directory.removeNewer(({ to }) => to <= this.revision);
  }

  /** Returns the revision in the file, or undefined if there is no file. */
  async read(): Promise<number | undefined> {
    try {
      const text = (await this.#disk.run((fs) => readWhole(fs, this.#path))).toString();
      // A corrupt file counts as 0, which reports every missing change as a gap.
      return /^\d{1,16}\n$/.test(text) ? Number(text) : 0;
    } catch (error) {
      if (errorCode(error) === "ENOENT") return undefined;
      throw error;
    }
  }
}
