/**
 * Decides which context (a named set of connection settings in the config file) a command uses. The YAML
 * parser is loaded only if the config file has to be read.
 */

import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import { type Environment, environmentSetting } from "../../lib/settings.ts";
import { configPathOf } from "./config-path.ts";
import { type Context, type Contexts, contextNamed } from "./context.ts";

/** The CLI flags that decide which context (saved connection settings) a command uses. */
export interface SelectionFlags {
  /**
   * The name of the context (saved connection settings) to use. Undefined selects the default, and null
   * selects none.
   */
  readonly context?: string | null | undefined;
  readonly config?: string | undefined;
  readonly endpoints?: readonly string[] | undefined;
}

/**
 * The environment variables and the context (saved connection settings) that apply to a command. The
 * command's flags override both.
 */
export interface Selection {
  /**
   * The environment variables that apply to a command. They override the settings of the selected context.
   */
  readonly environment: Environment;
  /**
   * The values that the command takes from the selected context (saved connection settings), with absolute
   * file paths. Empty if no context is selected.
   */
  readonly context: Partial<Context>;
  /** The name of the context, unless other endpoints replace those of the context. */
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
 * Selects the context. The first of these chooses the servers: `--endpoints`, `--context`, the ENDPOINTS
 * variable, METASTORE_CONTEXT, and the current context of the config file.
 * @throws UsageError if the config file is unusable or the context does not exist.
 */
export async function selectContext(flags: SelectionFlags, environment: Environment): Promise<Selection> {
  const none = { environment, context: {} };
  if (flags.context === null) return none;
  const hasVariable = environmentSetting(environment, "ENDPOINTS") !== undefined;
  const hasOtherEndpoints = flags.endpoints !== undefined || (hasVariable && flags.context === undefined);
  const requested = flags.context ?? (environment["METASTORE_CONTEXT"] || undefined);
  if (requested === undefined && hasOtherEndpoints) return none;
  const file = await loadContexts(flags.config, environment);
  const name = requested ?? file.current;
  if (name === undefined) return none;
  const directory = dirname(configPathOf(flags.config, environment) ?? "");
  const context = withAbsolutePaths(contextNamed(file, name), directory, environment);
  if (hasOtherEndpoints) return { environment, context: withoutCredentials(context) };
  // If --context overrides an ENDPOINTS variable, the TLS and user variables belong to that variable's cluster.
  return { environment: hasVariable ? withoutClusterVariables(environment) : environment, context, name };
}

/**
 * Returns a context (saved connection settings) without its endpoints, credentials, archive and `insecureSkipVerify`,
 * for use when the user has specified other endpoints.
 */
function withoutCredentials({ namespace, readOnly, timeout, tls }: Context): Partial<Context> {
  return { namespace, readOnly, timeout, tls: tls && { ca: tls.ca } };
}

/** Removes the variables that hold the address, TLS settings, credentials and archive of a cluster. */
export function withoutClusterVariables(environment: Environment): Environment {
  const pattern =
    /^(METASTORE|ETCDCTL)_(ENDPOINTS|CACERT|CERT|KEY|INSECURE_SKIP_TLS_VERIFY|USER|PASSWORD|ARCHIVE|IDENTITY)$/;
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !pattern.test(name)));
}

/** Resolves the context's paths against the config file's directory. `~/` is the home directory. */
function withAbsolutePaths(context: Context, directory: string, environment: Environment): Context {
  const { tls, archive } = context;
  const home = environment["HOME"] ?? environment["USERPROFILE"] ?? "~";
  const absolute = (path: string | undefined) =>
    path && (path.startsWith("~/") ? resolve(home, path.slice(2)) : resolve(directory, path));
  return {
    ...context,
    ...(tls && { tls: { ...tls, ca: absolute(tls.ca), cert: absolute(tls.cert), key: absolute(tls.key) } }),
    ...(archive && {
      archive: {
        url: archive.url.includes("://") ? archive.url : absolute(archive.url)!,
        identity: absolute(archive.identity),
      },
    }),
  };
}
