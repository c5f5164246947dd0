/** Presents the flat key space as a hierarchy, in which a separator divides keys into levels. */

import type { KeyValue, MetaStoreClient } from "../../client/index.ts";
import { type ByteString, EMPTY, keyAfter, prefixEnd, toBytes } from "../../lib/bytes.ts";
import { PageBounds } from "../../lib/page-bounds.ts";
import type { Connected } from "../framework/connected.ts";

/**
 * Number of keys that `ls` requests in its first page, and the minimum for later pages. It is
 * small because a page may consist of nested keys that are not shown.
 */
const PAGE_KEYS_MIN = 32;
const PAGE_KEYS_MAX = 5_000;
/** The limit for a caller that takes single entries, because it often stops after a screenful. */
const SHORT_PAGE_KEYS_MAX = 1_000;

/**
 * One item of a directory-like listing: a key, or a prefix such as `app/` that stands for all keys under it.
 */
export interface HierarchyEntry {
  readonly type: "key" | "prefix";
  readonly path: ByteString;
  /**
   * The revision at which the key was last modified. Undefined if this entry is a prefix rather than a key.
   */
  readonly modRevision?: number;
}

/** The part of the key space to show. */
export interface Levels {
  readonly prefix: ByteString;
  readonly separator: string;
  /**
   * How many levels to show below the prefix, or Infinity for all. Each separator in a key starts a new
   * level.
   */
  readonly depth: number;
}

/**
 * Returns the prefixes of `key` that extend the listed prefix and end with the separator, such as `a/` and
 * `a/b/` for `a/b/c`. Returns at most `depth` of them, shortest first.
 */
export function subPrefixesOf(key: ByteString, { prefix, separator, depth }: Levels): ByteString[] {
  const paths: ByteString[] = [];
  let end = key.indexOf(separator, prefix.length);
  for (; end >= 0 && paths.length < depth; end = key.indexOf(separator, end + 1)) {
    paths.push(key.slice(0, end + 1) as ByteString);
  }
  return paths;
}

/**
 * Lists the keys under a prefix at one revision, like a directory listing. Keys that are nested deeper than
 * the depth limit are represented by their common prefix, such as `app/`.
 */
export class Hierarchy {
  readonly #kv: MetaStoreClient["kv"];
  readonly #library: Connected["library"];
  readonly #levels: Levels;
  /** The revision that is listed. If it is 0, the first request sets it to the current revision. */
  revision: number;

  constructor({ client, library }: Pick<Connected, "client" | "library">, levels: Levels, revision = 0) {
    this.#kv = client.kv;
    this.#library = library;
    this.#levels = levels;
    this.revision = revision;
  }

  /**
   * Yields the keys and directory-like prefixes of the listing in key order.
   *
   * @param from - Keys that sort before this one are left out.
   */
  async *entries(from: ByteString = EMPTY): AsyncGenerator<HierarchyEntry> {
    for await (const page of this.pages(from, SHORT_PAGE_KEYS_MAX)) yield* page;
  }

  /**
   * Yields the entries in pages. If a page of keys ends under a prefix that is shown as one entry, the next request skips the
   * remaining keys under that prefix.
   */
  async *pages(from: ByteString = EMPTY, keysMax = PAGE_KEYS_MAX): AsyncGenerator<HierarchyEntry[]> {
    const whole = this.#library.prefix(toBytes(this.#levels.prefix));
    const bounds = new PageBounds(whole.key, whole.rangeEnd);
    let start = from > whole.key ? from : whole.key;
    let limit = PAGE_KEYS_MIN;
    for (;;) {
      const range = new this.#library.KeyRange(start, bounds.end);
      const page = await this.#kv.range(range, { keysOnly: true, limit, revision: this.revision });
      this.revision ||= page.header.revision;
      const entries = this.#entriesOf(page.kvs);
      const last = entries.at(-1);
      if (last !== undefined) {
        yield entries;
        start = last.type === "key" ? keyAfter(last.path) : prefixEnd(last.path);
        limit = Math.min(keysMax, entries.length * PAGE_KEYS_MIN);
      }
      if (!bounds.advance(page, start, last?.type === "prefix")) return;
    }
  }

  #entriesOf(kvs: readonly KeyValue[]): HierarchyEntry[] {
    const entries: HierarchyEntry[] = [];
    for (const { message } of kvs) {
      const last = entries.at(-1);
      if (last?.type === "prefix" && message.key.startsWith(last.path)) continue;
      const folded = subPrefixesOf(message.key, this.#levels)[this.#levels.depth - 1];
      entries.push(
        folded === undefined
          ? { type: "key", path: message.key, modRevision: message.modRevision }
          : { type: "prefix", path: folded },
      );
    }
    return entries;
  }
}
