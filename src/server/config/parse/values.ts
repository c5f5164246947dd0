/** Parses flag values into booleans, integers, sizes, durations and lists. Each of etcd's notations has the meaning that it has there. */

import { UsageError } from "../../../lib/errors.ts";
import { parseBoolean as booleanOf, durationMsOf, parseSize } from "../../../lib/settings.ts";

/** An unparsed flag value and where it came from. */
export interface RawValue {
  readonly text: string;
  /** The origin of the value, for messages. Examples: "--name", "METASTORE_NAME", "name in FILE". */
  readonly source: string;
}

/** Parses the values that Go's strconv.ParseBool accepts, ignoring case. Throws UsageError. */
export function parseBoolean({ text, source }: RawValue): boolean {
  const isOn = booleanOf(text);
  if (isOn !== undefined) return isOn;
  throw new UsageError(
    `${source}: ${JSON.stringify(text)} is neither true nor false`,
    `Use ${source}=true or ${source}=false.`,
  );
}

/** Parses an integer from `min` to `max`, inclusive. Throws UsageError. */
export function parseInteger({ text, source }: RawValue, { min, max }: { min: number; max: number }): number {
  const number = /^[+-]?\d{1,20}$/.test(text) ? Number(text) : Number.NaN;
  if (!Number.isSafeInteger(number) || number < min || number > max) {
    throw new UsageError(
      `${source}: ${JSON.stringify(text)} is not an integer from ${min} to ${max}`,
      "Use a number in this range, written in digits without a unit.",
    );
  }
  return number;
}

/**
 * Parses a 64-bit integer as Go's flag package does: the prefixes 0x, 0o, 0b and 0 select the base, and
 * underscores may separate digits. A result beyond 2^53 is approximate. Throws UsageError.
 */
export function parseGoInteger({ text, source }: RawValue): number {
  const [, sign, digits] =
    /^([+-]?)(0x(?:_?[\da-f])+|0o(?:_?[0-7])+|0b(?:_?[01])+|0(?:_?[0-7])*|[1-9](?:_?\d)*)$/i.exec(text) ?? [];
  const magnitude = Number(digits?.replaceAll("_", "").replace(/^0(?=\d)/, "0o"));
  if (magnitude <= 2 ** 64) return sign === "-" ? 0 - magnitude : magnitude;
  throw new UsageError(
    `${source}: ${JSON.stringify(text)} is not an integer`,
    "Use a number of at most 64 bits, written in digits without a unit or leading zeros.",
  );
}

/** Returns `value` with a size such as "8GB" replaced by its bytes. An integer stays as it is. Throws UsageError. */
export function inBytes<Value extends RawValue>(value: Value): Value {
  // A hexadecimal integer can end with a letter too.
  const hasUnit = /^(?![+-]?0x).*\d ?[a-z]+$/i.test(value.text);
  return hasUnit ? { ...value, text: String(parseSize(value.text, value.source)) } : value;
}

/**
 * Parses a non-negative duration and returns milliseconds. As in Go's time.ParseDuration, only 0 needs no unit. Throws
 * UsageError.
 */
export function parseDurationMs({ text, source }: RawValue): number {
  const totalMs = text === "0" ? 0 : durationMsOf(text);
  // Go's durations are limited to 2^63 nanoseconds.
  if (totalMs === undefined || totalMs > 2 ** 63 / 1e6) {
    throw new UsageError(
      `${source}: ${JSON.stringify(text)} is not a valid duration`,
      "Use a number with a unit, for example 500ms, 5s, 1h30m or 7d.",
    );
  }
  return totalMs;
}

/** Parses a duration like `parseDurationMs`, but also accepts a sign. Throws UsageError. */
export function parseSignedDurationMs({ text, source }: RawValue): number {
  const magnitudeMs = parseDurationMs({ text: text.replace(/^[+-](?=[\d.])/, ""), source });
  return text.startsWith("-") ? 0 - magnitudeMs : magnitudeMs;
}

/** Splits a comma-separated list into trimmed, non-empty items. */
export function parseList({ text }: RawValue): string[] {
  return text
    .split(",")
    .map((item) => item.trim())
    .filter((item) => item !== "");
}
