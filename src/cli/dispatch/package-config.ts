/** A lightweight replacement for oclif's configuration, used to run a command quickly. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Config, type Interfaces } from "@oclif/core";

/**
 * Tells the CLI where its npm package is installed. `pjson`, if given, is used instead of the package.json in
 * that directory.
 */
export interface PackageOptions {
  readonly root: string;
  readonly pjson?: Interfaces.PJSON;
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

  constructor(options: PackageOptions, runLine: PackageConfig["runLine"]) {
    super({ ...options });
    this.runLine = runLine;
    const { version, oclif } = options.pjson ?? readPackageJson(options.root);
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

function readPackageJson(root: string): Interfaces.PJSON {
  return JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Interfaces.PJSON;
}
