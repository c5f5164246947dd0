/**
 * Converts the text of the server's settings to typed values. This step follows reading the command line, the
 * environment and the config file, and precedes building the configuration.
 */

import { UsageError } from "../../../lib/errors.ts";
import type { FlagSpec } from "../flags/flag-spec.ts";
import { serveFlags } from "../flags/flags.ts";
import {
  parseBoolean,
  parseChoice,
  parseGoInteger,
  parseInteger,
  parseList,
  parseSignedDurationMs,
  type RawValue,
} from "./values.ts";

/**
 * Looks up the server's flags by name and parses their values as booleans, integers, durations or lists. A
 * flag that was not set has its default value.
 */
export class Settings {
  readonly #values: ReadonlyMap<string, RawValue>;
  readonly #warnings: string[];

  /**
   * Wraps the unparsed flag values, which are given by flag name.
   *
   * @param warnings - Receives a warning whenever an unusable flag value is replaced, for example by the nearest
   *   allowed value.
   */
  constructor(values: ReadonlyMap<string, RawValue>, warnings: string[] = []) {
    this.#values = values;
    this.#warnings = warnings;
  }

  isSet(name: string): boolean {
    return this.#values.has(name);
  }

  raw(name: string): RawValue {
    return this.#values.get(name) ?? { text: specOf(name).default, source: `--${name}` };
  }

  text(name: string): string {
    return this.raw(name).text;
  }

  boolean(name: string): boolean {
    return parseBoolean(this.raw(name));
  }

  integer(name: string, bounds: { min: number; max: number }): number {
    const value = this.raw(name);
    const isGo = specOf(name).family === "etcd";
    return parseInteger(isGo ? { ...value, text: String(parseGoInteger(value)) } : value, bounds);
  }

  /**
   * Returns the value of one of etcd's integer flags. A value outside the range that MetaStore supports is
   * replaced by the nearest bound, with a warning. Throws UsageError for a negative value unless `isSigned`.
   *
   * @param range - `zero` is the value that 0 stands for, if etcd gives 0 a special meaning.
   */
  clamped(
    name: string,
    range: { min?: number; max?: number; zero?: number; isSigned?: boolean } = {},
  ): number {
    const { min = 0, max = Number.MAX_SAFE_INTEGER, zero = 0, isSigned = false } = range;
    const { text, source } = this.raw(name);
    const given = parseGoInteger({ text, source }) || zero;
    if (given < 0 && !isSigned)
      throw new UsageError(
        `${source}: ${JSON.stringify(text)} is negative`,
        `Use a number from ${min} to ${max}.`,
      );
    const used = Math.min(max, Math.max(min, given));
    if (used !== given) this.warnReplaced(name, `is not in the range from ${min} to ${max}`, used);
    return used;
  }

  /**
   * Returns the value of a duration flag, in milliseconds. etcd accepts negative durations, so a negative value is
   * not an error: it is replaced by 0, with a warning.
   */
  durationMs(name: string): number {
    const durationMs = parseSignedDurationMs(this.raw(name));
    if (durationMs < 0) this.warnReplaced(name, "is negative", 0);
    return Math.max(0, durationMs);
  }

  /**
   * Returns the value of a duration flag in milliseconds, or `defaultMs` if the flag is 0. A value below `minMs` is
   * raised to `minMs`, with a warning.
   */
  intervalMs(name: string, defaultMs: number, minMs = 0): number {
    const givenMs = this.durationMs(name) || defaultMs;
    if (givenMs < minMs) this.warnReplaced(name, "is below the minimum", `${minMs}ms`);
    return Math.max(minMs, givenMs);
  }

  /** Records a warning that a flag's value is unusable and that the value `used` replaces it. */
  warnReplaced(name: string, problem: string, used: string | number): void {
    const { text, source } = this.raw(name);
    this.#warnings.push(`${source}: ${JSON.stringify(text)} ${problem}; using ${used}`);
  }

  list(name: string): string[] {
    return parseList(this.raw(name));
  }

  choice(name: string): string {
    return parseChoice(this.raw(name), specOf(name));
  }

  /**
   * Returns the flag values to log at startup, including defaults. Empty values, --discovery-user, and
   * ignored and unsupported flags are omitted. Obsolete etcd flags are logged with their default values, even
   * if the user set them.
   */
  toLogFields(): Record<string, unknown> {
    const loggedFlags = serveFlags.filter(
      // --discovery-user can contain a password (NAME:PASSWORD). The logger redacts other secrets by field
      // name.
      ({ name, support }) => (support === "supported" || support === "legacy") && name !== "discovery-user",
    );
    const fields = loggedFlags.map((spec): [string, unknown] => {
      const value = spec.support === "legacy" ? { text: spec.default, source: "" } : this.raw(spec.name);
      return [spec.name, value.text === "" ? undefined : typedValue(value, spec)];
    });
    return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
  }
}

function typedValue(value: RawValue, { type, family }: FlagSpec): unknown {
  if (type === "boolean") return parseBoolean(value);
  if (type === "integer") return family === "etcd" ? parseGoInteger(value) : Number(value.text);
  return type === "urls" ? parseList(value) : value.text;
}

function specOf(name: string): FlagSpec {
  const spec = serveFlags.find((flag) => flag.name === name);
  if (spec === undefined)
    throw new UsageError(`unknown flag --${name}`, 'Run "metastore serve --help" to list the flags.');
  return spec;
}
