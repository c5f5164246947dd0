/** Determines the program name to use in help and hints. */

import type { Invocation } from "../../lib/text/command-text.ts";

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the command that the user should type to start this program: `metastore`, or `npx metastore-kv` if
 * npm started the program.
 *
 * It is never `npx metastore`, because that could download and run an unrelated npm package.
 */
export function programName(environment: Environment = process.env): string {
  return environment["npm_command"] === undefined ? "metastore" : "npx metastore-kv";
}

/** Returns the invocation for suggested commands that get no connection flags. */
export function localInvocation(environment: Environment = process.env): Invocation {
  return { program: programName(environment), platform: process.platform };
}
