import type { BaseCommand } from "../base-command.ts";
import type { PackageConfig } from "./package-config.ts";

/** What a command's file has to give. */
export interface CommandModule {
  readonly default: new (argv: string[], config: PackageConfig) => BaseCommand;
}

/** By the words that name it: "lease grant". */
export type CommandTable = Readonly<Record<string, () => Promise<CommandModule>>>;

export interface FoundCommand {
  readonly load: () => Promise<CommandModule>;
  /** What follows its name. */
  readonly argv: string[];
}

/** The command with the longest name that these words begin with. */
export function findCommand(commands: CommandTable, argv: readonly string[]): FoundCommand | undefined {
  for (let count = Math.min(argv.length, 2); count > 0; count--) {
    const name = argv.slice(0, count).join(" ");
    const load = Object.hasOwn(commands, name) ? commands[name] : undefined;
    if (load !== undefined) return { load, argv: argv.slice(count) };
  }
  return undefined;
}

/** Whether --help or -h is among the flags. */
export function asksForHelp(argv: readonly string[]): boolean {
  const end = argv.indexOf("--");
  return (end < 0 ? argv : argv.slice(0, end)).some((word) => word === "--help" || word === "-h");
}
