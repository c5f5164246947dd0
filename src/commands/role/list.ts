/** Implements `metastore role list`, which lists all roles. */

import { ConnectedCommand, countText, toLine } from "../../cli/framework/index.ts";

export default class RoleList extends ConnectedCommand {
  static override summary = "List all roles.";
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o json",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(RoleList);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const names = await client.auth.roleList();
    if (out.format === "json") await out.json({ roles: names });
    else if (out.format === "jsonl") for (const role of names) await out.json({ role });
    else for (const name of names) await out.line(toLine(Buffer.from(name)));
    out.remark(countText(names.length, "role"));
  }
}
