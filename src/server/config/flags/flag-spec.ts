/** Defines the entries of the flag table. An entry holds a flag's name, parser, bounds, default and help. */

import {
  inBytes,
  parseBoolean,
  parseDurationMs,
  parseGoInteger,
  parseList,
  parseSignedDurationMs,
  type RawValue,
} from "../parse/values.ts";

/** The notation of a flag's value. A duration has units ("1h30m"), a size may have one ("8GB"), and "urls" and "list" are comma-separated. */
export type FlagType = "string" | "boolean" | "integer" | "size" | "duration" | "urls" | "list" | "choice";

/** The heading under which `--help` and the flag reference list a flag. */
export type FlagGroup = "MEMBER" | "CLUSTER" | "LIMITS" | "SECURITY" | "LOGGING" | "STORAGE";

interface FlagSyntax {
  /** The flag's name without the leading dashes. */
  readonly name: string;
  /** "etcd" if etcd has the same flag, and "metastore" if only MetaStore has it. */
  readonly family: "metastore" | "etcd";
  readonly type: FlagType;
  readonly choices?: readonly string[];
  /** The flag's default value, written as on the command line. Empty if there is no fixed default. */
  readonly default: string;
}

/** The input of a flag's parser: the text that was given, or the default. */
export interface GivenValue extends RawValue {
  readonly flag: FlagSyntax;
  readonly isSet: boolean;
  /** The list to which the parser adds its warnings. */
  readonly warnings: string[];
}

export interface FlagParser<Value> extends Pick<FlagSyntax, "type" | "choices"> {
  /** Throws UsageError if the text is invalid. */
  readonly parse: (value: GivenValue) => Value;
}

/** A flag that MetaStore implements. */
export interface Flag<Value = unknown, IsSetting extends boolean = boolean>
  extends FlagSyntax,
    FlagParser<Value> {
  readonly support: "supported";
  readonly group: FlagGroup;
  /** The description for `--help` and the flag reference, including any unit. */
  readonly help: string;
  /** Whether the flag's value is a field of `Config`. */
  readonly isSetting: IsSetting;
}

/** An etcd flag that MetaStore recognizes but does not implement. */
export interface CompatibilityFlag extends FlagSyntax {
  /**
   * - "ignored": the flag has no effect. A non-default value produces a warning.
   * - "unsupported": ignoring the flag would be unsafe. A non-default value is an error.
   * - "legacy": etcd ignores or has deprecated the flag. Setting it produces a warning.
   */
  readonly support: "ignored" | "unsupported" | "legacy";
  /**
   * Why MetaStore does not implement the flag. The text is shown in the warning or error about the flag, for
   * example after "--NAME is not supported:". For a "legacy" flag, it is the whole warning, in which `{flag}`
   * stands for the flag or variable that was set.
   */
  readonly reason: string;
  /** The flag that a former name sets. With `gate`, the former flag sets one feature gate in that flag's list. */
  readonly replacement?: { readonly flag: string; readonly gate: string | undefined; readonly usage: string };
}

export type FlagSpec = Flag | CompatibilityFlag;

function declareAs<IsSetting extends boolean>(isSetting: IsSetting) {
  return <Value>(
    name: string,
    family: Flag["family"],
    group: FlagGroup,
    { parser, ...texts }: { parser: FlagParser<Value>; default?: string; help: string },
  ): Flag<Value, IsSetting> => ({
    name,
    family,
    group,
    support: "supported",
    isSetting,
    default: "",
    ...parser,
    ...texts,
  });
}

/** Declares a flag whose parsed value becomes a field of `Config`. The field is named after the entry's key. */
export const setting = declareAs(true);

/** Declares a flag that a rule combines with other flags. Only the rule's result is part of `Config`. */
export const ruleInput = declareAs(false);

/** Returns the environment variables that set a flag, in order of precedence. */
export function environmentNames(flag: Pick<FlagSpec, "name" | "family">): readonly string[] {
  const suffix = flag.name.toUpperCase().replaceAll("-", "_");
  // METASTORE_CONFIG names the CLI's file of contexts, so it does not set etcd's obsolete --config flag.
  if (flag.name === "config") return ["ETCD_CONFIG"];
  return flag.family === "etcd" ? [`METASTORE_${suffix}`, `ETCD_${suffix}`] : [`METASTORE_${suffix}`];
}

/**
 * Returns whether the flag is a security allow list, such as --host-whitelist. An explicitly empty
 * value for such a flag must not be treated as unset, because the default is permissive.
 */
export function isAllowList(flag: FlagSpec): boolean {
  return flag.support === "supported" && flag.group === "SECURITY" && flag.type === "list";
}

/**
 * Returns whether a value equals the flag's default in any notation. Throws UsageError for an invalid boolean,
 * integer or duration.
 */
export function isDefault(value: RawValue, flag: Pick<FlagSpec, "type" | "default">): boolean {
  const fallback: RawValue = { text: flag.default, source: value.source };
  switch (flag.type) {
    case "boolean":
      return parseBoolean(value) === parseBoolean(fallback);
    case "duration":
      return parseSignedDurationMs(value) === parseDurationMs(fallback);
    case "size":
      return parseGoInteger(inBytes(value)) === Number(fallback.text);
    case "integer":
      return parseGoInteger(value) === Number(fallback.text);
    case "list":
    case "urls":
      return parseList(value).join() === parseList(fallback).join();
    case "choice":
    case "string":
      return value.text === flag.default;
  }
}
