/** Separates the CLI's own arguments from the user's command in a line such as `lock NAME -- COMMAND`. */

import type { Interfaces } from "@oclif/core";
import { UsageError } from "../../lib/errors.ts";
import { normalizeBooleanFlags, positionalIndexes } from "../framework/input/boolean-flags.ts";

/** A program and its arguments. */
export type CommandLine = readonly [program: string, ...args: string[]];

type FlagDefinitions = Readonly<Record<string, Interfaces.FlagInput[string]>>;

/**
 * Splits the arguments at the first `--` that follows a positional argument. An earlier `--` keeps its usual
 * meaning, so `watch -- -key -- reload` watches a key that starts with a dash.
 * @throws UsageError if no command follows the separator.
 */
export function splitCommand(
  argv: readonly string[],
  definition: { readonly flags: FlagDefinitions; readonly baseFlags: FlagDefinitions },
): { readonly own: string[]; readonly command: CommandLine | undefined } {
  let at = argv.indexOf("--");
  if (at >= 0 && !hasPositional(argv.slice(0, at), { ...definition.baseFlags, ...definition.flags }))
    at = argv.indexOf("--", at + 2);
  if (at < 0) return { own: [...argv], command: undefined };
  const [program, ...args] = argv.slice(at + 1);
  if (!program) throw new UsageError("no command follows --", "name a program after --");
  return { own: argv.slice(0, at), command: [program, ...args] };
}

function hasPositional(argv: readonly string[], flags: FlagDefinitions): boolean {
  return positionalIndexes(normalizeBooleanFlags(argv, flags), flags).length > 0;
}
