/** The parsers that entries of the flag table choose from. A parser holds a flag's bounds and determines its type. */

import { UsageError } from "../../../lib/errors.ts";
import {
  inBytes,
  parseBoolean,
  parseGoInteger,
  parseInteger,
  parseList,
  parseSignedDurationMs,
} from "../parse/values.ts";
import type { FlagParser, GivenValue } from "./flag-spec.ts";

export const asBoolean: FlagParser<boolean> = { type: "boolean", parse: parseBoolean };
export const asText: FlagParser<string> = { type: "string", parse: ({ text }) => text };
export const asOptionalText = converted(asText, (text) => text || undefined);
export const asList: FlagParser<readonly string[]> = { type: "list", parse: parseList };

export function asChoice<const Choice extends string>(choices: readonly Choice[]): FlagParser<Choice> {
  const parse = ({ text, source }: GivenValue): Choice => {
    const choice = choices.find((each) => each === text);
    if (choice !== undefined) return choice;
    throw new UsageError(
      `${source}: ${JSON.stringify(text)} is not a valid value`,
      `Use one of: ${choices.join(", ")}.`,
    );
  };
  return { type: "choice", choices, parse };
}

/** Returns a parser that rejects an integer outside `bounds`. etcd's flags accept Go's notation, such as 0x10. */
export function asInteger(bounds: { min: number; max: number }): FlagParser<number> {
  const parse = (value: GivenValue): number => {
    const text = value.flag.family === "etcd" ? String(parseGoInteger(value)) : value.text;
    return parseInteger({ text, source: value.source }, bounds);
  };
  return { type: "integer", parse };
}

/**
 * Returns a parser for one of etcd's integer flags. A value outside the range that MetaStore supports is replaced by
 * the nearest bound, with a warning. A negative value is rejected unless `isSigned`. `zero` is the value that 0
 * stands for.
 */
export function asClampedInteger({
  min = 0,
  max = Number.MAX_SAFE_INTEGER,
  zero = 0,
  isSigned = false,
} = {}): FlagParser<number> {
  const parse = (value: GivenValue): number => {
    const given = parseGoInteger(value) || zero;
    if (given < 0 && !isSigned)
      throw new UsageError(
        `${value.source}: ${JSON.stringify(value.text)} is negative`,
        `Use a number from ${min} to ${max}.`,
      );
    const used = Math.min(max, Math.max(min, given));
    if (used !== given) warnReplaced(value, `is not in the range from ${min} to ${max}`, used);
    return used;
  };
  return { type: "integer", parse };
}

/** Returns a parser for a number of bytes that also accepts a size such as 8GB. */
export function asSize(parser: FlagParser<number>): FlagParser<number> {
  return { type: "size", parse: (value) => parser.parse(inBytes(value)) };
}

/**
 * Returns a parser for a duration, in milliseconds. etcd accepts negative durations, so a negative value is replaced
 * by 0, with a warning. `zero` is the value that 0 stands for. A value below `min` is raised to it, with a warning.
 */
export function asDurationMs({ zero = 0, min = 0 } = {}): FlagParser<number> {
  const parse = (value: GivenValue): number => {
    const signedMs = parseSignedDurationMs(value);
    if (signedMs < 0) warnReplaced(value, "is negative", 0);
    return atLeastMs(min, Math.max(0, signedMs) || zero, value);
  };
  return { type: "duration", parse };
}

/** Raises the duration that was parsed from `value` to `minMs`, with a warning. */
export function atLeastMs(minMs: number, givenMs: number, value: GivenValue): number {
  if (givenMs < minMs) warnReplaced(value, "is below the minimum", `${minMs}ms`);
  return Math.max(minMs, givenMs);
}

/** Returns a parser that passes the result of `parser` through `convert`. */
export function converted<Parsed, Value>(
  parser: FlagParser<Parsed>,
  convert: (parsed: Parsed, value: GivenValue) => Value,
): FlagParser<Value> {
  return { ...parser, parse: (value) => convert(parser.parse(value), value) };
}

/** Records a warning that a flag's value is unusable and that the value `used` replaces it. */
export function warnReplaced(
  { text, source, warnings }: GivenValue,
  problem: string,
  used: string | number,
): void {
  warnings.push(`${source}: ${JSON.stringify(text)} ${problem}; using ${used}`);
}
