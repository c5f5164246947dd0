/**
 * The files of a change log. The directory is the only record of which files exist, so there is no manifest that could
 * disagree with it. A file appears by a rename after it has been synced.
 */

import { join } from "node:path";
import { errorCode } from "../../lib/errors.ts";
import { createDirectoryDurably, writeFully } from "../../lib/fs/file-operations.ts";
import { LaterFormatError } from "../../lib/later-format.ts";
import type { Logger } from "../../lib/logger.ts";
import type { ChangeDisk } from "./disk.ts";
import { type ChangeFile, DamagedFileError, FILE_SUFFIX, fileNameOf } from "./file-format.ts";
import { ChangeFileReader, type EarlierReaderOf } from "./file-reader.ts";
import type { StoredChange } from "./types.ts";

const TEMPORARY_SUFFIX = ".tmp";

/** A file that is being written, and that is not part of the log yet. */
export interface TemporaryFile {
  readonly sizeBytes: number;
  append(buffers: readonly Uint8Array[]): Promise<void>;
}

/** A file was not written, because the store needs the disk's free space. */
export class NoSpaceError extends Error {
  override readonly message = "the disk has too little free space";
}

/** Returns a view of `target` that rejects with NoSpaceError instead of growing beyond `sizeBytesMax`. */
export function withSizeLimit(target: TemporaryFile, sizeBytesMax: number): TemporaryFile {
  return {
    get sizeBytes() {
      return target.sizeBytes;
    },
    async append(buffers) {
      if (buffers.reduce((sum, { length }) => sum + length, target.sizeBytes) > sizeBytesMax)
        throw new NoSpaceError();
      await target.append(buffers);
    },
  };
}

type Mask = (changes: readonly StoredChange[]) => Promise<readonly StoredChange[]>;

export interface DirectoryOptions {
  readonly earlierReaderOf: EarlierReaderOf;
  /** If true, temporary and corrupt files are left to the process that writes the directory. */
  readonly isReadOnly?: boolean;
  /** Drops the values that must not be copied to a new file. */
  readonly mask?: Mask;
}

/** Methods reject with the error of the disk, unless they say otherwise. */
export class ChangeDirectory {
  readonly path: string;
  readonly disk: ChangeDisk;
  readonly mask: Mask;
  readonly #log: Logger;
  readonly #isReadOnly: boolean;
  #files: readonly ChangeFile[] = [];
  /** The names of the temporary files that are in use, each with a promise that resolves when its use ends. */
  readonly #temporaryNames = new Map<string, Promise<void>>();
  #temporaryCount = 0;
  /** The intact files that are not in `files`, by name, each with its first revision. Only a request to forget deletes them. */
  readonly #ignored = new Map<string, number>();
  readonly #earlierReaderOf: EarlierReaderOf;
  /** Set once a scan has found a file of a later release. */
  laterFormat: LaterFormatError | undefined;
  readonly #unreadable = new WeakSet<ChangeFile>();

  constructor(
    path: string,
    disk: ChangeDisk,
    log: Logger,
    { earlierReaderOf, isReadOnly = false, mask = async (changes) => changes }: DirectoryOptions,
  ) {
    this.#earlierReaderOf = earlierReaderOf;
    this.#isReadOnly = isReadOnly;
    this.path = path;
    this.disk = disk;
    this.mask = mask;
    this.#log = log;
  }

  /** The files in the order of their last revisions. Their spans can overlap. The list is replaced whenever it changes. */
  get files(): readonly ChangeFile[] {
    return this.#files;
  }

  /** Returns false if the disk has failed to read a file, and `verify` has not succeeded since. */
  readonly isReadable = (file: ChangeFile): boolean => !this.#unreadable.has(file);

  get isEmpty(): boolean {
    return this.#files.length + this.#ignored.size === 0;
  }

  get sizeBytes(): number {
    return this.#files.reduce((sum, file) => sum + file.sizeBytes, 0);
  }

