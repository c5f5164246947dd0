/** Makes the writes of a `user` or `role` command one entry of the list, and prints the command that undoes them. */

import type { Header, MetaStoreClient } from "../../../client/index.ts";
import { randomText } from "../../../history/index.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { authIdOf } from "../../../undo/index.ts";
import { scriptOperation } from "../operation.ts";
import { batchFlags } from "../running-batch.ts";
import type { JsonRecord } from "./json-records.ts";
import type { Output } from "./output.ts";

/** The length of "1-" and the ten characters that make the ID of an operation unique. */
const OPERATION_LENGTH = 12;

export class AuthOperation {
  /** The undo of a script's operation names the entry, whose ID depends on the script's first change. */
  readonly #scriptOperation = scriptOperation();
  /** The options for the command's client. Nothing searches revisions for this operation, so its ID needs no request for a later one than 1. */
  readonly options = {
    operation: this.#scriptOperation ?? `1-${randomText()}${randomText()}`.slice(0, OPERATION_LENGTH),
  };
  /** Undefined if the server has not recorded the operation. */
  #undoId: string | undefined;

  /** Waits for the command's first write. */
  async begin(client: MetaStoreClient, write: Promise<Header>): Promise<void> {
    // The write can end the client's own access, so this cannot be asked afterwards.
    const dropsOperations = client.maintenance.dropsOperations().catch(() => false);
    const { revision, timelineId } = await write;
    if (timelineId && !(await dropsOperations) && this.#scriptOperation === undefined)
      this.#undoId = authIdOf(revision, this.options.operation);
  }

  /** Prints the result in the selected format. The lines of a batch print no hint of their own. */
  async report(out: Output, record: JsonRecord, ...lines: string[]): Promise<void> {
    const undoId = this.#undoId;
    if (out.isJson) return await out.json({ ...record, ...(undoId && { undoId }) });
    for (const line of lines) await out.line(line);
    if (undoId !== undefined && batchFlags() === undefined)
      out.notice(`To undo this: ${commandText("undo", undoId)}`);
  }
}
