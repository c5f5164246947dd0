/**
 * Resolves the flags, the environment variables and the contexts into the settings of one cluster. No other part of the
 * CLI combines these sources. docs/guides/contexts.md states the rule. The YAML parser is loaded only if the config file
 * has to be read.
 */

import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { splitAddresses } from "../../../lib/addresses.ts";
import { variablesFor, withoutClusterVariables } from "../../../lib/cluster-variables.ts";
import { UsageError } from "../../../lib/errors.ts";
import { type Environment, environmentSetting, parseBoolean, parseUser } from "../../../lib/settings.ts";
import { configPathOf } from "./config-path.ts";
import { type Context, type Contexts, type ContextTls, contextNamed } from "./context.ts";

/** The flags that describe a cluster. */
export interface ClusterFlags {
  /** The name of the context to use. Undefined selects the default, and null selects none. */
  readonly context?: string | null | undefined;
  readonly config?: string | undefined;
  readonly endpoints?: readonly string[] | undefined;
  readonly timeout?: string | undefined;
  readonly cacert?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly "insecure-skip-tls-verify"?: boolean | undefined;
  readonly user?: string | undefined;
  readonly "password-file"?: string | undefined;
  /** The user of the running batch, whose password applies if `user` is that name. It is not a flag of any command. */
  readonly batchUser?: { readonly name: string; readonly password: string } | undefined;
  /** The file from which the batch has read that password. */
  readonly batchPasswordFile?: string | undefined;
  /** Only the commands that read past changes have this flag. */
  readonly changes?: string | undefined;
}

export interface ArchiveFlagValues extends ClusterFlags {
  readonly archive?: string | undefined;
  readonly identity?: readonly string[] | undefined;
}

export interface ArchiveLocation {
  readonly url: string;
  /** The files with the secret keys. There are none for an archive that is not encrypted. */
  readonly identity: readonly string[];
}

/** The settings with which a command reaches its cluster. No file that they name has been read. */
export interface ClusterSettings
  extends Pick<Context, "changes" | "namespace" | "readOnly" | "timeout" | "color"> {
  /** The name of the context, if it supplies the endpoints. */
  readonly name: string | undefined;
  /** A comma-separated list, or undefined for the default address. */
  readonly endpoints: string | undefined;
  readonly tls:
    | (ContextTls & { readonly isCaOfContext: boolean; readonly isCertOfContext: boolean })
    | undefined;
  readonly user: { readonly name: string; readonly password?: string | undefined } | undefined;
  /** The context's password command, if the user is the context's user. */
  readonly passwordCommand: string | undefined;
  readonly archive: ArchiveLocation | undefined;
  /** The environment without the variables of other clusters. */
  readonly environment: Environment;
  /** The names of the variables with credentials that were ignored because they belong to another cluster. */
  readonly ignored: readonly string[];
}

/** The context and the variables that apply to the chosen servers. */
interface Sources {
  readonly environment: Environment;
  readonly context: Partial<Context>;
  readonly name?: string;
}

/**
 * Returns the contexts in the config file.
 * @throws UsageError if the file is unusable, or if `flag` names a file that does not exist.
 */
export async function loadContexts(flag: string | undefined, environment: Environment): Promise<Contexts> {
  const path = configPathOf(flag, environment);
  if (path !== undefined && existsSync(path)) return (await import("./config-file.ts")).readContexts(path);
  if (flag === undefined) return { current: undefined, contexts: new Map() };
  throw new UsageError(
    `the config file ${JSON.stringify(flag)} does not exist`,
    "check the path in --config",
  );
}

/**
 * Returns the settings of the cluster that the flags choose. Each comes from a flag, or else from a variable of that
 * cluster, or else from its context.
 * @throws UsageError if the config file is unusable, the context does not exist, or a TLS setting is invalid.
 */
