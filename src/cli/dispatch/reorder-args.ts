/**
 * Rewrites the command line before it is parsed, so that global flags may come before the command name, as
 * they may with etcdctl.
 */

import { connectionFlags, outputFlags } from "../flags.ts";

/**
 * Moves global flags that precede the command behind it: `--endpoints a:1 get k` becomes `get k --endpoints
 * a:1`. etcdctl accepts flags before the command, but oclif's parser does not.
 */
export function commandFirst(argv: readonly string[]): readonly string[] {
  if (argv[0]?.startsWith("-") !== true) return argv;
  const takesValue = globalFlagArity();
  let count = 0;
  for (let word: string | undefined = argv[0]; word !== undefined; word = argv[count]) {
    const flag = word.startsWith("--") ? word.replace(/=.*$/s, "") : word.slice(0, 2);
    const hasValue = takesValue.get(flag);
    if (hasValue === undefined) break;
    count += hasValue && flag === word ? 2 : 1;
  }
  const words = argv.slice(count);
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return [...words.slice(0, end), ...argv.slice(0, count), ...words.slice(end)];
}

/** Maps every spelling of the global flags to whether the flag takes a value. */
function globalFlagArity(): ReadonlyMap<string, boolean> {
  const flags = Object.entries({ ...outputFlags, ...connectionFlags });
  return new Map(
    flags.flatMap(([name, { type, char, charAliases = [], aliases = [] }]) => [
      ...[name, ...aliases].map((long) => [`--${long}`, type === "option"] as const),
      ...[char, ...charAliases].map((short) => [`-${short}`, type === "option"] as const),
    ]),
  );
}
