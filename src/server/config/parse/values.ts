/** Parses flag values into booleans, integers, durations and lists, using the same notation as etcd. */

import { UsageError } from "../../../lib/errors.ts";

/** An unparsed flag value and where it came from. */
export interface RawValue {
  readonly text: string;
  /** The origin of the value, for messages. Examples: "--name", "METASTORE_NAME", "name in FILE". */
  readonly source: string;
}

const trueWords = new Set(["true", "t", "1"]);
const falseWords = new Set(["false", "f", "0"]);

/** Parses the values that Go's strconv.ParseBool accepts, ignoring case. Throws UsageError. */
export function parseBoolean({ text, source }: RawValue): boolean {
  const word = text.toLowerCase();
  if (trueWords.has(word)) return true;
  if (falseWords.has(word)) return false;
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

const unitMs: Record<string, number> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  μs: 1e-3,
  ms: 1,
  s: 1e3,
  m: 60e3,
  h: 3600e3,
};

/**
 * Parses a non-negative duration in the notation of Go's time.ParseDuration and returns milliseconds. Throws
 * UsageError.
 */
export function parseDurationMs({ text, source }: RawValue): number {
  if (text === "0") return 0;
  // The micro signs are escaped because the bundled program is read as Latin-1 (see scripts/program.js).
  const parts = /^(?:(?:\d+\.?\d*|\.\d+)(?:ns|us|\u00b5s|\u03bcs|ms|s|m|h))+$/.test(text)
    ? [...text.matchAll(/(\d+\.?\d*|\.\d+)(ns|us|\u00b5s|\u03bcs|ms|s|m|h)/g)]
    : [];
  const totalMs = parts.reduce(
    (sum, [, number, unit]) => sum + Number(number) * (unitMs[unit ?? ""] ?? 0),
    0,
  );
  // Go's durations are limited to 2^63 nanoseconds.
  if (parts.length === 0 || totalMs > 2 ** 63 / 1e6) {
    throw new UsageError(
      `${source}: ${JSON.stringify(text)} is not a valid duration`,
      "Use a number with a unit, for example 500ms, 5s, 10m or 1h30m.",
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
