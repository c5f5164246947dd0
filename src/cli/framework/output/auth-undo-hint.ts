/** Makes the writes of a `user` or `role` command one entry of the list, and prints the command that undoes them. */

import type { Header } from "../../../client/index.ts";
import { randomText } from "../../../history/index.ts";
import { shownOperation } from "../../../lib/api/stamp.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { authIdOf } from "../../../undo/index.ts";
import type { Connected } from "../connected.ts";
import type { JsonRecord } from "./json-records.ts";
import type { Output } from "./output.ts";
import { type Hinting, hasJoinedBatch, leaveOutOfBatch, reportWrites } from "./undo-hint.ts";

/** The length of "1-" and the ten characters that make the ID of an operation unique. */
const OPERATION_LENGTH = 12;

export class AuthOperation {
  /**
   * The options for `connectToWrite`, which prefers the operation of a script or a batch. Nothing searches revisions for this
   * operation, so its ID needs no request for a later one than 1.
   */
  readonly options = { operation: `1-${randomText()}${randomText()}`.slice(0, OPERATION_LENGTH) };
  readonly #command: Hinting;
  readonly #out: Output;
  /** Undefined if the server has not recorded the operation. */
  #undoId: string | undefined;

  constructor(command: Hinting, out: Output) {
    this.#command = command;
    this.#out = out;
  }

  /** Waits for the command's first write. */
  async begin({ client, options: { operation } }: Connected, write: Promise<Header>): Promise<void> {
    // The write can end the client's own access, so this cannot be asked afterwards.
    const dropsOperations = client.maintenance.dropsOperations().catch(() => false);
    const { revision, timelineId } = await write;
    const isRecorded = operation !== undefined && Boolean(timelineId) && !(await dropsOperations);
    if (hasJoinedBatch(this.#command)) {
      // The change has no revision. The undo of the batch's operation names the entry, as does that of a script's.
      reportWrites(this.#command, this.#out, { operation, revisions: [], keyCount: 0, isOpen: isRecorded });
      if (isRecorded) this.#undoId = shownOperation(operation);
      else leaveOutOfBatch("the changes to users and roles");
    } else if (isRecorded && operation === this.options.operation)
      this.#undoId = authIdOf(revision, operation);
  }

  /** Prints the result in the selected format. The lines that have joined a batch print no hint of their own. */
  async report(record: JsonRecord, ...lines: string[]): Promise<void> {
    const [out, undoId] = [this.#out, this.#undoId];
    if (out.isJson) return await out.json({ ...record, ...(undoId && { undoId }) });
    for (const line of lines) await out.line(line);
    if (undoId !== undefined && !hasJoinedBatch(this.#command))
      out.notice(`To undo this: ${commandText("undo", undoId)}`);
  }
}
