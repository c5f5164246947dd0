/**
 * Records where the history begins. Without this record, the loss of the oldest files would look like their expiry, and
 * a query would present an incomplete result as the whole history.
 */

import { errorCode } from "../../lib/errors.ts";
import { readWhole, writeAtomically } from "../../lib/fs/file-operations.ts";
import type { ChangeDirectory } from "./directory.ts";
import type { ChangeDisk } from "./disk.ts";
import type { Expiry } from "./expiry.ts";
import type { ChangeFile } from "./file-format.ts";
import { endTimeMsOf } from "./merge.ts";

/** A member keeps the file outside the folder of the change log, so that deleting that folder leaves a gap too. */
export class HistoryStart {
  /** The changes up to this revision have expired, or were compacted while the log was off. */
  revision = 0;
  /** The end of the newest file that has expired or has found no space. If it is after the start, the changes up to it are a gap. */
  dropped = { revision: 0, timeMs: 0 };
  readonly #path: string;
  readonly #disk: ChangeDisk;
  readonly #upgrade: (text: string) => string;
  #newLogRevision = 0;
  /** The text of the file, or undefined until the file has been read. */
  #storedText: string | undefined;

  /** @param upgrade - Converts the text that an earlier release has stored, and returns any other text as it is. */
  constructor(path: string, disk: ChangeDisk, upgrade: (text: string) => string) {
    this.#upgrade = upgrade;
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

  /** Notes that the log does not keep a file. Only `sync` makes that durable. */
  noteDropped(file: ChangeFile): void {
    if (file.to > this.dropped.revision) this.dropped = { revision: file.to, timeMs: endTimeMsOf(file) };
  }

  /** Returns the commit time of a revision if the newest dropped file ended with it, and otherwise 0. */
  timeOf(revision: number): number {
    return revision === this.dropped.revision ? this.dropped.timeMs : 0;
  }

  /** Reads the file the first time, and writes it if it is out of date. Rejects with the error of the disk. */
  async sync(): Promise<void> {
    if (this.#storedText === undefined) await this.load();
    const text = `${this.revision} ${this.dropped.revision} ${Math.ceil(this.dropped.timeMs)}\n`;
    if (text === this.#storedText) return;
    await this.#disk.run((fs) => writeAtomically(fs, this.#path, Buffer.from(text)));
    this.#storedText = text;
  }

  /** Moves the start past the changes whose retention has ended, and deletes their files. */
  async expire(directory: ChangeDirectory, expiry: Expiry): Promise<void> {
    if (expiry.isExpired(this.dropped.timeMs)) this.advanceTo(this.dropped.revision);
    const files = directory.files.filter((file) => expiry.isExpired(endTimeMsOf(file)));
    for (const { to } of files) this.advanceTo(to);
    await this.discard(directory, files);
  }

  /** Deletes files without moving the start. */
  async discard(directory: ChangeDirectory, files: readonly ChangeFile[]): Promise<void> {
    for (const file of files) this.noteDropped(file);
    // On a full disk, the files must go first. A later call then records that.
    await this.sync().catch(() => undefined);
    await directory.remove(files);
  }

  /** Catches up with the file. Rejects with the error of the disk. */
  async load(): Promise<void> {
    try {
      const text = (await this.#disk.run((fs) => readWhole(fs, this.#path))).toString();
      // A corrupt file counts as 0, which reports every missing change as a gap.
      const [, start = 0, revision = 0, timeMs = 0] =
        /^(\d{1,16}) (\d{1,16}) (\d{1,16})\n$/.exec(this.#upgrade(text))?.map(Number) ?? [];
      this.advanceTo(start);
      if (revision > this.dropped.revision) this.dropped = { revision, timeMs };
      this.#storedText = text;
    } catch (error) {
      if (errorCode(error) !== "ENOENT") throw error;
      this.advanceTo(this.#newLogRevision);
      this.#storedText = "";
    }
  }
}
