/** Finds the commands in src/commands, and exports the function that bin/run.js and bin/dev.mjs call to run one. */

import { readdirSync } from "node:fs";
import type { CommandTable, PackageOptions } from "./cli/framework/main.ts";
import { installStandardStreams } from "./cli/framework/streams/standard-streams.ts";

/** The entries of src/commands, one on each line. Only the build defines this, because the bundle has no such folder. */
declare const BUNDLED_COMMAND_FILES: string | undefined;

const files =
  typeof BUNDLED_COMMAND_FILES === "undefined"
    ? readdirSync(new URL("./commands", import.meta.url), { recursive: true, encoding: "utf8" })
    : BUNDLED_COMMAND_FILES.split("\n");

/**
 * Maps each command name to its module, which is loaded only when the command runs. The path of a file is the name of
 * its command, so `lease/grant.ts` is "lease grant". The bundler includes every file that the import can match.
 */
export const commands: CommandTable = Object.fromEntries(
  files
    .filter((file) => file.endsWith(".ts"))
    .map((file) => file.slice(0, -".ts".length).replaceAll("\\", "/"))
    .sort()
    .map((path) => [path.replaceAll("/", " "), () => import(`./commands/${path}.ts`)]),
);

/** Runs one command line and resolves with its exit code. */
export async function runProgram(argv: readonly string[], options: PackageOptions): Promise<number> {
  installStandardStreams(options.isWorker);
  // Loading oclif opens stdout and stderr, so it must come second.
  const { main } = await import("./cli/framework/main.ts");
  return main(argv, options, commands);
}
