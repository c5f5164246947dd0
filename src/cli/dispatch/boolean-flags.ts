import { UsageError } from "../../lib/errors.ts";

/** What tells a flag that takes no value from the others. */
type FlagKinds = Readonly<
  Record<
    string,
    {
      readonly type: string;
      readonly char?: string | undefined;
      readonly aliases?: readonly string[] | undefined;
    }
  >
>;

/**
 * Flags without a value written as in Go, `--prefix=true`, which etcdctl takes: as the parser wants them. It would take the value
 * for another key, and `del` would delete that.
 *
 * @throws UsageError for a value that is none of a switch
 */
export function withoutSwitchValues(argv: readonly string[], flags: FlagKinds): string[] {
  const names = switchNames(flags);
  const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
  let words: string[] = [];
  for (const word of argv.slice(0, end).flatMap((each) => singleFlags(each, flags))) {
    const [, flag = "", value] = /^(-[^=]+)=(.*)$/s.exec(word) ?? [];
    if (!names.has(flag)) words.push(word);
    else if (isSwitchedOn(flag, value!)) words.push(flag);
    // Of one that is given twice the last counts.
    else words = words.filter((each) => names.get(each) !== names.get(flag));
  }
  return [...words, ...argv.slice(end)];
}

/** The name of each switch, by each of its spellings. */
function switchNames(flags: FlagKinds): Map<string, string> {
  const names = new Map<string, string>();
  for (const [name, { type, char, aliases = [] }] of Object.entries(flags)) {
    if (type !== "boolean") continue;
    for (const each of [name, ...aliases]) names.set(`--${each}`, name);
    if (char !== undefined) names.set(`-${char}`, name);
  }
  return names;
}

/** -qy is -q and -y, and -yojson is -y and -ojson; any other word stays as it is. */
function singleFlags(word: string, flags: FlagKinds): string[] {
  const kindOf = (letter: string) => Object.values(flags).find(({ char }) => char === letter)?.type;
  if (!word.startsWith("-")) return [word];
  const letters = [...word.slice(1)];
  const end = letters.findIndex((letter) => kindOf(letter) !== "boolean");
  if (end === -1 && letters.length > 0) return letters.map((letter) => `-${letter}`);
  if (end <= 0 || kindOf(letters[end]!) === undefined) return [word];
  return [...letters.slice(0, end), letters.slice(end).join("")].map((each) => `-${each}`);
}

/** What a value says in each of Go's spellings; undefined: it is none of a switch. */
export function switchValue(value: string): boolean | undefined {
  if (/^(1|t|true)$/i.test(value)) return true;
  return /^(0|f|false)$/i.test(value) ? false : undefined;
}

/**
 * Whether this value of a switch turns it on.
 *
 * @throws UsageError for a value that is none of a switch
 */
export function isSwitchedOn(flag: string, value: string): boolean {
  const isOn = switchValue(value);
  if (isOn !== undefined) return isOn;
  throw new UsageError(
    `${flag} takes no value: ${JSON.stringify(value)}`,
    `write ${flag} alone, or leave it out`,
  );
}
