import { Config } from "@oclif/core";
import { UsageError } from "../../lib/errors.ts";
import { commandNotFound } from "./command-not-found.ts";
import { asksForHelp, type CommandTable, type FoundCommand, findCommand } from "./command-table.ts";
import { MetaStoreHelp } from "./help.ts";
import type { PackageOptions } from "./package-config.ts";

/**
 * Answers what is no command with its arguments: nothing at all, --help, --version, a topic such as "lease". An alias gives its
 * command. Throws UsageError with the nearest command for the rest.
 */
export async function answerOtherWords(
  argv: readonly string[],
  options: PackageOptions,
  commands: CommandTable,
): Promise<FoundCommand | undefined> {
  const config = await Config.load({ ...options });
  if (argv[0] === "--version" || argv[0] === "-v") {
    process.stdout.write(`${config.userAgent}\n`);
    return undefined;
  }
  const end = argv.findIndex((word) => word.startsWith("-"));
  const id = (end < 0 ? argv : argv.slice(0, end)).join(":");
  // The flags of all commands stand behind the words by now: what is left has no command that could know it.
  if (end === 0 && !asksForHelp(argv)) {
    throw new UsageError(
      `no command given, but ${argv[0]}`,
      "begin with the command; metastore --help lists them",
    );
  }
  if (id === "" || asksForHelp(argv) || config.findTopic(id) !== undefined) {
    await showHelp(config, argv);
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
    // oclif lists a command once more under each of its aliases, which the table does not have.
    for (const { id, aliases, hiddenAliases } of config.commands) {
      const found = findCommand(commands, [...id.split(":"), ...argv.slice(count)]);
      if (found !== undefined && [...aliases, ...hiddenAliases].includes(alias)) return found;
    }
  }
  return undefined;
}
