/** Builds the commands that `metastore doctor` suggests, so that they reach the cluster that it examined. */

import { dirname } from "node:path";
import type { Environment } from "../../lib/settings.ts";
import { type Command, commandTextFor } from "../../lib/text/command-text.ts";
import { flagWords } from "../framework/contexts/forwarding.ts";
import { hasUserVariableFor, resolveCluster } from "../framework/contexts/selection.ts";
import type { ConnectionFlagValues } from "../framework/flags.ts";
import { localInvocation } from "../framework/program-name.ts";

export interface CommandLines {
  /** Formats a command that `doctor` suggests and that does not connect to the cluster. */
  local(words: Command): string;
  /**
   * Formats a command that `doctor` suggests, adding the user's connection flags except for the password.
   * @param changes - Values that replace those of the user's flags.
   */
  connected(words: Command, changes?: Pick<ConnectionFlagValues, "endpoints" | "timeout">): string;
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
  const { name, tls, user, readOnly } = await resolveCluster(flags, variables);
  const caPath = tls?.ca;
  const given = { ...flags, "force-write": readOnly, userName: user?.name };
  /** Returns the flags for other endpoints, to which the credentials of a context or of variables may not apply. */
  const credentialsFor = (endpoints: readonly string[]): ConnectionFlagValues => ({
    cacert: caPath,
    cert: tls?.cert,
    key: tls?.key,
    // --user would hide a password in a USER variable.
    user:
      flags.user ?? (name === undefined && hasUserVariableFor(endpoints, variables) ? undefined : user?.name),
    "insecure-skip-tls-verify": flags["insecure-skip-tls-verify"] ?? (tls?.insecureSkipVerify || undefined),
  });
  const local = (words: Command): string => commandTextFor(localInvocation(variables), ...words);
  return {
    local,
    connected: (words, changes) =>
      local([
        ...words,
        ...flagWords(
          { ...given, ...(changes?.endpoints && credentialsFor(changes.endpoints)), ...changes },
          variables,
        ),
      ]),
    caDirectory: caPath === undefined ? undefined : dirname(caPath),
  };
}
