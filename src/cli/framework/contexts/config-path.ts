/** Locates the config file. Every command loads this module, so it must not import the YAML parser. */

import { join, resolve } from "node:path";
import type { Environment } from "../../../lib/settings.ts";

/**
 * Returns the absolute path of the config file, which need not exist. Returns undefined if no path is given
 * and the user has no home directory.
 * @param flag - The value of `--config`.
 */
export function configPathOf(flag: string | undefined, environment: Environment): string | undefined {
  const { METASTORE_CONFIG, XDG_CONFIG_HOME, APPDATA, HOME } = environment;
  const directory = XDG_CONFIG_HOME || APPDATA || (HOME && join(HOME, ".config"));
  const path = flag ?? (METASTORE_CONFIG || (directory && join(directory, "metastore", "config.yaml")));
  return path ? resolve(path) : undefined;
}
