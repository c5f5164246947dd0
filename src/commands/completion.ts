/** Implements `metastore completion`, which prints a completion script and serves that script's requests. */

import { setImmediate as nextLoopIteration } from "node:timers/promises";
import { Args, Flags } from "@oclif/core";
import {
  complete,
  completionScripts,
  formatReply,
  type Shell,
  shells,
  splitLine,
} from "../cli/framework/completion/index.ts";
import { BaseCommand } from "../cli/framework/index.ts";

export default class Completion extends BaseCommand {
  static override summary = "Print a script that enables tab completion in a shell.";
  static override description =
    `Completes commands, flags, flag values, contexts and the keys in the cluster, one path segment at a time. Add the example for your shell to its startup file.

Completion never asks for a password, and gives up on a cluster after 2s, or after the duration in METASTORE_COMPLETE_TIMEOUT. Keys that contain control characters or are not valid UTF-8 are not offered.`;
  static override examples = [
    'eval "$(<%= config.bin %> <%= command.id %> bash)"',
    'eval "$(<%= config.bin %> <%= command.id %> zsh)"',
    "<%= config.bin %> <%= command.id %> fish | source",
    "<%= config.bin %> <%= command.id %> powershell | Out-String | Invoke-Expression",
  ];
  static override args = {
    shell: Args.string({
      required: true,
      ignoreStdin: true,
      options: [...shells],
      description: "The shell.",
    }),
  };
  static override flags = {
    reply: Flags.boolean({ hidden: true, description: "Print the candidates for METASTORE_COMPLETE_LINE." }),
  };
  protected override exitsOnBrokenPipe = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Completion);
    const out = this.outputFor(flags);
    const shell = args.shell as Shell;
    if (!flags.reply) return out.bytes(completionScripts[shell]);
    const { METASTORE_COMPLETE_LINE: text = "", METASTORE_COMPLETE_WORD: replaced = "" } = process.env;
    const line = splitLine(text, shell, process.env);
    const definitions = await this.config.loadFull();
    await out.bytes(formatReply(shell, await complete(definitions, line, process.env), line, replaced));
    // A finished request counts as active until its callback returns.
    await nextLoopIteration();
    // An exiting process waits for its thread pool, so a stuck DNS lookup or file read would block the shell.
    if (process.getActiveResourcesInfo().some((name) => /^(GetAddrInfoReqWrap|FSReqPromise)$/.test(name)))
      process.kill(process.pid, "SIGKILL");
  }
}
