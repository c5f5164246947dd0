import { type Command, CommandHelp, Help, type Interfaces } from "@oclif/core";
import { programName } from "../program-name.ts";

/** Examples stand right after the usage: they are what most people come for. */
class ExamplesFirstHelp extends CommandHelp {
  /** KEY [VALUE] [FLAGS]: the flags have a section of their own. */
  protected override defaultUsage(): string {
    const args = Object.values(this.command.args ?? {})
      .filter((arg) => !arg.hidden)
      .map((arg) => {
        const name = upperCase(arg.name) + (arg.multiple ? "..." : "");
        return arg.required ? name : `[${name}]`;
      });
    return [...args, "[FLAGS]"].join(" ");
  }

  protected override args(args: Command.Arg.Any[]): ReturnType<CommandHelp["args"]> {
    return super.args(args.map((arg) => ({ ...arg, name: upperCase(arg.name) })));
  }

  protected override sections(): ReturnType<CommandHelp["sections"]> {
    const sections = super.sections();
    const order = ["EXAMPLES", "USAGE", "DESCRIPTION"];
    const rank = (header: string): number => {
      const index = order.indexOf(header);
      return index < 0 ? order.length : index;
    };
    return [...sections].sort((left, right) => rank(left.header) - rank(right.header));
  }
}

/** `rangeEnd` as RANGE_END. */
function upperCase(name: string): string {
  return name.replace(/[A-Z]/g, "_$&").toUpperCase();
}

/** The help of metastore. */
export class MetaStoreHelp extends Help {
  protected override readonly CommandHelpClass = ExamplesFirstHelp;

  constructor(config: Interfaces.Config, options?: Partial<Interfaces.HelpOptions>) {
    // Its examples are there to be copied.
    super(Object.assign(config, { bin: programName() }), options);
  }
}
