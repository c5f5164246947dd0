/** An object store in a directory. An object is a file with mode 0600, and the slashes in its key are subdirectories. */

import { opendir, rmdir, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import {
  createDirectoryDurably,
  removeDurably,
  renameDurably,
  rewriteDirectory,
  writeFully,
} from "../../../lib/fs/file-operations.ts";
import { errorCode, type Fs } from "../../../lib/fs/fs.ts";
import { secretBytes } from "../../../lib/secure-random.ts";
import { inBatches } from "./byte-streams.ts";
import {
  assertValidKey,
  compareKeys,
  type ObjectStore,
  ObjectStoreError,
  type StoredObject,
} from "./object-store.ts";

/** Matches the name of a file that is being written, or that a killed process has left. Such a file is not an object. */
const TEMPORARY_SUFFIX = /\.[0-9a-f]{8}\.part$/;
/** Size of one read or write. Each write is synced, because one large sync would stall a member on the same disk. */
const TRANSFER_BYTES = 1 << 20;

export class DirectoryStore implements ObjectStore {
  readonly url: string;
  readonly #fs: Fs;

  constructor(fs: Fs, directory: string) {
    this.#fs = fs;
    this.url = directory.replace(/(?<=.)\/+$/, "");
  }

  /** Creates the directory if it is missing. No other method does, so that a volume that was unmounted is noticed. */
  async create(): Promise<void> {
    await this.#attempt("create", this.url, () => createDirectoryDurably(this.#fs, this.url));
  }

  async put(key: string, body: Uint8Array | AsyncIterable<Uint8Array>, signal?: AbortSignal): Promise<void> {
    const path = this.#pathOf(key);
    const suffix = `.${secretBytes(4).toString("hex")}.part`;
    const temporary = path + suffix;
    const attempt = <T>(work: () => Promise<T>): Promise<T> => this.#attempt("write", path, work, signal);
    const file = await attempt(async () => {
      await this.#assertExists("write", path);
      // The rename would replace a device or a pipe.
      if (((await this.#fs.stat(path))?.kind ?? "file") !== "file")
        throw new ObjectStoreError(
          "failed",
          `cannot write ${path}: it is not a regular file`,
          "Choose another path.",
        );
      await this.#fs.createDirectory(dirname(path));
      return await this.#fs.open(temporary, { access: "create" });
    });
    try {
      try {
        let position = 0;
        for await (const batch of inBatches(body, TRANSFER_BYTES)) {
          await attempt(() => writeFully(file, [batch], position).then(() => file.sync()));
          position += batch.length;
        }
      } finally {
        await this.#attempt("write", path, () => file.close());
      }
      await attempt(async () => {
        await renameDurably(this.#fs, temporary, path);
        // An earlier put may have created a subdirectory and then failed to sync its parent.
        for (const directory of this.#parentsOf(key)) await rewriteDirectory(this.#fs, directory + suffix);
      });
    } catch (error) {
      await this.#fs.unlink(temporary).catch(() => undefined);
      throw error;
    }
  }

  async *get(key: string, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
    const path = this.#pathOf(key);
    const attempt = <T>(work: () => Promise<T>): Promise<T> => this.#attempt("read", path, work, signal);
    const file = await attempt(() => this.#fs.open(path, { access: "read" }));
    try {
      const sizeBytes = await attempt(() => file.size());
      for (let position = 0; position < sizeBytes; position += TRANSFER_BYTES) {
        const block = Buffer.allocUnsafe(Math.min(TRANSFER_BYTES, sizeBytes - position));
        yield block.subarray(0, await attempt(() => file.read(block, position)));
      }
    } finally {
      await file.close();
    }
  }

  async *list(prefix: string, signal?: AbortSignal): AsyncGenerator<StoredObject> {
    const objects: StoredObject[] = [];
    const visit = async (folder: string): Promise<void> => {
      for (const name of await this.#namesIn(join(this.url, folder))) {
        signal?.throwIfAborted();
        const key = folder + name;
        // Only root can read lost+found, which is in every directory that is the root of an ext4 volume.
        if (TEMPORARY_SUFFIX.test(name) || key === "lost+found") continue;
        if (!key.startsWith(prefix) && !prefix.startsWith(`${key}/`)) continue;
        const found = await this.#fs.stat(join(this.url, key));
        if (found?.kind === "directory") await visit(`${key}/`);
        else if (found?.kind === "file" && key.startsWith(prefix))
          objects.push({ key, sizeBytes: found.sizeBytes });
      }
    };
    await this.#attempt(
      "list",
      this.url,
      () => visit("").then(() => this.#assertExists("list", this.url)),
      signal,
    );
    yield* objects.sort((left, right) => compareKeys(left.key, right.key));
  }

  async delete(key: string, signal?: AbortSignal): Promise<void> {
    const path = this.#pathOf(key);
    const remove = async (): Promise<void> => {
      await this.#assertExists("delete", path);
      if ((await this.#fs.stat(path))?.kind !== "file") return;
      // Callers rely on the order of deletions. Another process may have removed the directory already.
      await removeDurably(this.#fs, path).catch(ignoreMissing);
    };
    await this.#attempt("delete", path, remove, signal);
    // A directory that remains is harmless.
    for (const directory of this.#parentsOf(key)) await removeIfUnused(directory).catch(() => undefined);
  }

  #pathOf(key: string): string {
    assertValidKey(this.url, key);
    return join(this.url, key);
  }

  /** Returns the subdirectories of the store that contain an object, innermost first. */
  #parentsOf(key: string): string[] {
    const parent = dirname(key);
    return parent === "." ? [] : [join(this.url, parent), ...this.#parentsOf(parent)];
  }

  async #namesIn(directory: string): Promise<string[]> {
    return (await this.#fs.readDirectory(directory).catch(ignoreMissing)) ?? [];
  }

  async #assertExists(operation: string, path: string): Promise<void> {
    if ((await this.#fs.stat(this.url))?.kind === "directory") return;
    throw new ObjectStoreError(
      "storeMissing",
      `cannot ${operation} ${path}: there is no directory ${this.url}`,
      "Check the path, and that its volume is mounted.",
    );
  }

  /** Runs file operations, and converts an error of the operating system. */
  async #attempt<T>(
    operation: string,
    path: string,
    work: () => Promise<T>,
    signal?: AbortSignal,
  ): Promise<T> {
    signal?.throwIfAborted();
    try {
      return await work();
    } catch (error) {
      signal?.throwIfAborted();
      const code = errorCode(error);
      if (code === undefined) throw error;
      const message = `cannot ${operation} ${path}: ${(error as Error).message}`;
      if (code === "ENOENT" && operation === "read") {
        await this.#assertExists(operation, path);
        throw new ObjectStoreError(
          "objectMissing",
          `cannot read ${path}: the file does not exist`,
          "Check the path.",
        );
      }
      if (code === "EACCES" || code === "EPERM" || code === "EROFS")
        throw new ObjectStoreError("denied", message, `Give this user access to ${this.url}.`);
      throw new ObjectStoreError("failed", message, "Check the path, the disk and its free space.");
    }
  }
}

/**
 * Removes a directory that has at most temporary files. A concurrent put may fail as a result, but it cannot lose an object,
 * because `rmdir` fails if one has appeared.
 */
async function removeIfUnused(directory: string): Promise<void> {
  const temporaries: string[] = [];
  for await (const { name } of await opendir(directory)) {
    if (!TEMPORARY_SUFFIX.test(name)) return;
    temporaries.push(name);
  }
  for (const name of temporaries) await unlink(join(directory, name));
  await rmdir(directory);
}

function ignoreMissing(error: unknown): undefined {
  if (errorCode(error) !== "ENOENT" && errorCode(error) !== "ENOTDIR") throw error;
  return undefined;
}
