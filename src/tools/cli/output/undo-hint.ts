/** Prints the command that undoes what a command has written. */

import type { Header } from "../../../client/index.ts";
import { secretBytes } from "../../../lib/secure-random.ts";
import { type ChangeSetSpan, changeSetId } from "../../../undo/index.ts";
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

/** The notes of range deletions without `-m`. They make such a deletion a change set of its own, even if its author has just written the keys. */
export const deletionNotes = { prefix: "del --prefix", range: "del --range" };

/** What the lines of a batch have written. */
interface Batch {
  /** The note of the lines that have none. It keeps the writes of the author's other processes out of the batch's change set. */
  readonly defaultNote: string;
  readonly notes: Set<string | undefined>;
  writes?: Writes;
  /** A line that has written, whose hints have the connection flags of the batch. */
  command?: Hinting;
}

let batch: Batch | undefined;

/** Returns the note of a `put`, `del` or `txn`, given the value of its flag `-m`. */
export function noteFor(message: string | undefined): string | undefined {
  return message ?? batch?.defaultNote;
}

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

/** Prints the hint if a command has written several keys. In a batch, one hint at the end covers all lines. */
export function reportWrites(
  command: Hinting & { readonly argv: readonly string[] },
  out: Output,
  note: string | undefined,
  writes: Writes | undefined,
): void {
  if (writes === undefined) return;
  if (batch === undefined || command.argv.some((word) => connectionFlag.test(word))) {
    if (writes.keyCount > 1) printUndoHint(command, out, writes);
    return;
  }
  batch.notes.add(note);
  batch.writes = joined(batch.writes, writes);
  batch.command = command;
}

/** Runs the lines of a batch, and then prints the hint for what they have written, even if a line has failed. */
export async function withBatchHint(out: Output, runLines: () => Promise<void>): Promise<void> {
  const running: Batch = { defaultNote: `batch ${secretBytes(3).toString("hex")}`, notes: new Set() };
  batch = running;
  try {
    await runLines();
  } finally {
    batch = undefined;
    const { command, notes, writes } = running;
    // The lines of each note are a change set of their own, and no single ID selects them all.
    if (command !== undefined && notes.size === 1 && writes?.keyCount !== 1)
      printUndoHint(command, out, writes);
    else if (command !== undefined && notes.size > 1 && !out.isJson)
      out.notice(
        withProgramName(
          command.hintFor(`This batch wrote with ${notes.size} notes. To undo a part: metastore undo`),
        ),
      );
  }
}
