/** Lists the keys that continue a partly typed key, one path segment at a time. */

import { between, fromKey, type MetaStoreClient } from "../../../client/index.ts";
import { type ByteString, prefixEnd } from "../../../lib/bytes.ts";
import { parseKey } from "../input/keys.ts";
import { keyText } from "../output/escape.ts";
import type { Candidate } from "./expectation.ts";

const CANDIDATES_MAX = 500;
const PAGE_KEYS = 100;
const SLASH = 0x2f;

/**
 * Returns the keys that start with `typed`, each cut off after the next slash. They are written as `ls`
 * prints them. The keys below a segment are skipped, so a large subtree costs one request. The list
 * is cut short soon after it reaches `CANDIDATES_MAX` entries.
 */
export async function keyCandidates(
  client: Pick<MetaStoreClient, "kv">,
  typed: string,
): Promise<Candidate[]> {
  // The cursor may be in the middle of an escape. The caller drops the candidates that do not continue it.
  const stem = typed.replace(/\\(x[\da-f]?)?$/, "");
  const typedBytes = parseKey(stem);
  const end = after(typedBytes);
  const segments: Buffer[] = [];
  for (let start: Buffer | undefined = typedBytes; start !== undefined;) {
    const isFull = segments.length >= CANDIDATES_MAX;
    const range = end === undefined ? fromKey(start) : between(start, end);
    // A serializable read needs no quorum.
    const options = { keysOnly: true, serializable: true, limit: isFull ? 1 : PAGE_KEYS };
    const { kvs, more } = await client.kv.range(range, options);
    for (const { key } of kvs) {
      const slash = key.indexOf(SLASH, typedBytes.length);
      const segment = slash < 0 ? key : key.subarray(0, slash + 1);
      if (!segments.at(-1)?.equals(segment)) segments.push(segment);
    }
    start = more ? nextStart(segments, typedBytes.length) : undefined;
    if (start !== undefined && end !== undefined && start.compare(end) >= 0) break;
  }
  return segments.map((segment) => ({
    value: stem + keyText(segment.subarray(typedBytes.length)),
    isPartial: segment.at(-1) === SLASH,
  }));
}

/**
 * Returns the start key of the next range request that lists keys for shell completion, or undefined if no
 * further request is needed.
 */
function nextStart(segments: readonly Buffer[], typedLength: number): Buffer | undefined {
  const [first, last] = [segments[0]!, segments.at(-1)!];
  if (segments.length < CANDIDATES_MAX) {
    const isSubtree = last.length > typedLength && last.at(-1) === SLASH;
    return isSubtree ? after(last) : Buffer.concat([last, Buffer.of(0)]);
  }
  // The shell inserts the common prefix of the candidates. If the list is cut short, it must still include
  // a key outside that prefix, or the shell would insert text that some keys do not have.
  let common = 0;
  while (common < first.length && first[common] === last[common]) common++;
  return after(last.subarray(0, common));
}

/** Returns the first key after all keys that start with `bytes`, or undefined if there is none. */
function after(bytes: Buffer): Buffer | undefined {
  const end = prefixEnd(bytes.toString("latin1") as ByteString);
  return end === "\0" || end === "" ? undefined : Buffer.from(end, "latin1");
}
