import { connectionFlags, outputFlags } from "../flags.ts";

/** `--endpoints a:1 get k` as `get k --endpoints a:1`: etcdctl takes flags before the command too, the parser does not. */
export function commandFirst(argv: readonly string[]): readonly string[] {
  if (argv[0]?.startsWith("-") !== true) return argv;
  const takesValue = valueTakers();
  let count = 0;
  for (let word: string | undefined = argv[0]; word !== undefined; word = argv[count]) {
    const flag = word.startsWith("--") ? word.replace(/=.*$/s, "") : word.slice(0, 2);
    const isFollowed = takesValue.get(flag);
    if (isFollowed === undefined) break;
    count += isFollowed && flag === word ? 2 : 1;
  }
  const words = argv.slice(count);
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return [...words.slice(0, end), ...argv.slice(0, count), ...words.slice(end)];
}

/** The flags of all commands, in every spelling, and whether a value follows. */
function valueTakers(): ReadonlyMap<string, boolean> {
  const flags = Object.entries({ ...outputFlags, ...connectionFlags });
  return new Map(
    flags.flatMap(([name, { type, char, charAliases = [], aliases = [] }]) => [
      ...[name, ...aliases].map((long) => [`--${long}`, type === "option"] as const),
      ...[char, ...charAliases].map((short) => [`-${short}`, type === "option"] as const),
    ]),
  );
}
