/** Implements `metastore edit`, which changes a value in the user's editor. */

import { Flags } from "@oclif/core";
import { editKey } from "../cli/browse/index.ts";
import { ConnectedCommand, keyArg, noteFlag, toJsonField } from "../cli/index.ts";
import { UsageError } from "../lib/errors.ts";

export default class Edit extends ConnectedCommand {
  static override summary = "Change a value in your editor.";
  static override description =
    `Opens the value in $VISUAL, $EDITOR or vi. The result is stored only if the key has not changed in the meantime; otherwise the exit code is 6. After any failure, the edited text stays in a private file that the error names.

The key keeps its lease, and a missing key is created. An emptied file cancels the edit. If the value did not end with a newline, the final newline that most editors add is removed.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> /config/app.yaml",
    'VISUAL="code --wait" <%= config.bin %> <%= command.id %> /config/app.yaml',
  ];
  static override args = { key: keyArg };
  static override flags = {
    "keep-newline": Flags.boolean({ description: "Store the file exactly as the editor saved it." }),
    message: noteFlag,
  };
  /** `metastore edit` handles signals itself, because it must not exit before the user's editor does. */
  static override readonly isService = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Edit);
    const out = this.outputFor(flags);
    if (args.key.length === 0) throw new UsageError("the key is empty", "specify a key of at least one byte");
    const configured = process.env["VISUAL"] || process.env["EDITOR"];
    if (!configured && !(process.stdin.isTTY && out.isTerminal)) {
      throw new UsageError(
        "neither VISUAL nor EDITOR is set, and the default editor needs a terminal",
        "set EDITOR, or store the value with put",
      );
    }
    const editor = configured || (process.platform === "win32" ? "notepad" : "vi");
    const connected = await this.connect(flags);
    const revision = await editKey(connected, args.key, { editor, keepsNewline: flags["keep-newline"] });
    if (out.isJson)
      return out.json({ ...toJsonField("key", args.key), changed: revision !== undefined, revision });
    if (revision === undefined) return out.notice("The value was not changed.");
    await out.line("OK");
    out.remark(`rev ${revision}`);
  }
}
