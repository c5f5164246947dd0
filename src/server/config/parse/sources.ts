/**
 * Decides which value each flag takes when it is set on the command line, in the environment or in the config
 * file.
 */

import { isDeepStrictEqual } from "node:util";
import { UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import {
  type CompatibilityFlag,
  environmentNames,
  type Flag,
  type FlagSpec,
  isAllowList,
  isDefault,
} from "../flags/flag-spec.ts";
import { flags, serveFlags } from "../flags/flags.ts";
import type { AvailableMemory } from "../memory-budget.ts";
import { parseConfigFile } from "./config-file.ts";
import { parseBoolean, type RawValue } from "./values.ts";

export interface ConfigInput {
  /** Flags that were given on the command line, by name without the leading dashes. */
  readonly flags: Readonly<Record<string, string | number | boolean | undefined>>;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Returns the text of the config file or a password file. Throws if it is unreadable, and UsageError if it is not text. */
  readonly readFile: (path: string) => string;
  /** Returns whether a data directory has saved changes. Defaults to false. */
  readonly hasChangeLog?: (dataDir: string) => boolean;
  /** Whether stderr is a terminal. */
  readonly isTerminal?: boolean;
  /** The amount of memory that the member may use. Defaults to the limits of the current process. */
  readonly memory?: AvailableMemory;
}

/**
 * The value of each flag that was set, after applying the precedence of command line, environment and config
 * file.
 */
export interface ResolvedValues {
  readonly values: ReadonlyMap<string, RawValue>;
  readonly warnings: readonly string[];
}

/**
 * Matches ETCD_* variables that are not flags but need no warning: etcd's own, those that sections/bitnami.ts
 * reads, and those that Kubernetes sets for a service named etcd.
 */
const unrelatedVariable =
  /^ETCD_(?:VERSION|UNSUPPORTED_ARCH|ROOT_PASSWORD(?:_FILE)?|START_FROM_SNAPSHOT|DISASTER_RECOVERY|SERVICE_(?:HOST|PORT(?:_\w+)?)|PORT(?:_\d+_(?:TCP|UDP)(?:_\w+)?)?)$/;

/**
 * Resolves the value of each flag. The precedence is: command line, METASTORE_* variable, ETCD_* variable,
 * default.
 *
 * With --config-file, the file decides the values of etcd's flags, as in etcd. The command line and the environment may
 * only repeat those values. MetaStore's own flags, such as --port, can still be overridden there.
 *
 * etcd exits if both a flag and its variable are set. Here the flag wins, with a warning if the values
 * differ.
 *
 * @throws UsageError for an unknown or unsupported flag, an invalid config file, or a flag that the file overrides.
 */
export function resolveValues(input: ConfigInput): ResolvedValues {
  const warnings: string[] = [];
  const fromUser = new Map<string, RawValue>();
  for (const flag of serveFlags) {
    const value = userValue(flag, input, warnings);
    if (value !== undefined) fromUser.set(flag.name, value);
  }
  assertKnownFlags(input);
  warnAboutUnknownVariables(input, warnings);

  const file = fromUser.get(flags.configFile.name);
  resolveCompatibilityFlags(fromUser, warnings);
  const values = file === undefined ? fromUser : withFile(file, fromUser, input, warnings);
  return { values, warnings };
}

/** Applies the renamed flags among `values`, and warns about or rejects the flags that MetaStore does not implement. */
function resolveCompatibilityFlags(values: Map<string, RawValue>, warnings: string[]): void {
  for (const flag of serveFlags) {
    const value = values.get(flag.name);
    if (value !== undefined && flag.support === "legacy") setReplacement(flag, value, values);
  }
  for (const flag of serveFlags) {
    const value = values.get(flag.name);
    if (value !== undefined) checkSupport(flag, value, warnings);
  }
}

/** Passes the value of a renamed flag on to its replacement, unless the replacement has its own value. */
function setReplacement(
  { replacement }: CompatibilityFlag,
  value: RawValue,
  values: Map<string, RawValue>,
): void {
  if (replacement === undefined) return;
  const { flag, gate } = replacement;
  const current = values.get(flag);
  if (gate === undefined) values.set(flag, current ?? value);
  else {
    // The last mention of a feature gate wins.
    const text = `${gate}=${parseBoolean(value)}${current === undefined ? "" : `,${current.text}`}`;
    values.set(flag, { text, source: (current ?? value).source });
  }
}

function userValue(flag: FlagSpec, input: ConfigInput, warnings: string[]): RawValue | undefined {
  const found: RawValue[] = [];
  const given = input.flags[flag.name];
  if (given !== undefined && (given !== "" || isAllowList(flag) || flag === flags.changeLogExclude))
    found.push({ text: String(given), source: `--${flag.name}` });
  for (const name of environmentNames(flag)) {
    const text = input.env[name];
    if (text === undefined || text === "") continue;
    if (/^(?:tcp|udp):\/\//.test(text) && flag === flags.port) {
      warnings.push(
        `ignoring ${name}=${text}, which is not a port; Kubernetes sets such variables automatically for each Service`,
      );
      continue;
    }
    found.push({ text, source: name });
  }
  const [winner, ...shadowed] = found;
  for (const { source, text } of shadowed) {
    if (winner !== undefined && text !== winner.text) {
      warnings.push(`${source} is shadowed by ${winner.source} and ignored`);
    }
  }
  return winner;
}

function withFile(
  file: RawValue,
  fromUser: ReadonlyMap<string, RawValue>,
  input: ConfigInput,
  warnings: string[],
): Map<string, RawValue> {
  const path = file.text;
  let text: string;
  try {
    text = input.readFile(path);
  } catch (error) {
    if (error instanceof UsageError) throw error;
    const reason = error instanceof Error ? error.message : String(error);
    throw new UsageError(
      `${file.source}: cannot read ${path}: ${reason}`,
      "Check that the file exists and that this user can read it.",
    );
  }
  const { values: fromFile, warnings: fileWarnings } = parseConfigFile(path, text);
  warnings.push(...fileWarnings);
  const values = new Map(fromFile).set(flags.configFile.name, file);
  resolveCompatibilityFlags(values, warnings);
  const overridden: string[] = [];
  for (const flag of serveFlags) {
    const value = fromUser.get(flag.name);
    if (value === undefined || flag.support !== "supported" || flag === flags.configFile) continue;
    if (flag.family === "metastore" || isSameValue(flag, value, values.get(flag.name)))
      values.set(flag.name, value);
    else overridden.push(value.source);
  }
  if (overridden.length === 0) return values;
  // The message has no values, because they may be passwords.
  throw new UsageError(
    `the config file ${path} overrides ${overridden.join(", ")} with another value or with the default`,
    `Move these settings into ${path}, or remove them. With a config file, etcd's flags are read only from that file.`,
  );
}

/** Returns whether `value` is another notation of the value in the config file, or of the default if the file has none. */
function isSameValue(flag: Flag, value: RawValue, inFile: RawValue | undefined): boolean {
  if (inFile === undefined && flag.default === "") return false;
  const other = inFile ?? { ...value, text: flag.default };
  const parse = (raw: RawValue): unknown => flag.parse({ ...raw, flag, isSet: true, warnings: [] });
  return value.text === other.text || isDeepStrictEqual(parse(value), parse(other));
}

function checkSupport(flag: FlagSpec, value: RawValue, warnings: string[]): void {
  switch (flag.support) {
    case "supported":
      return;
    case "legacy":
      assertValidChoice(flag, value);
      warnings.push(flag.reason.replace("{flag}", () => value.source));
      return;
    case "ignored":
      if (!isDefault(value, flag)) warnings.push(`${value.source} has no effect: ${flag.reason}`);
      return;
    case "unsupported":
      if (isDefault(value, flag)) return;
      throw new UsageError(
        `${value.source} is not supported: ${flag.reason}`,
        `Remove ${value.source} and start again.`,
      );
  }
}

/**
 * Throws UsageError if a deprecated flag has a value that is not one of its choices. etcd does the same, with
 * the same message, even though it ignores the flag.
 */
function assertValidChoice({ name, choices }: FlagSpec, { text }: RawValue): void {
  if (choices === undefined || text.split(",").every((item) => choices.includes(item))) return;
  const quoted = JSON.stringify(text);
  throw new UsageError(
    `invalid value ${quoted} for flag -${name}: invalid value ${quoted}`,
    `Use one of: ${choices.join(", ")}.`,
  );
}

function assertKnownFlags(input: ConfigInput): void {
  const known = new Set(serveFlags.map(({ name }) => name));
  const unknown = Object.keys(input.flags).find(
    (name) => input.flags[name] !== undefined && !known.has(name),
  );
  if (unknown !== undefined) {
    throw new UsageError(
      `unknown flag --${unknown}`,
      `Run "${commandText("serve", ["--help"])}" to list the flags.`,
    );
  }
}

function warnAboutUnknownVariables(input: ConfigInput, warnings: string[]): void {
  const known = new Set(serveFlags.flatMap(environmentNames));
  for (const name of Object.keys(input.env)) {
    if (!name.startsWith("ETCD_") || known.has(name) || unrelatedVariable.test(name)) continue;
    warnings.push(`unrecognized environment variable ${name}`);
  }
}
