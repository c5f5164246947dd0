/** Customises oclif's help output. */

import { stripVTControlCharacters } from "node:util";
import { type Command, CommandHelp, Help, type Interfaces } from "@oclif/core";
import { connectionFlags, outputFlags } from "../flags.ts";
import { programName } from "../program-name.ts";

const ROOT_HELP_COLUMNS = 80;
/** Maximum length of a short help. It leaves one line of a small terminal for the prompt. */
const SHORT_HELP_LINES = 23;
const SHORT_EXAMPLES_MAX = 4;

const rootExamples = ["put config/color blue", "get config/ --prefix", "undo", "playground"];

/** Returns the number of lines on a terminal. An example is never broken, so that it can be copied, but the terminal wraps it. */
function lineCountOf(text: string, columns: number): number {
  const lines = stripVTControlCharacters(text).split("\n");
  return lines.reduce((count, line) => count + Math.max(Math.ceil(line.length / columns), 1), 0);
}

/**
 * Formats a command's help with the examples first, because most readers are looking for an example. The flags of the group MAIN
 * follow before the description, so that they are on the first screen. The global flags are only in the top-level help.
 */
class ExamplesFirstHelp extends CommandHelp {
  override generate(): string {
    const examples =
      this.command.flags["endpoints"]?.helpGroup === "GLOBAL" ? "--endpoints and --json" : "--json";
    return `${super.generate()}\n\n${this.wrap(`Run "${this.config.bin} help" for the global flags, such as ${examples}.`, 0)}`;
  }

  /** Returns the most detailed help that fits one screen. Every flag keeps at least its name, if there is room. */
  generateShort(): string {
    const { id, summary = "", examples = [] } = this.command;
    const own = Object.entries(this.command.flags)
      .map(([name, flag]) => ({ ...flag, name }))
      .filter(({ hidden, helpGroup }) => !hidden && helpGroup !== "GLOBAL");
    const main = own.filter(({ helpGroup }) => helpGroup === "MAIN");
    const described = (header: string, flags: Command.Flag.Any[]): string =>
      this.section(header, this.flags(flags.map(withFirstSentence)) ?? []);
    const named = this.section("FLAGS", this.wrap(own.map(({ name }) => `--${name}`).join(" ")));
    const flagSections =
      own.length === 0
        ? []
        : [described("FLAGS", own), ...(main.length > 0 ? [described("MAIN FLAGS", main)] : []), named];
    const more = `Run "${this.config.bin} ${id.replaceAll(":", " ")} --help" for the details and all flags.`;
    const candidates = [...flagSections, ""].flatMap((flags) =>
      [SHORT_EXAMPLES_MAX, 3, 2].map((count) =>
        [
          this.wrap(summary, 0),
          this.section("EXAMPLES", this.examples(examples.slice(0, count)) ?? ""),
          this.section("USAGE", this.usage()),
          flags,
          this.wrap(more, 0),
        ]
          .filter(Boolean)
          .join("\n\n"),
      ),
    );
    const fitting = candidates.find((text) => lineCountOf(text, this.opts.maxWidth) <= SHORT_HELP_LINES);
    return fitting ?? candidates.at(-1)!;
  }

  /** Returns a section that lists flags, in the form that a command's help has. */
  flagSection(header: string, definitions: Interfaces.FlagInput): string {
    const flags = Object.entries(definitions).map(([name, flag]) => ({ ...flag, name }) as Command.Flag.Any);
    return this.section(header, this.flags(flags) ?? []);
  }

  protected override examples(examples: Parameters<CommandHelp["examples"]>[0]): string | undefined {
    return super.examples(examples)?.replaceAll("\n\n", "\n");
  }

  /** Returns the description without the summary, which is already the first line of the help. */
  protected override description(): string | undefined {
    return this.command.description && this.wrap(this.command.description);
  }

  /** Lists the flags with a short form first, because oclif removes the indentation of a first line that has none. */
  protected override flags(flags: Command.Flag.Any[]): ReturnType<CommandHelp["flags"]> {
    return super.flags([...flags.filter(({ char }) => char), ...flags.filter(({ char }) => !char)]);
  }

  protected override groupFlags(flags: Command.Flag.Any[]): ReturnType<CommandHelp["groupFlags"]> {
    return super.groupFlags(flags.filter(({ helpGroup }) => helpGroup !== "GLOBAL" && helpGroup !== "MAIN"));
  }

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
    sections.push({
      header: "MAIN FLAGS",
      generate: ({ flags }, header) => [
        { header, body: this.flags(flags.filter(({ helpGroup }) => helpGroup === "MAIN")) },
      ],
    });
    const order = ["EXAMPLES", "USAGE", "MAIN FLAGS", "DESCRIPTION"];
    const rank = (header: string): number => {
      const index = order.indexOf(header);
      return index < 0 ? order.length : index;
    };
    return [...sections].sort((left, right) => rank(left.header) - rank(right.header));
  }
}

