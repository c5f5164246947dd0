import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Config, type Interfaces } from "@oclif/core";

/** Where the package is, and in development what counts in place of its package.json. */
export interface PackageOptions {
  readonly root: string;
  readonly pjson?: Interfaces.PJSON;
}

/**
 * What a command needs to know of its package to run. oclif's own way to it reads the manifest of all commands and looks for
 * plugins and themes, which costs a command a tenth of its time; help needs that (Config.load).
 */
export class PackageConfig extends Config {
  /** Runs another command in this process, to the exit code that it would have: the words of its line, without `metastore`. */
  readonly runLine: (words: readonly string[]) => Promise<number>;

  constructor(options: PackageOptions, runLine: PackageConfig["runLine"]) {
    super({ ...options });
    this.runLine = runLine;
    const { version, oclif } = options.pjson ?? readPackageJson(options.root);
    this.root = options.root;
    this.version = version;
    this.bin = oclif.bin ?? "";
  }

  /** There are none. */
  override runHook: Config["runHook"] = async () => ({ successes: [], failures: [] });
}

function readPackageJson(root: string): Interfaces.PJSON {
  return JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Interfaces.PJSON;
}
