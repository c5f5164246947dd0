/** Prints the command that undoes what a command has written. The lines of a batch share one operation and one hint. */

import type { Span } from "../../../lib/api/change-query.ts";
import { shownOperation, storedOperation } from "../../../lib/api/stamp.ts";
import { commandTextFor, type Invocation } from "../../../lib/text/command-text.ts";
import { undoIdOf as idOf, type Writes, withRevision } from "../../../plan/index.ts";
import { operationVariable } from "../operation.ts";
import type { Output } from "./output.ts";

export type { Writes };

export interface Hinting {
  invocation(): Invocation;
}

/** The flags with which a line of a batch chooses its own cluster. */
const clusterFlag = /^(-C|--(context|config|endpoints)\b)/;
/** The flags with which a line of a batch writes as another author than the batch does. */
const authorFlag = /^--(user|cert)\b/;

/** What the lines of a batch have written. */
interface Batch {
  /** True once a line has determined `operation`, which stays undefined with etcd. */
  isStarted: boolean;
  operation: string | undefined;
  readonly revisions: Span[];
  keyCount: number;
  isOpen: boolean;
  /** The latest line that has joined. */
  line?: Hinting;
  /** The line whose connection flags the hint has. If possible, they are those of the batch. */
  hinting?: Hinting;
  /** Descriptions of the changes that belong to no operation. */
  readonly leftOut: Set<string>;
  /** Number of lines that have joined but not reported their writes, for example because they have failed. */
  unreportedCount: number;
}

let batch: Batch | undefined;

/** Makes a command's writes a part of the running batch. Returns undefined outside a batch, and for a line that chooses its own cluster. */
export function joinBatch(
  command: Hinting & { readonly argv: readonly string[] },
): Pick<Batch, "isStarted" | "operation"> | undefined {
  if (batch === undefined || command.argv.some((word) => clusterFlag.test(word))) return undefined;
  batch.line = command;
  if (batch.hinting === undefined || !command.argv.some((word) => authorFlag.test(word)))
    batch.hinting = command;
  batch.unreportedCount++;
  return batch;
}

/** Returns whether a command is a line that has joined the running batch. */
export function hasJoinedBatch(command: Hinting): boolean {
  return batch?.line === command;
}

/** Makes the running batch, if there is one, name a change that its undo cannot take back. */
export function leaveOutOfBatch(change: string): void {
  batch?.leftOut.add(change);
}

/** Describes one transaction that has written `keyCount` keys. */
export function writesAt(operation: string | undefined, revision: number, keyCount: number): Writes {
  return { operation, revisions: keyCount === 0 ? [] : withRevision([], revision), keyCount };
}

/** Returns the ID to print for a command's writes. In the operation of a script or of a batch, that is the ID of the whole operation. */
export function undoIdOf(writes: Writes | undefined): string | undefined {
  const id = idOf(writes);
  return id !== undefined && isShared(writes?.operation) ? shownOperation(writes.operation) : id;
}

function isShared(operation: string | undefined): operation is string {
  const shared = [process.env[operationVariable], batch?.operation].map(
    (each) => each && storedOperation(each),
  );
  return operation !== undefined && shared.includes(storedOperation(operation));
}

/** Prints the hint on stderr. JSON output has the revision or the ID in a field instead. */
export function printUndoHint(command: Hinting, out: Output, writes: Writes | undefined): void {
  const id = undoIdOf(writes);
  if (id === undefined || out.isJson) return;
  const subject = isShared(writes?.operation) ? "the whole operation" : "this";
  out.notice(`To undo ${subject}: ${commandTextFor(command.invocation(), "undo", id)}`);
}

/** Prints the hint if a command may have written several keys. In a batch, one hint at the end covers all lines that have joined it. */
export function reportWrites(command: Hinting, out: Output, writes: Writes | undefined): void {
  const { revisions = [], keyCount = 0, isOpen = false } = writes ?? {};
  if (batch?.line !== command) {
    if (keyCount > 1 || isOpen) printUndoHint(command, out, writes);
    return;
  }
  batch.unreportedCount--;
  batch.keyCount += keyCount;
  batch.isOpen ||= isOpen;
  for (const { from, to } of revisions) {
    const adjacent = batch.revisions.at(-1)?.to === from - 1 ? batch.revisions.pop() : undefined;
    batch.revisions.push({ from: adjacent?.from ?? from, to });
  }
}

/** Runs the lines of a batch, and then prints the hint for what they have written, even if a line has failed. */
export async function withBatchHint(out: Output, runLines: () => Promise<void>): Promise<void> {
  const running: Batch = {
    isStarted: false,
    operation: undefined,
    revisions: [],
    keyCount: 0,
    isOpen: false,
    unreportedCount: 0,
    leftOut: new Set(),
  };
  batch = running;
  try {
    await runLines();
  } finally {
    batch = undefined;
    running.isOpen ||= running.keyCount > 0 && running.unreportedCount > 0;
    if (running.leftOut.size > 0 && undoIdOf(running) !== undefined && !out.isJson)
      out.notice(`No undo takes back ${new Intl.ListFormat("en").format(running.leftOut)}.`);
    if (running.hinting !== undefined) reportWrites(running.hinting, out, running);
  }
}