function withFirstSentence(flag: Command.Flag.Any): Command.Flag.Any {
  return { ...flag, description: flag.description?.split(/(?<=\.) (?=[A-Z])/)[0] ?? "" };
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
    super(Object.assign(config, { bin: programName() }), { flagSortOrder: "none", ...options });
  }

  /** Returns the summary of each top-level command and topic, by name. */
  protected summaries(): Map<string, string> {
    return new Map([
      ...this.sortedTopics.map(({ name, description = "" }) => [name, description] as const),
      ...this.sortedCommands
        .filter(({ id, aliases }) => !id.includes(":") && !aliases.includes(id))
        .map((command) => [command.id, this.summary(command) ?? ""] as const),
    ]);
  }

  /** Prints the commands and topics grouped by task, and then the global flags, in at most 80 columns. */
  protected override async showRootHelp(): Promise<void> {
    this.opts.maxWidth = Math.min(this.opts.maxWidth, ROOT_HELP_COLUMNS);
    const summaries = this.summaries();
    const width = Math.max(...[...summaries.keys()].map((name) => name.length)) + 2;
    const row = (name: string): string =>
      name.padEnd(width) +
      this.wrap(summaries.get(name)!, width + 2).replaceAll("\n", `\n${" ".repeat(width)}`);
    const { bin, pjson } = this.config;
    const flagHelp = new ExamplesFirstHelp(this.sortedCommands[0]!, this.config, this.opts);
    const sections = [
      this.wrap(pjson["description"] ?? "", 0),
      this.section("USAGE", `$ ${bin} COMMAND [FLAGS]`),
      ...groupCommands([...summaries.keys()]).map(([heading, names]) =>
        this.section(heading, names.map(row).join("\n")),
      ),
      flagHelp.flagSection("GLOBAL FLAGS", outputFlags),
      flagHelp.flagSection("GLOBAL FLAGS OF THE COMMANDS THAT CONNECT TO A CLUSTER", connectionFlags),
      this.wrap(`Run "${bin} COMMAND --help" for examples and flags.`, 0),
    ];
    this.log(sections.join("\n\n"));
  }
}

/** Prints the help that fits one screen, for `-h` and for the program without arguments. */
export class ShortHelp extends MetaStoreHelp {
  override async showCommandHelp(command: Command.Loadable): Promise<void> {
    const id = command.id.replaceAll(":", " ");
    this.log(new ExamplesFirstHelp({ ...command, id }, this.config, this.opts).generateShort());
  }

  protected override async showRootHelp(): Promise<void> {
    this.opts.maxWidth = Math.min(this.opts.maxWidth, ROOT_HELP_COLUMNS);
    const { bin, pjson } = this.config;
    const groups = groupCommands([...this.summaries().keys()]);
    const width = Math.max(...groups.map(([heading]) => heading.length)) + 2;
    const rows = groups.map(
      ([heading, names]) =>
        heading.padEnd(width) +
        this.wrap(names.join(" "), width).replaceAll(/\n */g, `\n${" ".repeat(width)}`),
    );
    const sections = [
      this.wrap(pjson["description"] ?? "", 0),
      rows.join("\n"),
      this.section("EXAMPLES", rootExamples.map((example) => `$ ${bin} ${example}`).join("\n")),
      this.wrap(`Run "${bin} COMMAND -h" for one command, or "${bin} help" for everything.`, 0),
    ];
    this.log(sections.join("\n\n"));
  }
}

/** The sections of the top-level help. Maps each heading to the names of the commands listed under it, in order. */
export const commandGroups: Readonly<Record<string, readonly string[]>> = {
  "READ AND WRITE KEYS": ["get", "put", "del", "edit", "txn", "batch"],
  "BROWSE AND COPY": ["browse", "ls", "du", "export", "import", "mirror"],
  "REVIEW AND UNDO CHANGES": ["undo", "log", "blame", "history", "diff", "rollback", "resume", "operation"],
  "WATCH AND COORDINATE": ["run", "watch", "wait", "lock", "elect", "lease"],
  "RUN SERVERS": ["serve", "playground"],
  "OPERATE A CLUSTER": [
    "cluster",
    "doctor",
    "member",
    "leader",
    "snapshot",
    "archive",
    "record",
    "compact",
    "defrag",
    "alarm",
    "quota",
    "bench",
    "wal",
  ],
  "CONTROL ACCESS": ["auth", "user", "role", "cert"],
  "SET UP THE CLI": ["context", "completion", "version", "help"],
};

/** Sorts names into their groups and omits empty groups. Names that have no group come last, under "OTHER". */
export function groupCommands(names: readonly string[]): (readonly [heading: string, names: string[]])[] {
  const grouped = Object.values(commandGroups).flat();
  const groups = { ...commandGroups, OTHER: names.filter((name) => !grouped.includes(name)) };
  return Object.entries(groups)
    .map(([heading, members]) => [heading, members.filter((name) => names.includes(name))] as const)
    .filter(([, members]) => members.length > 0);
}
