/** Reads a chain, and verifies each object before it yields any of that object's content. */

import type { ArchivedEntry } from "../../codec/index.ts";
import { assert } from "../../lib/assert.ts";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { Catalog, RestorableChain } from "./catalog.ts";
import {
  type ChainObject,
  damaged,
  decodeEntries,
  decodeManifest,
  type Manifest,
  type OpenedObject,
  openObject,
  type Point,
} from "./format.ts";
import { isObjectMissing, type ObjectStore } from "./store/index.ts";

/** Number of objects that are downloaded ahead of the one in use. */
const READ_AHEAD_OBJECTS = 3;

/** Number of a chain's last objects that {@link highestRevision} tries to open. */
const CONFIRMING_OBJECTS_MAX = 3;

/** A checkpoint directly follows the entry with its index. */
export type LogEvent =
  | { readonly kind: "entries"; readonly entries: readonly ArchivedEntry[] }
  | ({ readonly kind: "checkpoint" } & Point);

export interface ChainReaderOptions {
  readonly store: ObjectStore;
  readonly chain: RestorableChain;
  /** The secret keys. Empty for an archive that was written with `--plaintext`. */
  readonly identities: readonly string[];
  readonly signal?: AbortSignal | undefined;
  /** Called after each object, with the stored size of the objects that have been read and of the whole chain. */
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

/**
 * Both generators throw StorageFailure for a missing, corrupt, truncated, swapped or foreign object, UsageError for a
 * wrong key, and ObjectStoreError if the store fails.
 */
export class ChainReader {
  readonly #options: ChainReaderOptions;
  #doneBytes = 0;
  /** The value that the first part of the base has instead of a predecessor. The log must start with it too. */
  #secret: string | undefined;
  #manifest: Partial<Manifest> | undefined;

  constructor(options: ChainReaderOptions) {
    this.#options = options;
  }

  /** The content of the manifest, once `base` has ended. */
  get manifest(): Partial<Manifest> {
    return this.#manifest ?? {};
  }

  /** Yields the bytes of the base. */
  async *base(): AsyncGenerator<Uint8Array> {
    const { parts, manifest } = this.#options.chain.restorable;
    for await (const { object, body } of this.#linked([...parts, manifest]))
      if (object.kind === "part") yield body;
      else this.#manifest = decodeManifest(body);
  }

  /** Yields the entries and checkpoints after the base, as far as the catalog found the chain intact. Start `base` first. */
  async *log(): AsyncGenerator<LogEvent> {
    assert(this.#secret !== undefined, "the log of a chain is read before its base");
    const { start, segments, head, manifest } = this.#options.chain.restorable;
    // A caller that needs only the start of the base has not reached the manifest.
    if (this.#manifest === undefined) this.#manifest = decodeManifest((await this.#open(manifest))!.body);
    let nextIndex = start.index + 1;
    for await (const { object, body } of this.#linked(head === undefined ? segments : [...segments, head])) {
      const firstIndex = object.kind === "head" ? object.lastIndex + 1 : object.firstIndex;
      const entries = decodeEntries(body, firstIndex);
      if (entries?.length !== object.lastIndex - firstIndex + 1)
        throw damaged(`${this.#locationOf(object)} does not contain the entries that its name states`);
      entries.splice(0, nextIndex - firstIndex);
      // The number of entries that precede the checkpoint. It is negative if an earlier object had the checkpoint.
      const count = object.point.index - nextIndex + 1;
      nextIndex = object.lastIndex + 1;
      if (count > 0) yield { kind: "entries", entries: entries.splice(0, count) };
      if (count >= 0) yield { kind: "checkpoint", ...object.point };
      if (entries.length > 0) yield { kind: "entries", entries };
    }
  }

  /** Yields the contents of objects, each of which must refer to the one before it. A bridge has the timeline's secret instead. */
  async *#linked<T extends ChainObject>(objects: readonly T[]): AsyncGenerator<{ object: T; body: Buffer }> {
    const { chain, onProgress } = this.#options;
    const ahead: Promise<OpenedObject | undefined>[] = [];
    let previous = this.#secret;
    for (const [at, object] of objects.entries()) {
      for (const next of objects.slice(at + ahead.length, at + 1 + READ_AHEAD_OBJECTS)) {
        const opening = this.#open(next);
        // A failure matters only if the caller reads that far.
        opening.catch(() => undefined);
        ahead.push(opening);
      }
      const opened = await ahead.shift();
      this.#secret ??= opened?.previous;
      const expected = object.kind === "bridge" ? this.manifest.timelineSecret : (previous ?? this.#secret);
      if (opened !== undefined && opened.previous !== expected)
        throw damaged(
          `${this.#locationOf(object)} does not follow the object before it, so one of them is foreign`,
        );
      previous = opened?.digest;
      this.#doneBytes += object.sizeBytes;
      onProgress?.(this.#doneBytes, chain.sizeBytes);
      yield { object, body: opened?.body ?? Buffer.alloc(0) };
    }
  }

  /** Returns undefined for a head that a running archiver has replaced since the listing. */
  async #open(object: ChainObject): Promise<OpenedObject | undefined> {
    const { store, identities, signal } = this.#options;
    try {
      return await openObject({ url: store.url, key: object.key }, store.get(object.key, signal), identities);
    } catch (error) {
      if (!isObjectMissing(error)) throw error;
      if (object.kind === "head") return undefined;
      throw damaged(`${this.#locationOf(object)} is missing`);
    }
  }

  #locationOf({ key }: ChainObject): string {
    return `${this.#options.store.url}/${key}`;
  }
}

/**
 * Returns the highest revision in any chain, above which a restored cluster starts even if a clock is wrong. Anyone who can
 * write to the store can choose a name, so a revision counts only if its object can be decrypted and was written under that name.
 *
 * @param onIgnored - Called for the highest revision that does not count, if it exceeds the result.
 */
export async function highestRevision(
  { chains }: Catalog,
  { store, identities, signal }: Pick<ChainReaderOptions, "store" | "identities" | "signal">,
  onIgnored: (revision: number, reason: string) => void,
): Promise<number> {
  const highestFirst = (objects: readonly ChainObject[]) =>
    objects
      .filter((object) => object.kind !== "part")
      // No cluster could start above a revision near the limit.
      .filter(({ point }) => point.revision < limits.restoredRevisionMax / 2)
      .sort((left, right) => right.point.revision - left.point.revision);
  const candidates = chains.flatMap(({ objects }) => highestFirst(objects).slice(0, CONFIRMING_OBJECTS_MAX));
  let ignored: { revision: number; reason: string } | undefined;
  let confirmed = 0;
  for (const { key, point } of highestFirst(candidates)) {
    try {
      await openObject({ url: store.url, key }, store.get(key, signal), identities);
      confirmed = point.revision;
      break;
    } catch (error) {
      // A running archiver replaces its head, and removes expired chains.
      if (isObjectMissing(error)) continue;
      if (!(error instanceof StorageFailure || error instanceof UsageError)) throw error;
      ignored ??= { revision: point.revision, reason: error.message };
    }
  }
  if (ignored !== undefined && ignored.revision > confirmed) onIgnored(ignored.revision, ignored.reason);
  return confirmed;
}
