/**
 * Passes the connection flags of a CLI command, such as `--endpoints`, on to the commands that it suggests in
 * hints or starts as child processes. A password in a flag is never passed on, but a child can inherit one
 * from the environment.
 */

import { resolve } from "node:path";
import { type Environment, environmentSetting, parseUser } from "../../../lib/settings.ts";
import type { Flag, Invocation } from "../../../lib/text/command-text.ts";
import type { ConnectionFlagValues } from "../flags.ts";
import { localInvocation } from "../program-name.ts";
import { batchFlags } from "../running-batch.ts";
import { resolveCluster } from "./selection.ts";

/** Matches the names of the commands that connect to a cluster. A test checks that no command is missing. */
const connectedCommand =
  /^((alarm|auth|cluster|leader|lease|member|quota|role|user) .+|archive (run|verify)|snapshot save|bench|blame|browse|compact|defrag|del|diff|doctor|du|edit|elect|export|get|history|import|lock|log|ls|operation|put|record|resume|rollback|run|txn|undo|version|wait|watch)$/;

/** Matches the names of the commands that have the flag `--changes`. */
const readerOfChanges = /^(diff|get|history|log|resume|rollback|undo)$/;

/**
 * Returns the flags with which a suggested command reaches the same cluster, such as `--endpoints a:2379`. A
 * password is left out.
 */
export function flagWords(flags: ConnectionFlagValues, variables: Environment): Flag[] {
  // METASTORE_CONTEXT may be set only for this process, as in a batch. An ENDPOINTS variable takes precedence.
  const inherited = environmentSetting(variables, "ENDPOINTS") ? undefined : variables["METASTORE_CONTEXT"];
  const { context = inherited, cacert, cert, key, timeout } = flags;
  const isWholeName =
    flags["password-file"] !== undefined || flags.user === (flags.userName ?? flags.batchUser?.name);
  const passwordFile =
    flags["password-file"] ?? (flags.user === flags.batchUser?.name ? flags.batchPasswordFile : undefined);
  const values = {
    context,
    // A line of a batch finds even its own context in the batch's file.
    config: flags.config ?? (batchFlags()?.["config"] as string | undefined),
    endpoints: flags.endpoints?.join(","),
    cacert,
    cert,
    key,
    user: flags.user && parseUser(flags.user, isWholeName).name,
    // The suggested command would wait for stdin without a prompt.
    "password-file": passwordFile === "-" ? undefined : passwordFile,
    timeout,
  };
  const skipVerify = flags["insecure-skip-tls-verify"];
  const words = Object.entries(values).flatMap(([name, value]): Flag[] =>
    value ? [[`--${name}`, value]] : [],
  );
  if (skipVerify !== undefined) words.push([`--${skipVerify ? "" : "no-"}insecure-skip-tls-verify`]);
  if (flags["force-write"]) words.push(["--force-write"]);
  return words;
}

/**
 * Returns the invocation that gives the user's connection flags to each suggested command that connects to a cluster.
 * @param currentFlags - Returns the flags, or undefined if there are none. A command knows them only after parsing.
 */
export function connectedInvocation(
  currentFlags: () => ConnectionFlagValues | undefined,
  variables: Environment,
): Invocation {
  return {
    ...localInvocation(variables),
    connectionFlagsOf(name) {
      const flags = currentFlags();
      if (flags === undefined || !connectedCommand.test(name)) return [];
      const words = flagWords(flags, variables);
      return flags.changes && readerOfChanges.test(name) ? [...words, ["--changes", flags.changes]] : words;
    },
  };
}

/**
 * Returns the environment variables for a child process, so that `metastore` commands in it connect to the
 * cluster that `flags` select. The user, password and timeout flags are not passed on, nor are the
 * credentials of other clusters.
 */
export async function childEnvironment(
  flags: ConnectionFlagValues,
  variables: Environment,
): Promise<Environment> {
  const { context, config, endpoints, cacert, cert, key } = flags;
  const { environment, name } = await resolveCluster(flags, variables);
  // etcdctl in the child needs its variables. Only a context requires their removal, because ETCDCTL_ENDPOINTS overrides it.
  const isEtcdctlKept = name === undefined || !variables["ETCDCTL_ENDPOINTS"];
  const ofEtcdctl = Object.entries(variables).filter(
    ([each]) => isEtcdctlKept && each.startsWith("ETCDCTL_"),
  );
  const given = Object.entries({
    METASTORE_CONTEXT: context,
    METASTORE_CONFIG: config && resolve(config),
    METASTORE_ENDPOINTS: endpoints?.join(","),
    METASTORE_CACERT: cacert && resolve(cacert),
    METASTORE_CERT: cert && resolve(cert),
    METASTORE_KEY: key && resolve(key),
    METASTORE_INSECURE_SKIP_TLS_VERIFY: flags["insecure-skip-tls-verify"]?.toString(),
  }).filter((entry): entry is [string, string] => Boolean(entry[1]));
  return { ...environment, ...Object.fromEntries([...ofEtcdctl, ...given]) };
}

/** Removes the passwords of the CLI and of etcdctl. A user variable with a colon may be NAME:PASSWORD. */
export function withoutPasswords(variables: Environment): Environment {
  const hasPassword = (name: string, value = ""): boolean =>
    /^(METASTORE|ETCDCTL)_PASSWORD$/.test(name) ||
    (/^(METASTORE|ETCDCTL)_USER$/.test(name) && value.includes(":"));
  return Object.fromEntries(Object.entries(variables).filter(([name, value]) => !hasPassword(name, value)));
}
