/** Combines the flags of this folder into one table, and infers the type of the settings from it. */

import { clusterFlags } from "./cluster.ts";
import { compatibilityFlags } from "./compatibility-flags.ts";
import type { Flag, FlagSpec } from "./flag-spec.ts";
import { limitFlags } from "./limits.ts";
import { loggingFlags } from "./logging.ts";
import { memberFlags } from "./member.ts";
import { renamedFlags } from "./renamed-flags.ts";
import { securityFlags } from "./security.ts";
import { tlsFlags } from "./tls.ts";

/** The flags that MetaStore implements. Keys must be unique across the files. */
export const flags = {
  ...memberFlags,
  ...clusterFlags,
  ...limitFlags,
  ...tlsFlags,
  ...securityFlags,
  ...loggingFlags,
};

type Flags = typeof flags;

/** The parsed values of the flags that are declared with `setting`. */
export type Settings = {
  readonly [Key in keyof Flags as Flags[Key] extends Flag<unknown, true> ? Key : never]: ReturnType<
    Flags[Key]["parse"]
  >;
};

const currentFlags = [...Object.values(flags), ...compatibilityFlags];

/**
 * Every flag of `metastore serve`. The command line, the environment and the config file are all parsed with
 * this table, and `--help` and docs/reference/server-flags.md are generated from it.
 */
export const serveFlags: readonly FlagSpec[] = [...currentFlags, ...renamedFlags(currentFlags)];
