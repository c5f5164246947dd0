/** Prints the command that undoes what a command has written. */

import type { Header } from "../../../client/index.ts";
import { type ChangeSetSpan, changeSetId } from "../../../lib/undo/index.ts";
import { withProgramName } from "../program-name.ts";
import type { Output } from "./output.ts";

/** The transactions of one command, or of one batch. They have the same author and note. */
export interface Writes extends ChangeSetSpan {
  readonly transactionCount: number;
  readonly keyCount: number;
  /** False for etcd, which records no authors. */
  readonly hasStamps: boolean;
}

interface Hinting {
  hintFor(text: string): string;
}

/** The flags with which a line of a batch writes to another cluster, or as another author, than the batch does. */
const connectionFlag = /^(-C|--(context|endpoints|user|cert)\b)/;

/** The writes of the running batch by their notes, or undefined outside a batch. */
let batchWrites: Map<string | undefined, { readonly command: Hinting; readonly writes: Writes }> | undefined;

/** Adds a transaction that has written `keyCount` keys. */
export function withTransaction(
  writes: Writes | undefined,
  header: Header,
  keyCount: number,
): Writes | undefined {
  if (keyCount === 0) return writes;
  const { revision, timelineId } = header;
  return joined(writes, {
    from: revision,
    to: revision,
    transactionCount: 1,
    keyCount,
    hasStamps: timelineId !== undefined,
  });
}

function joined(earlier: Writes | undefined, later: Writes): Writes {
  if (earlier === undefined) return later;
  return {
    ...later,
    from: earlier.from,
    transactionCount: earlier.transactionCount + later.transactionCount,
    keyCount: earlier.keyCount + later.keyCount,
  };
}

/** Returns the ID that selects exactly these writes, or undefined if no ID does. */
export function undoIdOf(writes: Writes | undefined): string | undefined {
  if (writes === undefined) return undefined;
  // Without stamps, an ID would also select the writes of other clients in between.
  const isExact = writes.hasStamps || writes.to - writes.from + 1 === writes.transactionCount;
  return isExact ? changeSetId(writes) : undefined;
}

/** Prints the hint on stderr. JSON output has the revision or the ID in a field instead. */
export function printUndoHint(command: Hinting, out: Output, writes: Writes | undefined): void {
  const id = undoIdOf(writes);
  if (id !== undefined && !out.isJson)
    out.notice(withProgramName(command.hintFor(`To undo this: metastore undo ${id}`)));
}

/** Prints the hint if a command has written several keys. In a batch, one hint at the end covers all lines with the same note. */
export function reportWrites(
  command: Hinting & { readonly argv: readonly string[] },
  out: Output,
  note: string | undefined,
  writes: Writes | undefined,
): void {
  if (writes === undefined) return;
  const hasOwnConnection = command.argv.some((word) => connectionFlag.test(word));
  if (batchWrites !== undefined && !hasOwnConnection)
    batchWrites.set(note, { command, writes: joined(batchWrites.get(note)?.writes, writes) });
  else if (writes.keyCount > 1) printUndoHint(command, out, writes);
}

/** Runs the lines of a batch, and then prints the hints for what they have written, even if a line has failed. */
export async function withBatchHints(out: Output, runLines: () => Promise<void>): Promise<void> {
  const collected: typeof batchWrites = new Map();
  batchWrites = collected;
  try {
    await runLines();
  } finally {
    batchWrites = undefined;
    // The last writes have to be undone first.
    for (const { command, writes } of [...collected.values()].reverse())
      if (writes.keyCount > 1) printUndoHint(command, out, writes);
  }
}
