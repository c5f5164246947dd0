/** Builds the commands that `metastore doctor` suggests, so that they reach the cluster that it examined. */

import { dirname } from "node:path";
import { flagWords } from "../cli/contexts/forwarding.ts";
import { selectContext } from "../cli/contexts/selection.ts";
import type { ConnectionFlagValues } from "../cli/flags.ts";
import { shellWord } from "../cli/output/escape.ts";
import { programName } from "../cli/program-name.ts";
import { type Environment, environmentSetting } from "../lib/settings.ts";

export interface CommandLines {
  /** Formats a command that `doctor` suggests and that does not connect to the cluster. */
  local(words: readonly string[]): string;
  /**
   * Formats a command that `doctor` suggests, adding the user's connection flags except for the password.
   * @param changes - Values that replace those of the user's flags.
   */
  connected(words: readonly string[], changes?: Pick<ConnectionFlagValues, "endpoints" | "timeout">): string;
  /** The directory of the CA file with which the user connects, if there is one. */
  readonly caDirectory: string | undefined;
}

/**
 * Returns the object that formats the commands that `doctor` suggests, given the flags and environment
 * variables with which `doctor` was run.
 */
export async function commandLines(
  flags: ConnectionFlagValues,
  variables: Environment,
): Promise<CommandLines> {
  const { context, environment } = await selectContext(flags, variables);
  const setting = (name: string): string | undefined => environmentSetting(environment, name);
  const caPath = flags.cacert ?? setting("CACERT") ?? context.tls?.ca;
  const given = { ...flags, "force-write": context.readOnly };
  // A context's credentials do not apply together with --endpoints, so such a command has to name them.
  const credentials = {
    cacert: caPath,
    cert: flags.cert ?? setting("CERT") ?? context.tls?.cert,
    key: flags.key ?? setting("KEY") ?? context.tls?.key,
    user: flags.user ?? (setting("USER") === undefined ? context.user : undefined),
    "insecure-skip-tls-verify":
      flags["insecure-skip-tls-verify"] ?? (context.tls?.insecureSkipVerify || undefined),
  };
  const local = (words: readonly string[]): string =>
    [programName(variables), ...words.map(shellWord)].join(" ");
  return {
    local,
    connected: (words, changes) =>
      local([...words, ...flagWords({ ...given, ...(changes?.endpoints && credentials), ...changes })]),
    caDirectory: caPath === undefined ? undefined : dirname(caPath),
  };
}
