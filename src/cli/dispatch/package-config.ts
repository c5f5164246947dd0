/** A lightweight replacement for oclif's configuration, used to run a command quickly. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Config, type Interfaces } from "@oclif/core";

/** The package's root directory and, in development, a replacement for its package.json. */
export interface PackageOptions {
  readonly root: string;
  readonly pjson?: Interfaces.PJSON;
}

/**
 * The minimum of oclif's configuration that a command needs to run. `Config.load` also reads the command
 * manifest and searches for plugins and themes, which takes about a tenth of a command's run time. Running a
 * command needs none of that.
 */
export class PackageConfig extends Config {
  /**
   * Runs another command in this process and returns its exit code. `words` are its arguments without the
   * leading `metastore`.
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

  /** Does nothing, because the program has no oclif hooks. */
  override runHook: Config["runHook"] = async () => ({ successes: [], failures: [] });
}

function readPackageJson(root: string): Interfaces.PJSON {
  return JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Interfaces.PJSON;
}