export async function resolveCluster(
  flags: ArchiveFlagValues,
  variables: Environment,
): Promise<ClusterSettings> {
  const sources = await selectSources(flags, variables);
  const { environment, context, name } = sources;
  const setting = (variable: string) => environmentSetting(environment, variable);
  const user = userOf(flags, sources);
  const url = flags.archive ?? (environment["METASTORE_ARCHIVE"] || context.archive?.url);
  const identity = environment["METASTORE_IDENTITY"] || context.archive?.identity;
  const listed = flags.endpoints?.join(",") ?? setting("ENDPOINTS") ?? context.endpoints?.join(",");
  const endpoints = listed && splitAddresses(listed).join(",");
  return {
    name,
    endpoints,
    tls: tlsOf(flags, sources),
    user,
    passwordCommand: user?.name === context.user ? context.passwordCommand : undefined,
    archive:
      url === undefined ? undefined : { url, identity: flags.identity ?? (identity ? [identity] : []) },
    changes: flags.changes ?? context.changes,
    namespace: context.namespace,
    readOnly:
      name === undefined
        ? context.readOnly || (await isProtected(endpoints, flags, variables))
        : context.readOnly,
    timeout:
      flags.timeout ?? environmentSetting(environment, "TIMEOUT", "COMMAND_TIMEOUT") ?? context.timeout,
    color: context.color,
    environment,
    ignored: Object.keys(variables).filter(
      (each) => /_(USER|PASSWORD|CERT)$/.test(each) && variables[each] && !(each in environment),
    ),
  };
}

function userOf(flags: ClusterFlags, { environment, context }: Sources): ClusterSettings["user"] {
  const text = flags.user ?? environmentSetting(environment, "USER") ?? context.user;
  if (text === undefined) return undefined;
  if (text === flags.batchUser?.name) return flags.batchUser;
  const variable = environmentSetting(environment, "PASSWORD");
  // A context never stores a password.
  const isWholeName = flags["password-file"] !== undefined || text === context.user;
  const { name, password = variable } = parseUser(text, isWholeName);
  return { name, password };
}

/** Returns true if a read-only context protects servers that no context has chosen, and otherwise undefined. */
async function isProtected(
  endpoints: string | undefined,
  flags: ClusterFlags,
  variables: Environment,
): Promise<true | undefined> {
  const path = configPathOf(flags.config, variables);
  if (path === undefined || !existsSync(path)) return undefined;
  const { current, contexts } = await loadContexts(flags.config, variables);
  const chosen = flags.context ?? (variables["METASTORE_CONTEXT"] || current);
  const { isReadOnlyAt } = await import("./read-only-addresses.ts");
  return isReadOnlyAt(endpoints, contexts, chosen) || undefined;
}

/**
 * The first of these chooses the servers: `--endpoints`, `--context`, an ENDPOINTS variable, METASTORE_CONTEXT, and the
 * current context of the config file.
 */
async function selectSources(flags: ClusterFlags, variables: Environment): Promise<Sources> {
  const listed = environmentSetting(variables, "ENDPOINTS");
  const inherited = variables["METASTORE_CONTEXT"] || undefined;
  const named = flags.context === null ? undefined : (flags.context ?? inherited);
  const contextOf = (file: Contexts, name: string): Context =>
    withAbsolutePaths(
      contextNamed(file, name),
      dirname(configPathOf(flags.config, variables) ?? ""),
      variables,
    );
  const addresses = flags.endpoints?.join(",") ?? (typeof flags.context === "string" ? undefined : listed);
  if (addresses !== undefined) {
    const environment = await variablesForAddresses(addresses, flags, variables);
    if (named === undefined) return { environment, context: {} };
    return {
      environment,
      context: withoutCredentials(contextOf(await loadContexts(flags.config, variables), named)),
    };
  }
  const none = { environment: variables, context: {} };
  if (flags.context === null) return none;
  const file = await loadContexts(flags.config, variables);
  const name = named ?? file.current;
  if (name === undefined) return none;
  const isDefault = listed === undefined && name === (inherited ?? file.current);
  // A password can only be meant for this command's user if no variable names a cluster or a user, and the current
  // context has no user.
  const currentUser = file.current === undefined ? undefined : file.contexts.get(file.current)?.user;
  const isPasswordAlone =
    (listed ?? inherited ?? environmentSetting(variables, "USER") ?? currentUser) === undefined;
  const environment = withoutClusterVariables(
    variables,
    (each) =>
      (isDefault && each.startsWith("METASTORE_")) || (isPasswordAlone && each === "METASTORE_PASSWORD"),
  );
  return { environment, context: contextOf(file, name), name };
}

/**
 * Removes the variables of other clusters than `addresses`. If no variable names a cluster, the credentials in the
 * METASTORE_ variables belong to the current context, because a command without flags sends them there.
 */
