/**
 * Lets commands read and write backups in S3 and with encryption. An encrypted backup is encoded like any other object.
 * One that is not encrypted is stored unchanged, so that etcd's tools can read it.
 */

import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { UsageError } from "../../../lib/errors.ts";
import { type Fs, NodeFs } from "../../../lib/fs/fs.ts";
import { limits } from "../../../lib/limits.ts";
import { takeStdin } from "../../framework/input/stdin.ts";
import type { Output } from "../../framework/output/output.ts";
import { ProgressLine } from "../../framework/terminal/progress.ts";
import { peek } from "./byte-streams.ts";
import {
  decodeStream,
  encodeStream,
  encodingOf,
  extensionOf,
  MAGIC_BYTES,
  notEncryptedError,
} from "./encoding.ts";
import { type Encryption, identitiesOf } from "./keys.ts";
import { type ObjectStore, ObjectStoreError } from "./object-store.ts";
import { type Location, openStore, parseLocation, type StoreOptions } from "./open-store.ts";

type Blocks = AsyncIterable<Uint8Array>;

/** The part of the server's class `BackupFile` that this module needs, since it may not import the server. */
interface BackupFileClass<File> {
  open(fs: Fs, path: string, signal?: AbortSignal): Promise<File>;
  ofPipe(
    fs: Fs,
    directory: string,
    piped: { name: string; blocks: Blocks; signal?: AbortSignal | undefined },
  ): Promise<File>;
}

export interface OpenBackupOptions extends Pick<StoreOptions, "env"> {
  /** The value of `--identity`. */
  readonly identity: readonly string[] | undefined;
  readonly out: Output;
  readonly signal?: AbortSignal;
}

/**
 * Opens the backup that a command line names: a path, an `s3://` URL, or "-" for stdin. It may be compressed or encrypted.
 * Anything but a plain file is first copied to the temporary directory. The caller verifies the backup and closes it.
 */
export async function openBackup<File extends { blocks(): Blocks; close(): Promise<void> }>(
  files: BackupFileClass<File>,
  text: string,
  options: OpenBackupOptions,
): Promise<File> {
  const { signal, out } = options;
  const fs = new NodeFs();
  const location = parseLocation(text);
  const identities = await identitiesOf(options);
  const name = text === "-" ? "stdin" : text;
  let file: File | undefined;
  let source: Blocks;
  if (text === "-") {
    const stdin = takeStdin();
    signal?.addEventListener("abort", () => stdin.destroy(), { once: true });
    source = stdin;
  } else if (location.bucket === undefined) {
    file = await files.open(fs, location.path, signal);
    source = file.blocks();
  } else {
    const { folder, key } = splitLocation(location);
    source = (await openStore(folder, { ...options, access: "read" })).get(key, signal);
  }
  try {
    const { start, blocks, close } = await peek(source, MAGIC_BYTES);
    const isEncoded = encodingOf(start) !== undefined;
    if (!isEncoded && (identities.length > 0 || file !== undefined)) {
      await close();
      if (identities.length > 0 || file === undefined) throw notEncryptedError(name);
      const plainFile = file;
      file = undefined;
      return plainFile;
    }
    const content = isEncoded
      ? decodeStream(blocks, { name, identities, sizeBytesMax: limits.decodedBackupBytesMax })
      : blocks;
    return await files.ofPipe(fs, tmpdir(), {
      name,
      blocks: showingProgress(out, "reading", content),
      signal,
    });
  } finally {
    await file?.close();
  }
}

/**
 * Returns the paths or URLs of the files in a directory or an S3 path that may be backups from `snapshot save --dir`. Returns
 * undefined if `text` names a single backup. S3 has no directories, so a URL without a trailing slash names an object unless
 * backups are found below it.
 */
