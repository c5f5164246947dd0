/** Combines the flag groups of this folder into the single table that defines the server's settings. */

import { compatibilityFlags } from "./compatibility-flags.ts";
import { consensusFlags } from "./consensus.ts";
import { discoveryFlags } from "./discovery.ts";
import type { FlagSpec } from "./flag-spec.ts";
import { limitFlags } from "./limits.ts";
import { loggingFlags } from "./logging.ts";
import { memberFlags } from "./member.ts";
import { renamedFlags } from "./renamed-flags.ts";
import { securityFlags } from "./security.ts";
import { shortFlags } from "./short.ts";
import { tlsFlags } from "./tls.ts";

const currentFlags: readonly FlagSpec[] = [
  ...shortFlags,
  ...memberFlags,
  ...discoveryFlags,
  ...consensusFlags,
  ...limitFlags,
  ...tlsFlags,
  ...securityFlags,
  ...loggingFlags,
  ...compatibilityFlags,
];

/**
 * Every flag of `metastore serve`. The command line, the environment and the config file are all parsed with
 * this table, and `--help` and docs/reference/server-flags.md are generated from it.
 */
export const serveFlags: readonly FlagSpec[] = [...currentFlags, ...renamedFlags(currentFlags)];
