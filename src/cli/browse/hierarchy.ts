/** Presents the flat key space as a hierarchy, in which a separator divides keys into levels. */

import type { MetaStoreClient } from "../../client/index.ts";
import { type ByteString, EMPTY, keyAfter, OPEN_END, prefixEnd, toBytes } from "../../lib/bytes.ts";
import type { Connected } from "../base-command.ts";
import { toJsonField } from "../output/escape.ts";
import type { JsonRecord } from "../output/json-records.ts";

/** Number of keys in the first request, and in a request that follows a large sub-prefix. */
const PAGE_KEYS_MIN = 32;
const PAGE_KEYS_MAX = 1_000;

/** A key, or a sub-prefix that stands for all keys that start with it. */
export interface HierarchyEntry {
  readonly type: "key" | "prefix";
  readonly path: ByteString;
  /** The revision of the last change. Only a key has one. */
  readonly modRevision?: number;
}

/** The part of the key space to show. */
export interface Levels {
  readonly prefix: ByteString;
  readonly separator: string;
  /** Number of levels below the prefix, or Infinity. */
  readonly depth: number;
}

/** Returns the sub-prefixes that contain `key`, from the shortest to the longest, and at most `depth`. */
export function subPrefixesOf(key: ByteString, { prefix, separator, depth }: Levels): ByteString[] {
  const paths: ByteString[] = [];
  let end = key.indexOf(separator, prefix.length);
  for (; end >= 0 && paths.length < depth; end = key.indexOf(separator, end + 1)) {
    paths.push(key.slice(0, end + 1) as ByteString);
  }
  return paths;
}

/** Lists the keys under a prefix at one revision, with the keys below the depth limit folded into sub-prefixes. */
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
   * Yields the entries in key order. A request that ends inside a sub-prefix is followed by one that starts
   * after that sub-prefix, so at most one page of each sub-prefix is read.
   *
   * @param from - Keys that sort before this one are left out.
   */
  async *entries(from: ByteString = EMPTY): AsyncGenerator<HierarchyEntry> {
    const { prefix, depth } = this.#levels;
    const whole = this.#library.prefix(toBytes(prefix));
    let start = from > whole.start ? from : whole.start;
    let limit = PAGE_KEYS_MIN;
    for (;;) {
      const range = new this.#library.KeyRange(start, whole.end);
      const page = await this.#kv.range(range, { keysOnly: true, limit, revision: this.revision });
      this.revision ||= page.header.revision;
      let last: HierarchyEntry | undefined;
      let count = 0;
      for (const { message } of page.kvs) {
        if (last?.type === "prefix" && message.key.startsWith(last.path)) continue;
        const folded = subPrefixesOf(message.key, this.#levels)[depth - 1];
        last =
          folded === undefined
            ? { type: "key", path: message.key, modRevision: message.modRevision }
            : { type: "prefix", path: folded };
        count++;
        yield last;
      }
      if (!page.more || last === undefined) return;
      start = last.type === "key" ? keyAfter(last.path) : prefixEnd(last.path);
      if (whole.end !== OPEN_END && start >= whole.end) return;
      limit = Math.min(PAGE_KEYS_MAX, count * PAGE_KEYS_MIN);
    }
  }
}

export function toEntryRecord({ type, path }: HierarchyEntry): JsonRecord {
  return { type, ...toJsonField(type, toBytes(path)) };
}