export async function filesIn(text: string, signal?: AbortSignal): Promise<string[] | undefined> {
  const location = parseLocation(text);
  const { bucket, path } = location;
  if (bucket === undefined) {
    const fs = new NodeFs();
    if (text === "-" || (await fs.stat(path))?.kind !== "directory") return undefined;
    return (await fs.readDirectory(path)).map((name) => join(path, name));
  }
  const store = await openStore(location, { access: "read" });
  const mayBeObject = path !== "" && !text.endsWith("/");
  const urls = [];
  try {
    for (const name of (await sizesIn(store, "metastore-", signal)).keys()) urls.push(`${store.url}/${name}`);
  } catch (error) {
    // Reading one object does not need the permission to list.
    if (!(mayBeObject && error instanceof ObjectStoreError && error.reason === "denied")) throw error;
  }
  return mayBeObject && urls.length === 0 ? undefined : urls;
}

/** Returns what {@link filesIn} finds in the directory or S3 path of the backup `text`, or nothing if that cannot be listed. */
export async function filesBeside(text: string, signal?: AbortSignal): Promise<string[]> {
  if (text === "-") return [];
  return (await filesIn(`${dirname(text)}/`, signal).catch(() => undefined)) ?? [];
}

/** Lists the objects directly in a store. A listing also contains those in subfolders, which may be another cluster's. */
async function sizesIn(
  store: ObjectStore,
  prefix: string,
  signal?: AbortSignal,
): Promise<Map<string, number>> {
  const sizes = new Map<string, number>();
  for await (const { key, sizeBytes } of store.list(prefix, signal))
    if (!key.includes("/")) sizes.set(key, sizeBytes);
  return sizes;
}

/** Splits the location of an object into that of its store and its key. */
export function splitLocation({ bucket, path }: Location): {
  readonly folder: Location;
  readonly key: string;
} {
  if (bucket === undefined) return { folder: { bucket, path: dirname(path) }, key: basename(path) };
  if (path === "")
    throw new UsageError(`s3://${bucket} names no object`, `Use a URL such as s3://${bucket}/backup.snap.`);
  const slash = path.lastIndexOf("/");
  return { folder: { bucket, path: path.slice(0, Math.max(0, slash)) }, key: path.slice(slash + 1) };
}

/** The backups in an object store. It implements the server's interface `BackupStore`. */
export class StoredBackups {
  readonly url: string;
  /** What follows `.snap` in a generated name. */
  readonly extension: string;
  readonly encrypt: ((backup: Blocks) => Blocks) | undefined;
  readonly #store: ObjectStore;
  readonly #out: Output;

  constructor(store: ObjectStore, encryption: Encryption, out: Output) {
    this.url = store.url;
    this.extension = encryption.kind === "age" ? extensionOf(encryption) : "";
    this.#store = store;
    this.encrypt =
      encryption.kind === "age"
        ? (backup) => encodeStream(showingProgress(out, "encrypting", backup), encryption)
        : undefined;
    this.#out = out;
  }

  /** Stores a backup under a generated name, which no other backup has. */
  put(name: string, blocks: Blocks, signal?: AbortSignal): Promise<void> {
    return this.#store.put(name, showingProgress(this.#out, "writing", blocks), signal, true);
  }

  /** Stores a backup under a name that the user has chosen, and that an earlier backup may have. */
  replace(name: string, blocks: Blocks, signal?: AbortSignal): Promise<void> {
    return this.#store.put(name, showingProgress(this.#out, "writing", blocks), signal);
  }

  sizes(prefix: string, signal?: AbortSignal): Promise<Map<string, number>> {
    return sizesIn(this.#store, prefix, signal);
  }

  delete(name: string, signal?: AbortSignal): Promise<void> {
    return this.#store.delete(name, signal);
  }
}

async function* showingProgress(out: Output, label: string, blocks: Blocks): AsyncGenerator<Uint8Array> {
  const progress = new ProgressLine(out, label, { unit: "bytes" });
  try {
    for await (const block of blocks) {
      progress.advance(block.length);
      yield block;
    }
  } finally {
    progress.clear();
  }
}
