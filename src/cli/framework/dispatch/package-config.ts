/** A lightweight replacement for oclif's configuration, used to run a command quickly. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Config, type Interfaces, Plugin } from "@oclif/core";
import type { BatchFlags } from "../running-batch.ts";

/**
 * Tells the CLI where its npm package is installed. `pjson`, if given, is used instead of the package.json in
 * that directory.
 */
export interface PackageOptions {
  readonly root: string;
  readonly pjson?: Interfaces.PJSON;
  /** The script that runs the program in a worker thread. Without it, no command starts again with another heap. */
  readonly workerPath?: string;
  /** True in that worker thread. */
  readonly isWorker?: boolean;
  /** In that worker thread, the text of each file that the main thread has read, by path. */
  readonly filesRead?: ReadonlyMap<string, string>;
  /** In that worker thread, the flags of the batch if the command is one of its lines. */
  readonly batchFlags?: BatchFlags | undefined;
}

/** Maps a command name to a function that imports the module whose default export is the command's class. */
type CommandLoaders = Readonly<Record<string, () => Promise<{ readonly default: object }>>>;

/**
 * Loads oclif's full configuration, which describes every command. The descriptions come from
 * oclif.manifest.json. Without that file they come from the commands themselves, which is slower.
 */
export async function loadFullConfig(options: PackageOptions, commands: CommandLoaders): Promise<Config> {
  // oclif would look for one file per command, but the build bundles the commands into a single file.
  const plugin = Object.assign(new Plugin({ ...options, isRoot: true }), {
    getCommandIDs: async () => Object.keys(commands).map((name) => name.replaceAll(" ", ":")),
    findCommand: async (id: string) =>
      Object.assign((await commands[id.replaceAll(":", " ")]!()).default, { id }),
  }) as Plugin;
  await plugin.load();
  // Without SHELL, oclif reads the user's passwd entry, which a container's user id may not have.
  const isShellUnset = process.env["SHELL"] === undefined;
  if (isShellUnset) process.env["SHELL"] = "unknown";
  try {
    return await Config.load({ ...options, plugins: new Map([[plugin.name, plugin]]) });
  } finally {
    if (isShellUnset) delete process.env["SHELL"];
  }
}

/**
 * A minimal configuration for the oclif CLI framework, which is enough to run a command. It avoids
 * `Config.load`, whose search for commands, plugins and themes takes about a tenth of a command's run time.
 */
export class PackageConfig extends Config {
  /**
   * Runs another CLI command in this process and returns its exit code. `words` is the command line without
   * the program name.
   */
  readonly runLine: (words: readonly string[]) => Promise<number>;

  /** Loads oclif's full configuration, for commands that describe other commands. */
  readonly loadFull: () => Promise<Config>;

  readonly workerPath: string | undefined;
  readonly filesRead: PackageOptions["filesRead"];

  constructor(options: PackageOptions, commands: CommandLoaders, runLine: PackageConfig["runLine"]) {
    super({ ...options });
    this.runLine = runLine;
    this.workerPath = options.workerPath;
    this.filesRead = options.filesRead;
    this.loadFull = () => loadFullConfig(options, commands);
    const { version, oclif } =
      options.pjson ?? packageJsons.getOrInsertComputed(options.root, readPackageJson);
    this.root = options.root;
    this.version = version;
    this.bin = oclif.bin ?? "";
  }

  /**
   * Overrides the hook runner of the oclif CLI framework to do nothing, because this program defines no
   * hooks.
   */
  override runHook: Config["runHook"] = async () => ({ successes: [], failures: [] });
}

/** The package.json of each root. Each line of a batch has a configuration of its own. */
const packageJsons = new Map<string, Interfaces.PJSON>();

function readPackageJson(root: string): Interfaces.PJSON {
  return JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Interfaces.PJSON;
}
