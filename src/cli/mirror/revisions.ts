/** Writes the source's revisions to the destination of a running mirror, in order. */

import { failureOf, type MetaStoreError, op } from "../../client/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { inBatches, sizeBytesOf } from "../../plan/index.ts";
import { isTooLarge } from "../framework/errors/error-report.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { ExplainedError } from "../framework/errors/explained-error.ts";
import { quotedKey } from "../framework/output/escape.ts";
import type { Clusters } from "./clusters.ts";
import type { DestinationGuard, Write } from "./guard.ts";

/**
 * An error after which `mirror` compares both clusters again and continues (except with `--once`), such as a
 * disconnected watch. Failed requests use other error classes.
 */
export class Interruption extends CommandError {
  constructor(message: string) {
    super("UNAVAILABLE", exitCode.unavailable, message, "run the mirror again to complete the copy");
  }
}

export interface Revision {
  readonly revision: number;
  readonly writes: readonly Write[];
}

interface Destination {
  readonly clusters: Clusters;
  readonly guard: DestinationGuard;
  readonly note: string;
}

/**
 * Writes revisions of the source in order. A transaction holds whole revisions, unless a revision is too large.
 *
 * @param onSplit - Called for a revision that is too large for one transaction, before its parts are written.
 */
export function writeRevisions(
  destination: Destination,
  revisions: readonly Revision[],
  signal: AbortSignal,
  onSplit: (revision: Revision) => void,
): Promise<void> {
  const writePart = (part: readonly Write[]) =>
    commit(destination, part, signal).catch((error: MetaStoreError) => {
      if (part.length > 1 || !isTooLarge(error)) throw error;
      throw new ExplainedError(error, {
        why: `the destination rejected key ${quotedKey(toBytes(part[0]!.key))}`,
      });
    });
  const sizeOf = ({ writes }: Revision) => writes.reduce((sum, write) => sum + sizeBytesOf(write), 0);
  return inBatches(failureOf, revisions, sizeOf, async (batch) => {
    // A transaction may write a key only once, so it gets the last change of each key.
    const last = new Map(batch.flatMap(({ writes }) => writes.map((each) => [each.key, each] as const)));
    const writes = [...last.values()];
    await commit(destination, writes, signal).catch((error: MetaStoreError) => {
      if (batch.length > 1 || !(error.etcdCode === "tooManyOps" || isTooLarge(error))) throw error;
      if (writes.length > 1) onSplit(batch[0]!);
      return inBatches(failureOf, writes, sizeBytesOf, writePart);
    });
  });
}

async function commit(
  { clusters, guard, note }: Destination,
  writes: readonly Write[],
  signal: AbortSignal,
): Promise<void> {
  signal.throwIfAborted();
  if (writes.length === 0) return;
  const conditions = writes.map(({ key }) => guard.isUntouched(key));
  const operations = writes.map(({ key, after }) =>
    after === undefined ? op.delete(toBytes(key)) : op.put(toBytes(key), toBytes(after)),
  );
  // The signal prevents a transaction that waits for a connection from reaching a replaced destination.
  const committed = clusters.destination.txn({ if: conditions, then: operations }, { signal, note });
  guard.track(writes, committed);
  // The guard stops the mirror if the cause is another client, and not a late write of the mirror.
  if (!(await committed).succeeded) throw new Interruption("a key was changed at the destination");
}
