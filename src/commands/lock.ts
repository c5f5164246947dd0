/** Implements `metastore lock`, which holds a lock while a command runs or until it is interrupted. */

import { keyArgument, keyText } from "../cli/framework/index.ts";
import { HolderCommand, holderFlags, holderHelp, nameText, splitCommand } from "../cli/scripting/index.ts";

export default class Lock extends HolderCommand {
  static override summary = "Run a command while holding a lock.";
  static override usage = "lock NAME [--ttl <duration>] [--wait <duration>] [-- COMMAND [ARG...]]";
  static override description =
    `Waits for the lock, runs COMMAND and releases the lock. Without COMMAND, prints the holder's key and holds the lock until it is interrupted. Contenders acquire the lock in the order of their arrival, and share their queue with "etcdctl lock".

${holderHelp}`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> deploy -- ./deploy.sh",
    "<%= config.bin %> <%= command.id %> nightly --wait 0 --ttl 30s -- ./backup.sh",
    "<%= config.bin %> <%= command.id %> maintenance",
  ];
  static override args = {
    name: keyArgument({
      required: true,
      description: "Name of the lock. Its contenders are the keys under NAME/.",
    }),
  };
  static override flags = holderFlags;

  protected override async execute(): Promise<void> {
    const { own, command } = splitCommand(this.argv, Lock);
    const { args, flags } = await this.parse(Lock, own);
    const name = nameText(args.name);
    await this.hold(flags, {
      name,
      title: `the lock ${JSON.stringify(name)}`,
      command,
      acquire: (client, options) => client.lock(name, options),
      print: (out, { key, token }) =>
        out.isJson ? out.record({ key, fence: token }) : out.line(keyText(Buffer.from(key))),
    });
  }
}
