/** Customises oclif's help output. */

import { type Command, CommandHelp, Help, type Interfaces } from "@oclif/core";
import { programName } from "../program-name.ts";

/** Formats a command's help with the examples first, because most readers are looking for an example. */
class ExamplesFirstHelp extends CommandHelp {
  /** Returns a usage line such as "KEY [VALUE] [FLAGS]". The flags are listed in their own section. */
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

/** Converts an argument name to upper case: `rangeEnd` becomes RANGE_END. */
function upperCase(name: string): string {
  return name.replace(/[A-Z]/g, "_$&").toUpperCase();
}

/** Prints the help for the program, a topic or a command. */
export class MetaStoreHelp extends Help {
  protected override readonly CommandHelpClass = ExamplesFirstHelp;

  constructor(config: Interfaces.Config, options?: Partial<Interfaces.HelpOptions>) {
    // Use the name that the user ran the program by, so that the examples can be copied.
    super(Object.assign(config, { bin: programName() }), options);
  }
}
