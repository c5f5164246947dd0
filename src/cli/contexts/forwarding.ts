/**
 * Passes a command's choice of cluster on to the commands that it suggests or starts. A password in a flag is
 * never passed on, but a started command can inherit one from the environment.
 */

import { resolve } from "node:path";
import { type Environment, environmentSetting } from "../../lib/settings.ts";
import { shellWord } from "../cluster/join-instructions.ts";
import type { ConnectionFlagValues } from "../flags.ts";
import { withoutClusterVariables } from "./selection.ts";

/**
 * Matches either a quoted shell word, which must stay as it is, or the name of a `metastore` command that
 * connects to a cluster. Only the command name is captured.
 */
const suggestedCommand =
  / '[^']*'|(?<![.\w/-])(metastore (?:(?:alarm|auth|cluster|leader|lease|member|role|user) [a-z-]+|snapshot save|compact|defrag|del|diff|doctor|edit|elect|export|get|history|import|lock|ls|put|rollback|txn|wait|watch))(?![\w,-]| --help)/g;

/** Returns the connection flags as the words of a command line. */
export function flagWords(flags: ConnectionFlagValues): string[] {
  const { context, config, cacert, cert, key, timeout } = flags;
  const values = {
    ...{ context, config, endpoints: flags.endpoints?.join(","), cacert, cert, key },
    user: flags.user?.split(":")[0],
    // The suggested command would wait for stdin without a prompt.
    "password-file": flags["password-file"] === "-" ? undefined : flags["password-file"],
    timeout,
  };
  const skipVerify = flags["insecure-skip-tls-verify"];
  return [
    ...Object.entries(values).flatMap(([name, value]) => (value ? [`--${name}`, value] : [])),
    ...(skipVerify === undefined ? [] : [`--${skipVerify ? "" : "no-"}insecure-skip-tls-verify`]),
    ...(flags["force-write"] ? ["--force-write"] : []),
  ];
}

/** Adds the connection flags to each command in `text` that `suggestedCommand` recognizes as connecting. */
export function withConnectionFlags(
  text: string,
  flags: ConnectionFlagValues,
  variables: Environment,
): string {
  // METASTORE_CONTEXT may be set only for this process, as in a batch. An ENDPOINTS variable takes precedence.
  const inherited = environmentSetting(variables, "ENDPOINTS") ? undefined : variables["METASTORE_CONTEXT"];
  const words = flagWords({ ...flags, context: flags.context === undefined ? inherited : flags.context });
  return text.replace(suggestedCommand, (match, command?: string) =>
    command === undefined ? match : [command, ...words.map(shellWord)].join(" "),
  );
}

/**
 * Returns the environment in which a command without connection flags reaches the cluster that `flags` select.
 * The user, password and timeout flags are not passed on.
 */
export function childEnvironment(flags: ConnectionFlagValues, variables: Environment): Environment {
  const { context, config, endpoints, cacert, cert, key } = flags;
  const isOverridden = context && !endpoints && environmentSetting(variables, "ENDPOINTS");
  const given = Object.entries({
    METASTORE_CONTEXT: context,
    METASTORE_CONFIG: config && resolve(config),
    METASTORE_ENDPOINTS: endpoints?.join(","),
    METASTORE_CACERT: cacert && resolve(cacert),
    METASTORE_CERT: cert && resolve(cert),
    METASTORE_KEY: key && resolve(key),
    METASTORE_INSECURE_SKIP_TLS_VERIFY: flags["insecure-skip-tls-verify"]?.toString(),
  }).filter((entry): entry is [string, string] => Boolean(entry[1]));
  return { ...(isOverridden ? withoutClusterVariables(variables) : variables), ...Object.fromEntries(given) };
}
