/** Contexts, which are named connection settings in a config file. This is what the `context` commands use. */

import { Args } from "@oclif/core";
import { UsageError } from "../../../lib/errors.ts";
import { connectionFlags } from "../flags.ts";
import { configPathOf } from "./config-path.ts";

export { readContexts, updateConfig } from "./config-file.ts";
export { contextNamed } from "./context.ts";
export { contextInUse, contextRecord, contextTable } from "./summary.ts";

export const configFlags = { config: connectionFlags.config };

export const contextArg = Args.string({
  required: true,
  ignoreStdin: true,
  description: "Name of the context.",
});

/**
 * Returns the path of the config file, which need not exist.
 * @throws UsageError if no path is given and the user has no home directory.
 */
export function configPath(flags: { readonly config?: string | undefined }): string {
  const path = configPathOf(flags.config, process.env);
  if (path !== undefined) return path;
  throw new UsageError("cannot locate the config file", "set HOME or METASTORE_CONFIG, or use --config FILE");
}