  /** Brings the list of files up to date with the disk, and removes what a crash has left. */
  async scan(): Promise<void> {
    // A file that is added during the scan is not in this list, and therefore cannot look deleted.
    const listed = this.#files;
    const names = new Set(await this.disk.run((fs) => fs.readDirectory(this.path)).catch(emptyIfMissing));
    for (const name of this.#ignored.keys()) if (!names.delete(name)) this.#ignored.delete(name);
    for (const file of listed) if (!names.delete(fileNameOf(file))) this.#dropMissing(file);
    for (const name of names) {
      if (name.endsWith(FILE_SUFFIX)) await this.#adopt(name);
      else if (name.endsWith(TEMPORARY_SUFFIX) && !this.#temporaryNames.has(name)) await this.#unlink(name);
    }
  }

  /**
   * Adds a file with the bytes that `write` appends. If anything fails, the log stays as it was.
   *
   * @param isVerified - Whether to read the whole file back first, because its bytes come from elsewhere.
   */
  async add(write: (target: TemporaryFile) => Promise<void>, isVerified = false): Promise<ChangeFile> {
    const name = `${++this.#temporaryCount}${TEMPORARY_SUFFIX}`;
    const path = join(this.path, name);
    const ended = Promise.withResolvers<void>();
    this.#temporaryNames.set(name, ended.promise);
    try {
      await this.#writeTemporary(path, write);
      const reader = await ChangeFileReader.open(this.disk, path, this.#earlierReaderOf);
      await (isVerified ? reader.verify() : Promise.resolve()).finally(() => reader.close());
      await this.#setIgnoredAside(fileNameOf(reader.file));
      await this.disk.run((fs) => fs.rename(path, join(this.path, fileNameOf(reader.file))));
      this.#insert(reader.file);
      await this.disk.run((fs) => fs.syncDirectory(this.path));
      return reader.file;
    } catch (error) {
      this.disk.cleanUp((fs) => fs.removeTree(path));
      throw error;
    } finally {
      this.#temporaryNames.delete(name);
      ended.resolve();
    }
  }

  /** Resolves once each file that is being written now has either been added or been deleted. */
  async waitForPendingFiles(): Promise<void> {
    await Promise.all(this.#temporaryNames.values());
    // The deletion of an abandoned file is only queued.
    await this.disk.run(async () => undefined);
  }

  /** Deletes files durably. If that fails, the next scan finds them again. */
  async remove(files: readonly ChangeFile[]): Promise<void> {
    const listed = files.filter((file) => this.#files.includes(file));
    if (listed.length === 0) return;
    this.#files = this.#files.filter((file) => !listed.includes(file));
    if (this.#isReadOnly) return;
    for (const file of listed) await this.#unlink(fileNameOf(file));
    await this.disk.run((fs) => fs.syncDirectory(this.path));
  }

  /**
   * Deletes abandoned temporary files, and the files that begin before `revision` and are not in `files`. That list lacks the
   * files that could not be read or deleted.
   */
  async removeUnlisted(revision: number): Promise<void> {
    const names = await this.disk.run((fs) => fs.readDirectory(this.path)).catch(emptyIfMissing);
    const listed = new Set(this.#files.map(fileNameOf));
    const unwanted = names.filter((name) =>
      name.endsWith(TEMPORARY_SUFFIX)
        ? !this.#temporaryNames.has(name)
        : !listed.has(name) && (this.#ignored.get(name) ?? Number.parseInt(name, 10)) < revision,
    );
    for (const name of unwanted) {
      await this.#unlink(name);
      this.#ignored.delete(name);
    }
    if (unwanted.length > 0) await this.disk.run((fs) => fs.syncDirectory(this.path));
  }

  /** Reads a whole file back. It rejects as `read` does. */
  async verify(file: ChangeFile): Promise<void> {
    await this.read(file, (reader) => reader.verify());
    this.#unreadable.delete(file);
  }

  /**
   * Calls `use` with a reader of `file`. If the file turns out to be damaged or missing, it leaves the list before this rejects.
   * A caller that still finds the file in the list has therefore met a failure that may pass.
   */
  async read<T>(file: ChangeFile, use: (reader: ChangeFileReader) => Promise<T>): Promise<T> {
    let reader: ChangeFileReader | undefined;
    try {
      reader = await ChangeFileReader.open(
        this.disk,
        join(this.path, fileNameOf(file)),
        this.#earlierReaderOf,
        file,
      );
      return await use(reader);
    } catch (error) {
      if (reader === undefined && errorCode(error) === "ENOENT") this.#dropMissing(file);
      if (errorCode(error) === "EIO" || errorCode(error) === "EACCES") this.#unreadable.add(file);
      if (reader?.isDamaged && this.#files.includes(file)) {
        this.#reportDamage(fileNameOf(file), error);
        await this.remove([file]).catch(() => undefined);
      }
      throw error;
    } finally {
      reader?.close();
    }
  }

  async #writeTemporary(path: string, write: (target: TemporaryFile) => Promise<void>): Promise<void> {
    const { disk } = this;
    // The directory may have been deleted since the last scan.
    if (this.#files.length === 0 || (await disk.run((fs) => fs.stat(this.path))) === undefined)
      await disk.run((fs) => createDirectoryDurably(fs, this.path));
    const handle = await disk.run((fs) => fs.open(path, { access: "create" }));
    const target = {
      sizeBytes: 0,
      async append(buffers: readonly Uint8Array[]): Promise<void> {
        await disk.run(() => writeFully(handle, buffers, target.sizeBytes));
        for (const { length } of buffers) target.sizeBytes += length;
      },
    };
    try {
      await write(target);
      await disk.run(() => handle.sync());
    } finally {
      disk.cleanUp(() => handle.close());
    }
  }

  /** Frees a name if an ignored file has it. */
  async #setIgnoredAside(name: string): Promise<void> {
    const from = this.#ignored.get(name);
    if (from === undefined) return;
    const otherName = name.replace(FILE_SUFFIX, `.ignored${FILE_SUFFIX}`);
    await this.disk.run((fs) => fs.rename(join(this.path, name), join(this.path, otherName)));
    this.#ignored.set(otherName, from).delete(name);
  }

  async #adopt(name: string): Promise<void> {
    if (this.#files.some((file) => fileNameOf(file) === name)) return;
    const path = join(this.path, name);
    try {
      const reader = await ChangeFileReader.open(this.disk, path, this.#earlierReaderOf);
      reader.close();
      if (fileNameOf(reader.file) === name) this.#insert(reader.file);
      else this.#ignore(name, reader.file.from, `its name should be ${fileNameOf(reader.file)}`);
    } catch (error) {
      if (error instanceof LaterFormatError) {
        this.laterFormat = error;
        this.#ignore(name, Number.parseInt(name, 10), error.message);
      }
      // One unreadable file must not hide the others. It is a gap until a later scan can read it.
      if (!(error instanceof DamagedFileError)) return;
      this.#reportDamage(name, error);
      await this.#unlink(name);
    }
  }

  #ignore(name: string, from: number, reason: string): void {
    this.#ignored.set(name, from);
    this.#log.warn("keeping a file of the change log that cannot be used", {
      path: join(this.path, name),
      reason,
    });
  }

  #insert(added: ChangeFile): void {
    const others = this.#files.filter(
      (file) => file.to !== added.to || fileNameOf(file) !== fileNameOf(added),
    );
    this.#files = [...others, added].sort(
      (left, right) =>
        left.to - right.to || right.from - left.from || (left.generation ?? 0) - (right.generation ?? 0),
    );
  }

  #dropMissing(file: ChangeFile): void {
    if (!this.#files.includes(file)) return;
    this.#log.warn("a file of the change log has disappeared", { path: join(this.path, fileNameOf(file)) });
    this.#files = this.#files.filter((other) => other !== file);
  }

  #reportDamage(name: string, error: unknown): void {
    const fields = { path: join(this.path, name), reason: (error as Error).message };
    this.#log.warn("deleting a corrupt file of the change log", fields);
  }

  async #unlink(name: string): Promise<void> {
    if (!this.#isReadOnly) await this.disk.run((fs) => fs.removeTree(join(this.path, name)));
  }
}

function emptyIfMissing(error: unknown): string[] {
  if (errorCode(error) === "ENOENT") return [];
  throw error;
}
