/** Rejects a filter or a time that the history of a store cannot answer. */

import { allKeys } from "../../client/index.ts";
import { ignoringGaps, type KeySet, keysIn } from "../../history/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { type Filter, firstChangeOf } from "../../undo/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { currentRevision } from "../framework/input/points.ts";
import type { PastStore } from "./past-store.ts";

/** @throws UsageError or CommandError if the server is etcd, and the filter needs what etcd does not record. */
export async function assertSupports(
  store: PastStore,
  { since, until, authors: by, note }: Filter,
): Promise<void> {
  const [stampFlag] =
    Object.entries({ since, until, by, note }).find(([, value]) => value !== undefined) ?? [];
  if (store.recorded !== undefined) {
    if (by === undefined && note === undefined) return;
    throw new UsageError(
      `cannot use --${by ? "by" : "note"}: recorded changes have no authors or notes, because etcd does not report them`,
      "select the changes with --since, --rev or a prefix instead",
    );
  }
  if (stampFlag === undefined || (await store.stamps.isSupported())) return;
  throw new CommandError(
    "UNIMPLEMENTED",
    exitCode.runtime,
    `cannot use --${stampFlag}: the server does not record times and authors, because it is etcd`,
    `add --changes with the directory of "${commandText("record")}", or select revisions with --rev A..B instead; "${commandText("log")}" lists them`,
  );
}

/**
 * Checks a time that decides what a command writes to some keys.
 * @throws CommandError (exit code 8) if their next change has no exact time, and so may have been made earlier.
 */
export async function assertCanSplitAt(
  store: PastStore,
  time: Date | undefined,
  keys: KeySet,
): Promise<void> {
  const { recorded } = store;
  if (recorded === undefined || time === undefined || time.getTime() >= Date.now()) return;
  const latest = await currentRevision(store.client, allKeys);
  const findLate = async () => {
    const revision = await recorded.revisionAt(time.getTime());
    if (revision === undefined) return undefined;
    const lateIn = async (keys: KeySet) => {
      const onMissing = ignoringGaps(
        "a change in a gap cannot be undone, whichever side of the time it is on",
      );
      const next = await firstChangeOf(store, { keys, from: revision + 1, to: latest }, onMissing);
      return next?.stamp.isTimeUpperBound && next;
    };
    // The exact time of any key's change proves that all further changes are later too.
    return (await lateIn(keysIn(allKeys))) && lateIn(keys);
  };
  if (!(await findLate())) return;
  // The changes of the last seconds get their times when they are saved.
  await recorded.waitFor(latest);
  const late = await findLate();
  if (!late) return;
  throw new CommandError(
    "OUT_OF_RANGE",
    exitCode.compacted,
    `cannot tell whether the changes from revision ${late.revision} on precede ${time.toISOString()}, because the recorder was stopped or behind; nothing was written`,
    `find the mistake with "${commandText("log")}", and use --rev instead of times: its revisions for undo, or the one before it for rollback`,
  );
}
