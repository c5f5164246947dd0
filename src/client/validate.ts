/** What a value must be: a test, and the words that say so. */
export interface Kind {
  readonly words: string;
  readonly fits: (value: unknown) => boolean;
}

export const kinds = {
  flag: { words: "true or false", fits: (value) => typeof value === "boolean" },
  text: { words: "a string", fits: (value) => typeof value === "string" },
  bytes: { words: "a Buffer", fits: (value): boolean => Buffer.isBuffer(value) },
  whole: {
    words: "a whole number from 0 on",
    fits: (value) => Number.isSafeInteger(value) && (value as number) >= 0,
  },
  integer: { words: "a whole number", fits: Number.isSafeInteger },
  above0: { words: "a number above 0", fits: (value) => typeof value === "number" && value > 0 },
  id: {
    words: "a bigint of 64 bits",
    fits: (value) => typeof value === "bigint" && BigInt.asIntN(64, value) === value,
  },
  memberId: {
    words: "a bigint of 64 bits without a sign",
    fits: (value) => typeof value === "bigint" && BigInt.asUintN(64, value) === value,
  },
  signal: { words: "an AbortSignal", fits: (value) => value instanceof AbortSignal },
  object: { words: "an object", fits: (value) => typeof value === "object" && value !== null },
  texts: {
    words: "a string or a list of strings",
    fits: (value) => [value].flat().every((text) => typeof text === "string"),
  },
  textList: {
    words: "a list of strings",
    fits: (value) => Array.isArray(value) && value.every((text) => typeof text === "string"),
  },
} as const satisfies Record<string, Kind>;

/** Every option of a call with what its value must be. */
export type OptionKinds<Options> = { readonly [Name in keyof Options]-?: Kind };

/** One of a few words. */
export function oneOf(...words: readonly string[]): Kind {
  return {
    words: words.map((word) => JSON.stringify(word)).join(" or "),
    fits: (value) => words.includes(value as string),
  };
}

/** @throws TypeError when `value` is not of the kind */
export function checkArgument(call: string, name: string, value: unknown, kind: Kind): void {
  if (!kind.fits(value)) throw new TypeError(`${call}: ${name} must be ${kind.words}, not ${nameOf(value)}`);
}

/**
 * For names and passwords, which the error does not tell.
 *
 * @throws TypeError when it is no string, or holds half of a character: all such halves have the same bytes
 */
export function checkText(call: string, name: string, value: unknown): void {
  checkArgument(call, name, value, kinds.text);
  if (!(value as string).isWellFormed())
    throw new TypeError(`${call}: ${name} holds half of a character, as of an emoji that was cut in two`);
}

/**
 * A misspelt option would be ignored without a word, and its default used.
 *
 * @throws TypeError when an option is unknown, or its value not of its kind
 */
export function checkOptions<Options extends object>(
  call: string,
  options: Options,
  optionKinds: OptionKinds<Options>,
): void {
  checkArgument(call, "the last argument", options, kinds.object);
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(optionKinds, name)) {
      const known = Object.keys(optionKinds).join(", ");
      throw new TypeError(`${call}: there is no option ${JSON.stringify(name)}, only ${known}`);
    }
    if (value !== undefined) checkArgument(call, name, value, optionKinds[name as keyof Options]);
  }
}

/** A short name of a value that does not belong where it was found. */
export function nameOf(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value === "object" && value !== null)
    return `an object of ${value.constructor?.name ?? "no class"}`;
  return typeof value === "bigint" ? `${value}n` : String(value);
}
