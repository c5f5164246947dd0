/** Reads the settings that the CLI and the client library share: environment variables, durations and booleans. */

import { UsageError } from "./errors.ts";

/** Environment variables by name, such as `process.env`. */
export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the value of the variable `METASTORE_<name>`, or else of etcdctl's variable for the same setting. An
 * empty variable counts as unset.
 */
export function environmentSetting(
  environment: Environment,
  name: string,
  etcdctlName = name,
): string | undefined {
  return environment[`METASTORE_${name}`] || environment[`ETCDCTL_${etcdctlName}`] || undefined;
}

/** Parses 1, t, true, 0, f or false as a boolean, ignoring case. Returns undefined for any other text. */
export function parseBoolean(value: string): boolean | undefined {
  if (/^(1|t|true)$/i.test(value)) return true;
  return /^(0|f|false)$/i.test(value) ? false : undefined;
}

const unitMs = new Map([
  ["ms", 1],
  ["s", 1_000],
  ["m", 60_000],
  ["h", 3_600_000],
  ["d", 86_400_000],
]);

/**
 * Parses "200ms", "5s", "1h30m" or a plain number of seconds, and returns milliseconds.
 * @throws UsageError if the text is not a duration.
 */
export function parseDuration(text: string): number {
  if (/^\d+(\.\d+)?$/.test(text)) return Math.round(Number(text) * 1_000);
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(ms|s|m|h|d)/g)];
  if (parts.length === 0 || parts.map((part) => part[0]).join("") !== text) {
    throw new UsageError(
      `invalid duration ${JSON.stringify(text)}`,
      "use a duration such as 200ms, 5s or 1h30m",
    );
  }
  return Math.round(parts.reduce((sum, part) => sum + Number(part[1]) * unitMs.get(part[2]!)!, 0));
}

/** Formats a duration, for example as "250ms", "5s" or "1.5s". */
export function formatDuration(durationMs: number): string {
  return durationMs < 1_000 ? `${durationMs}ms` : `${durationMs / 1_000}s`;
}

/**
 * Parses a size such as "4096", "500MB" or "1.5GiB", and returns bytes.
 * @throws UsageError if the text is not a size.
 */
export function parseSize(text: string, name: string): number {
  const [, number, unit, binary] = /^(\d+(?:\.\d+(?=\s?[kmgt]))?)\s?(?:([kmgt])(i)?)?b?$/i.exec(text) ?? [];
  const exponent = unit === undefined ? 0 : "kmgt".indexOf(unit.toLowerCase()) + 1;
  const bytes = Math.round(Number(number) * (binary === undefined ? 1_000 : 1_024) ** exponent);
  if (Number.isSafeInteger(bytes)) return bytes;
  throw new UsageError(
    `${name} is not a size: ${JSON.stringify(text)}`,
    "use a size such as 4096, 500MB or 2GiB",
  );
}
