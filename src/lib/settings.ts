/** Reads the settings that the CLI, the client and the server share: variables, users, booleans, durations and sizes. */

import toMs from "parse-duration";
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

/**
 * Parses NAME or NAME:PASSWORD. The whole text is the name if a flag gives the password too, because a name such as
 * system:apiserver contains a colon itself. A variable does not count, since it may be left over from another user.
 */
export function parseUser(text: string, hasPasswordFlag: boolean): { name: string; password?: string } {
  const colon = hasPasswordFlag ? -1 : text.indexOf(":");
  return colon < 0 ? { name: text } : { name: text.slice(0, colon), password: text.slice(colon + 1) };
}

/** Hides what follows the first colon of a text that names no user, because it may be NAME:PASSWORD. */
export function withoutPassword(text: string): string {
  return text.replace(/:.*/s, ":REDACTED");
}

/** Parses 1, t, true, 0, f or false as a boolean, ignoring case. Returns undefined for any other text. */
export function parseBoolean(value: string): boolean | undefined {
  if (/^(1|t|true)$/i.test(value)) return true;
  return /^(0|f|false)$/i.test(value) ? false : undefined;
}

/** The units of Go's time.ParseDuration, days and weeks. Months and years have no fixed length. */
const durationPattern =
  /^(?:(?:\d+(?:\.\d*)?|\.\d+) ?(?:[num]s|[smhdw]|(?:(?:milli)?sec(?:ond)?|min(?:ute)?|hr|hour|day|wk|week)s?)(?:,? (?:and )?(?=[\d.]))?)+$/i;

/** Returns the milliseconds of a duration with units, such as "1h30m" or "2 days", and undefined for any other text. */
export function durationMsOf(given: string): number | undefined {
  // The micro signs are escaped because the bundled program is read as Latin-1 (see scripts/program.js).
  const text = given.trim().replace(/[\u00b5\u03bc]/g, "u");
  // The library skips what it does not know, reads "1,5h" as 15 hours, and takes "1M", a month elsewhere, for a minute.
  if (!durationPattern.test(text) || /M(?![a-zA-Z])/.test(text)) return undefined;
  const durationMs = toMs(text);
  return Number.isFinite(durationMs) ? durationMs! : undefined;
}

/**
 * Parses a duration like {@link durationMsOf}, or a plain number of seconds, and returns whole milliseconds.
 * @throws UsageError if the text is not a duration.
 */
export function parseDuration(text: string): number {
  const durationMs = durationMsOf(text) ?? (/^[\d.]+$/.test(text) ? durationMsOf(`${text}s`) : undefined);
  if (durationMs !== undefined) return Math.round(durationMs);
  throw new UsageError(
    `invalid duration ${JSON.stringify(text)}`,
    "use a duration such as 200ms, 5s, 1h30m or 7d",
  );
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
