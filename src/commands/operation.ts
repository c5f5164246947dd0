/** Implements `metastore operation`, which prints an ID with which a script groups its writes. */

import { CommandError, ConnectedCommand, exitCode } from "../cli/framework/index.ts";
import { startOperation } from "../cli/framework/operation.ts";
import { noOperationsText, shownOperation } from "../lib/api/stamp.ts";

export default class Operation extends ConnectedCommand {
  static override summary = "Print an ID that groups the writes of a script.";
  static override description =
    `Export the ID as METASTORE_OPERATION. The keys that later commands of the same author write are then one change set, and "metastore undo ID" takes back exactly those writes. undo and rollback start operations of their own, and the keys of lock and elect belong to none.

The command writes nothing, and needs no permission for any key. An operation does not have to be ended. Get a new ID for each run of the script. etcd records no operations.`;
  static override examples = ["<%= config.bin %> <%= command.id %>"];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Operation);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const operation = await startOperation(client);
    if (operation === undefined)
      throw new CommandError(
        "UNIMPLEMENTED",
        exitCode.runtime,
        (await client.maintenance.dropsOperations()) ? noOperationsText.upgrade : noOperationsText.etcd,
        "write the keys with one batch or import, which prints how to undo them",
      );
    const id = shownOperation(operation);
    if (out.isJson) await out.json({ id });
    else await out.line(id);
  }
}
