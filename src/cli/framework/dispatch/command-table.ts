/** Finds the CLI command that the arguments name, so that only that command's module has to be loaded. */

import type { BaseCommand } from "../base-command.ts";
import type { PackageConfig } from "./package-config.ts";

/** The exports of a command's module. */
export interface CommandModule {
  readonly default: new (argv: string[], config: PackageConfig) => BaseCommand;
}

/** Maps a command name, such as "lease grant", to a function that imports its module. */
export type CommandTable = Readonly<Record<string, () => Promise<CommandModule>>>;

export interface FoundCommand {
  readonly load: () => Promise<CommandModule>;
  /** The arguments after the command name. */
  readonly argv: string[];
}

/** Returns the command with the longest name that `argv` starts with. */
export function findCommand(commands: CommandTable, argv: readonly string[]): FoundCommand | undefined {
  for (let count = Math.min(argv.length, 2); count > 0; count--) {
    const name = argv.slice(0, count).join(" ");
    const load = Object.hasOwn(commands, name) ? commands[name] : undefined;
    if (load !== undefined) return { load, argv: argv.slice(count) };
  }
  return undefined;
}

/** Returns whether `--help` or `-h` appears before any `--`. */
export function hasHelpFlag(argv: readonly string[]): boolean {
  const end = argv.indexOf("--");
  return (end < 0 ? argv : argv.slice(0, end)).some((word) => word === "--help" || word === "-h");
}