async function variablesForAddresses(
  addresses: string,
  flags: ClusterFlags,
  variables: Environment,
): Promise<Environment> {
  const isClusterNamed = environmentSetting(variables, "ENDPOINTS") || variables["METASTORE_CONTEXT"];
  const hasCredentials = ["USER", "PASSWORD", "CERT"].some((name) => variables[`METASTORE_${name}`]);
  if (isClusterNamed || !hasCredentials) return variablesFor(addresses, variables);
  const { current, contexts } = await loadContexts(flags.config, variables);
  const context = current === undefined ? undefined : contexts.get(current);
  if (context?.endpoints === undefined) return variablesFor(addresses, variables);
  const withSchemes = (list: string, isTls: boolean): string =>
    splitAddresses(list)
      .map((each) => (isTls && !each.includes("://") ? `https://${each}` : each))
      .join(",");
  const hasTlsFlag = flags.cacert !== undefined || flags.cert !== undefined;
  const { METASTORE_ENDPOINTS: _, ...kept } = variablesFor(withSchemes(addresses, hasTlsFlag), {
    ...variables,
    METASTORE_ENDPOINTS: withSchemes(context.endpoints.join(","), context.tls !== undefined),
  });
  // The context cannot use a password without a user, so that password is meant for --user.
  const isPasswordAlone = context.user === undefined && !variables["METASTORE_USER"];
  return isPasswordAlone ? { ...kept, METASTORE_PASSWORD: variables["METASTORE_PASSWORD"] } : kept;
}

/** Returns whether a variable supplies the user of a command that has these `--endpoints`. */
export function hasUserVariableFor(endpoints: readonly string[], variables: Environment): boolean {
  return environmentSetting(variablesFor(endpoints.join(","), variables), "USER") !== undefined;
}

function tlsOf(flags: ClusterFlags, { environment, context }: Sources): ClusterSettings["tls"] {
  const ca = flags.cacert ?? environmentSetting(environment, "CACERT");
  const cert = flags.cert ?? environmentSetting(environment, "CERT");
  const key = flags.key ?? environmentSetting(environment, "KEY");
  if ((cert === undefined) !== (key === undefined))
    throw new UsageError(
      "--cert and --key must be used together",
      "specify both --cert and --key, or neither",
    );
  const insecureSkipVerify =
    flags["insecure-skip-tls-verify"] ?? skipVerifyVariable(environment) ?? context.tls?.insecureSkipVerify;
  if (ca === undefined && cert === undefined && !insecureSkipVerify && context.tls === undefined)
    return undefined;
  return {
    ca: ca ?? context.tls?.ca,
    cert: cert ?? context.tls?.cert,
    key: key ?? context.tls?.key,
    insecureSkipVerify,
    isCaOfContext: ca === undefined,
    isCertOfContext: cert === undefined,
  };
}

/** @throws UsageError if the variable is set and is not a boolean. */
function skipVerifyVariable(environment: Environment): boolean | undefined {
  const value = environmentSetting(environment, "INSECURE_SKIP_TLS_VERIFY");
  const isOn = value === undefined ? undefined : parseBoolean(value);
  if (value === undefined || isOn !== undefined) return isOn;
  throw new UsageError(
    `invalid INSECURE_SKIP_TLS_VERIFY environment variable: ${JSON.stringify(value)}`,
    "set METASTORE_INSECURE_SKIP_TLS_VERIFY or ETCDCTL_INSECURE_SKIP_TLS_VERIFY to true or false",
  );
}

/**
 * Returns a context (saved connection settings) without its endpoints, credentials, archive, changes and `insecureSkipVerify`,
 * for use when the user has specified other endpoints.
 */
function withoutCredentials({ namespace, readOnly, timeout, tls }: Context): Partial<Context> {
  return { namespace, readOnly, timeout, tls: tls && { ca: tls.ca } };
}

/** Resolves the context's paths against the config file's directory. `~/` is the home directory. */
function withAbsolutePaths(context: Context, directory: string, environment: Environment): Context {
  const { tls, archive, changes } = context;
  const home = environment["HOME"] ?? environment["USERPROFILE"] ?? "~";
  const absolute = (path: string | undefined) =>
    path && (path.startsWith("~/") ? resolve(home, path.slice(2)) : resolve(directory, path));
  return {
    ...context,
    ...(changes && { changes: absolute(changes) }),
    ...(tls && { tls: { ...tls, ca: absolute(tls.ca), cert: absolute(tls.cert), key: absolute(tls.key) } }),
    ...(archive && {
      archive: {
        url: archive.url.includes("://") ? archive.url : absolute(archive.url)!,
        identity: absolute(archive.identity),
      },
    }),
  };
}
