/**
 * Handles help, version output, aliases and unknown commands. The CLI's entry point uses it when the
 * arguments ask for help or do not name a command directly.
 */

import type { Config } from "@oclif/core";
import { UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { commandNotFound } from "./command-not-found.ts";
import { type CommandTable, type FoundCommand, findCommand, hasHelpFlag } from "./command-table.ts";
import { loadFullConfig } from "./full-config.ts";
import { MetaStoreHelp, ShortHelp } from "./help.ts";
import type { PackageOptions } from "./package-config.ts";

/**
 * Handles a command line that cannot be run directly, such as no arguments, `--help`, `--version`, a command
 * group like "lease", or an alias.
 * @returns The command that an alias stands for, or undefined if help or the version was printed.
 * @throws UsageError with a hint if the command is unknown or missing.
 */
export async function handleTopLevelArgs(
  argv: readonly string[],
  options: PackageOptions,
  commands: CommandTable,
): Promise<FoundCommand | undefined> {
  const config = await loadFullConfig(options, commands);
  if (argv[0] === "--version" || argv[0] === "-v") {
    process.stdout.write(`${config.userAgent}\n`);
    return undefined;
  }
  const end = argv.findIndex((word) => word.startsWith("-"));
  const id = (end < 0 ? argv : argv.slice(0, end)).join(":");
  // Global flags have already been moved behind the command. A flag that still comes first is unknown or has
  // no command.
  if (end === 0 && !hasHelpFlag(argv)) {
    throw new UsageError(
      `expected a command, but got ${argv[0]}`,
      `put the command before its flags; "${commandText("--help")}" lists the commands`,
    );
  }
  if (id === "" || hasHelpFlag(argv) || config.findTopic(id) !== undefined) {
    const isShort = argv.length === 0 || (argv.includes("-h") && !argv.includes("--help"));
    await (isShort ? new ShortHelp(config).showHelp([...argv]) : showHelp(config, argv));
    return undefined;
  }
  return commandOfAlias(argv, config, commands) ?? commandNotFound({ id, config });
}

export async function showHelp(config: Config, words: readonly string[]): Promise<void> {
  await new MetaStoreHelp(config).showHelp([...words]);
}

function commandOfAlias(
  argv: readonly string[],
  config: Config,
  commands: CommandTable,
): FoundCommand | undefined {
  for (const count of [2, 1]) {
    const alias = argv.slice(0, count).join(":");
    // oclif also lists each alias as a command id. Those ids are not in the table, so the lookup skips them.
    for (const { id, aliases, hiddenAliases } of config.commands) {
      const found = findCommand(commands, [...id.split(":"), ...argv.slice(count)]);
      if (found !== undefined && [...aliases, ...hiddenAliases].includes(alias)) return found;
    }
  }
  return undefined;
}
