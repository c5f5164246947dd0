/** Describes a flag of `metastore serve`: its name, type, default and help, and whether MetaStore implements it. */

/** How a flag's value is parsed. A duration uses Go's notation ("1h30m"); "urls" and "list" are comma-separated. */
export type FlagType = "string" | "boolean" | "integer" | "duration" | "urls" | "list" | "choice";

/**
 * How MetaStore treats a flag.
 *
 * - "supported": the flag is implemented.
 * - "ignored": the flag has no effect. A non-default value produces a warning.
 * - "unsupported": ignoring the flag would be unsafe. A non-default value is an error.
 * - "legacy": etcd ignores or has deprecated the flag. Setting it produces a warning.
 */
export type FlagSupport = "supported" | "ignored" | "unsupported" | "legacy";

export interface FlagSpec {
  /** The flag's name without the leading dashes. */
  readonly name: string;
  /** "etcd" if etcd has the same flag, and "metastore" if only MetaStore has it. */
  readonly family: "metastore" | "etcd";
  readonly type: FlagType;
  readonly choices?: readonly string[];
  /** The flag's default value, written as on the command line. Empty if there is no fixed default. */
  readonly default: string;
  /** The description for `--help` and the flag reference, including any unit. */
  readonly help: string;
  readonly group: "MEMBER" | "CLUSTER" | "LIMITS" | "SECURITY" | "LOGGING" | "STORAGE";
  readonly support: FlagSupport;
  /**
   * Why MetaStore does not implement the flag. The text is shown in the warning or error about the flag, for
   * example after "--NAME is not supported:". For a "legacy" flag, it is the whole warning, in which `{flag}`
   * stands for the flag or variable that was set.
   */
  readonly reason?: string;
  /** The flag that a former name sets. With `gate`, the former flag sets one feature gate in that flag's list. */
  readonly replacement?: { readonly flag: string; readonly gate: string | undefined };
}

/** Returns the environment variables that set a flag, in order of precedence. */
export function environmentNames(flag: FlagSpec): readonly string[] {
  const suffix = flag.name.toUpperCase().replaceAll("-", "_");
  // METASTORE_CONFIG names the CLI's file of contexts, so it does not set etcd's obsolete --config flag.
  if (flag.name === "config") return ["ETCD_CONFIG"];
  return flag.family === "etcd" ? [`METASTORE_${suffix}`, `ETCD_${suffix}`] : [`METASTORE_${suffix}`];
}

/**
 * Returns whether the flag is a security allow list, such as --cors or --host-whitelist. An explicitly empty
 * value for such a flag must not be treated as unset, because the default is permissive.
 */
export function isAllowList({ group, type }: FlagSpec): boolean {
  return group === "SECURITY" && type === "list";
}
