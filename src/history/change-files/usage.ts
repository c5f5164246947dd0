/** Estimates which keys take the space of a change log, from the indexes of a sample of its files. */

import type { ByteString } from "../../lib/bytes.ts";
import { commonFolderOf } from "../index.ts";
import type { ChangeDirectory } from "./directory.ts";
import type { BlockEntry, ChangeFile } from "./file-format.ts";

const FILE_SAMPLES = 48;
const BLOCK_SAMPLES = 32;
/** The share of the log from which a prefix is named. */
const SHARE_MIN = 0.1;

export interface PrefixUsage {
  /** A key, or a prefix that ends with a slash. */
  readonly prefix: ByteString;
  /** It excludes the longer prefixes that are listed too. */
  readonly sizeBytes: number;
}

/** Returns the longest prefixes that take a large share, the largest first. An unreadable file is left out. */
export async function largestPrefixes(
  directory: ChangeDirectory,
  files: readonly ChangeFile[],
): Promise<PrefixUsage[]> {
  const counts = new Map<ByteString, number>();
  const add = (prefix: ByteString, count: number) => counts.set(prefix, (counts.get(prefix) ?? 0) + count);
  for (const file of sampleOf(files, FILE_SAMPLES, ({ sizeBytes }) => sizeBytes)) {
    const entries = await directory.read(file, (reader) => reader.index()).catch(() => []);
    for (const { keyMin, keyMax } of sampleOf(entries, BLOCK_SAMPLES, storedBytesOf))
      add(keyMin === keyMax ? keyMin : commonFolderOf(keyMin, keyMax), 1);
  }
  const totalBytes = files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const largest: PrefixUsage[] = [];
  for (let length = Math.max(0, ...[...counts.keys()].map((prefix) => prefix.length)); length > 0; length--) {
    for (const [prefix, count] of counts) {
      if (prefix.length !== length) continue;
      const [share, shorter] = [count / (FILE_SAMPLES * BLOCK_SAMPLES), prefix.slice(0, -1)];
      counts.delete(prefix);
      if (share >= SHARE_MIN) largest.push({ prefix, sizeBytes: Math.round(share * totalBytes) });
      else add(commonFolderOf(shorter, shorter), count);
    }
  }
  return largest.sort((left, right) => right.sizeBytes - left.sizeBytes);
}

function storedBytesOf({ extent, values = [] }: BlockEntry): number {
  return values.reduce((sum, part) => sum + part.extent[1], extent[1]);
}

/** Returns the items at evenly spaced positions of their total size. A large item appears several times. */
function sampleOf<Item>(items: readonly Item[], count: number, sizeOf: (item: Item) => number): Item[] {
  const step = items.reduce((sum, item) => sum + sizeOf(item), 0) / count;
  const sample: Item[] = [];
  let end = 0;
  for (const item of items) {
    end += sizeOf(item);
    while ((sample.length + 0.5) * step < end) sample.push(item);
  }
  return sample;
}
