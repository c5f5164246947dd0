/**
 * Parses a command line the way Go's flag package does, so that scripts and systemd units written for etcd
 * work unchanged.
 */

import type { FlagSpec } from "../flags/flag-spec.ts";
import { limitFlags } from "../flags/limits.ts";

export interface GivenFlags {
  /** Unparsed flag values by flag name. */
  readonly flags: Readonly<Record<string, string>>;
  /** The command-line arguments that were not recognized as flags, in their original order. */
  readonly rest: readonly string[];
}

/**
 * Extracts the flags in `specs` from a command line. A flag may have one or two dashes, and its value follows
 * `=` or is the next argument. A boolean flag takes a value only after `=`. If a flag is repeated, the last
 * value wins, except that the values of --feature-gates add up, as in etcd.
 */
export function readGoFlags(
  args: readonly string[],
  specs: readonly Pick<FlagSpec, "name" | "type">[],
): GivenFlags {
  const types = new Map(specs.map(({ name, type }) => [name, type]));
  const flags: Record<string, string> = {};
  const rest: string[] = [];
  const set = (name: string, value: string): void => {
    flags[name] = name === limitFlags.featureGates.name && name in flags ? `${flags[name]},${value}` : value;
  };
  for (let i = 0; i < args.length; i++) {
    const arg = args[i] as string;
    if (arg === "--") return { flags, rest: [...rest, ...args.slice(i)] };
    const [, name = "", value] = /^--?([a-z][\w.-]*)(?:=(.*))?$/s.exec(arg) ?? [];
    const type = types.get(name);
    if (type === undefined) rest.push(arg);
    else if (value !== undefined) set(name, value);
    else if (type === "boolean") set(name, "true");
    else if (i + 1 < args.length) set(name, args[++i] as string);
    // The value is missing. Pass the flag on with two dashes, the only form that the next parser recognizes,
    // so that it reports the error.
    else rest.push(`--${name}`);
  }
  return { flags, rest };
}
