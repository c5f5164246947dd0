/** Finds the last change of each key that `diff` lists, with its author. */

import type { Difference } from "../../client/index.ts";
import type { JsonStamp } from "../../lib/rest/stamp.ts";
import type { Connected } from "../base-command.ts";
import { bytesOf, changesBytesMax } from "./revision-summary.ts";
import { StampReader } from "./stamp-reader.ts";

/** The revision and stamp of a key's last change between two states. */
type LastChange = JsonStamp & { readonly revision: number };

/** Memory for the differences that wait for their stamps, in bytes. */
const batchBytesMax = 16 * changesBytesMax;

/**
 * Yields each difference with its last change, which is undefined with etcd and unless `isWanted`. The
 * revision of a deletion can be found only by replaying the history, so the differences are handled in
 * large batches after a small first one.
 */
export async function* withLastChanges(
  connected: Connected,
  differences: AsyncIterable<Difference>,
  { isWanted, ...revisions }: { readonly from: number; readonly to: number; readonly isWanted: boolean },
): AsyncGenerator<readonly [Difference, LastChange | undefined], void, undefined> {
  const stamps = new StampReader(connected.client);
  const complete = async (batch: readonly Difference[]) => {
    const isKnown = isWanted && batch.length > 0 && (await stamps.isSupported());
    const versions = isKnown ? await lastVersions(connected, batch, revisions) : [];
    const found = await stamps.read(versions);
    const byKey = new Map(versions.map(({ key, revision }, index) => [key, { revision, ...found[index] }]));
    return batch.map((difference) => [difference, byKey.get(difference.key)] as const);
  };
  let [batch, bytes, bytesMax]: [Difference[], number, number] = [[], 0, changesBytesMax];
  for await (const difference of differences) {
    batch.push(difference);
    bytes += bytesOf(difference);
    if (bytes < bytesMax) continue;
    yield* await complete(batch);
    [batch, bytes, bytesMax] = [[], 0, batchBytesMax];
  }
  yield* await complete(batch);
}

async function lastVersions(
  { client, library }: Connected,
  batch: readonly Difference[],
  { from, to }: { readonly from: number; readonly to: number },
): Promise<{ key: Buffer; revision: number }[]> {
  const newerOf = ({ before, after }: Difference) => (from < to ? after : before);
  const deleted = batch.filter((difference) => !newerOf(difference)).map(({ key }) => key);
  const deletions = new Map(deleted.map((key) => [key.toString("latin1"), 0]));
  if (deleted.length > 0) {
    const range = library.between(deleted[0]!, Buffer.concat([deleted.at(-1)!, Buffer.of(0)]));
    const options = { from: Math.min(from, to) + 1, to: Math.max(from, to), only: "delete" } as const;
    try {
      for await (const { kv, revision } of client.changes(range, options))
        if (deletions.has(kv.message.key)) deletions.set(kv.message.key, revision);
    } catch (error) {
      // The differences are still correct, but an earlier deletion of a key may not be its last one.
      if (!(error instanceof library.CompactedError)) throw error;
      deletions.clear();
    }
  }
  return batch.flatMap((difference) => {
    const { key } = difference;
    const revision = newerOf(difference)?.modRevision ?? deletions.get(key.toString("latin1"));
    return revision ? [{ key, revision }] : [];
  });
}
