/** Implements `metastore user list`, which lists all users. */

import { ConnectedCommand, countText, toLine } from "../../cli/framework/index.ts";

export default class UserList extends ConnectedCommand {
  static override summary = "List all users.";
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o json",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(UserList);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    const names = await client.auth.userList();
    if (out.format === "json") await out.json({ users: names });
    else if (out.format === "jsonl") for (const user of names) await out.json({ user });
    else for (const name of names) await out.line(toLine(Buffer.from(name)));
    out.remark(countText(names.length, "user"));
  }
}
