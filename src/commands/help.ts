/** Implements `metastore help`, which shows the help for a command or lists the exit codes. */

import { Args } from "@oclif/core";
import { BaseCommand, commandNotFound, exitCodeMeanings, showHelp } from "../cli/framework/index.ts";

export default class HelpCommand extends BaseCommand {
  static override summary = "Show help for a command, or list the exit codes.";
  static override examples = [
    "<%= config.bin %> <%= command.id %> put",
    "<%= config.bin %> <%= command.id %> lease grant",
    "<%= config.bin %> <%= command.id %> exit-codes",
  ];
  static override args = {
    topic: Args.string({
      ignoreStdin: true,
      multiple: true,
      description: "A command, a command group such as lease, or exit-codes.",
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(HelpCommand);
    const out = this.outputFor(flags);
    const words = (args.topic ?? []) as unknown as string[];
    if (words[0] === "exit-codes") {
      const rows = exitCodeMeanings.map(([code, meaning]) => [String(code), meaning]);
      await out.table(["CODE", "MEANING"], rows);
      return;
    }
    const config = await this.config.loadFull();
    const id = words.join(":");
    if (id !== "" && config.findCommand(id) === undefined && config.findTopic(id) === undefined) {
      commandNotFound({ id, config });
    }
    await showHelp(config, id === "" ? [] : [id]);
  }
}
