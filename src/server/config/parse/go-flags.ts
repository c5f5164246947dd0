import type { FlagSpec } from "../flags/flag-spec.ts";

export interface GivenFlags {
  /** As text, by name. */
  readonly flags: Readonly<Record<string, string>>;
  /** The words that are none of these flags, in order. */
  readonly rest: readonly string[];
}

/**
 * Takes the flags out of a command line as Go's flag package does, since scripts and units are written for it: `-name x`, `--name=x`, a
 * switch alone or with a value (`--name=false`), and of a flag that is given more than once the last counts.
 */
export function readGoFlags(
  words: readonly string[],
  specs: readonly Pick<FlagSpec, "name" | "type">[],
): GivenFlags {
  const types = new Map(specs.map(({ name, type }) => [name, type]));
  const flags: Record<string, string> = {};
  const rest: string[] = [];
  for (let i = 0; i < words.length; i++) {
    const word = words[i] as string;
    if (word === "--") return { flags, rest: [...rest, ...words.slice(i)] };
    const [, name = "", value] = /^--?([a-z][\w-]*)(?:=(.*))?$/s.exec(word) ?? [];
    const type = types.get(name);
    if (type === undefined) rest.push(word);
    else if (value !== undefined) flags[name] = value;
    else if (type === "boolean") flags[name] = "true";
    else if (i + 1 < words.length) flags[name] = words[++i] as string;
    // Whoever reads the rest says that it has no value, and knows it by two dashes alone.
    else rest.push(`--${name}`);
  }
  return { flags, rest };
}
