/** A lightweight replacement for oclif's configuration, used to run a command quickly. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Config, Interfaces } from "@oclif/core";
import type { BatchFlags } from "../running-batch.ts";
import type { CommandLoaders } from "./full-config.ts";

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

/**
 * A minimal configuration for the oclif CLI framework, which is enough to run a command. It has only the members
 * that oclif's `Command` uses, because loading oclif's `Config` and its search for commands, plugins and themes are slow.
 */
export class PackageConfig implements Pick<Config, "bin" | "version" | "runHook" | "scopedEnvVarKeys"> {
  readonly bin: string;
  readonly version: string;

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
    this.runLine = runLine;
    this.workerPath = options.workerPath;
    this.filesRead = options.filesRead;
    this.loadFull = async () => (await import("./full-config.ts")).loadFullConfig(options, commands);
    const { version, oclif } =
      options.pjson ?? packageJsons.getOrInsertComputed(options.root, readPackageJson);
    this.version = version;
    this.bin = oclif.bin ?? "";
  }

  /** Does nothing, because this program defines no hooks. */
  readonly runHook: Config["runHook"] = async () => ({ successes: [], failures: [] });

  /** Returns no names, because this program uses none of oclif's environment variables. */
  scopedEnvVarKeys(): string[] {
    return [];
  }
}

/** The package.json of each root. Each line of a batch has a configuration of its own. */
const packageJsons = new Map<string, Interfaces.PJSON>();

function readPackageJson(root: string): Interfaces.PJSON {
  return JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Interfaces.PJSON;
}
