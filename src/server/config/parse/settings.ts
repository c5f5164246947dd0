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
  parseDurationMs,
  parseInteger,
  parseList,
  type RawValue,
} from "./values.ts";

/**
 * Looks up the server's flags by name and parses their values as booleans, integers, durations or lists. A
 * flag that was not set has its default value.
 */
export class Settings {
  readonly #values: ReadonlyMap<string, RawValue>;

  constructor(values: ReadonlyMap<string, RawValue>) {
    this.#values = values;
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
    return parseInteger(this.raw(name), bounds);
  }

  durationMs(name: string): number {
    return parseDurationMs(this.raw(name));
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

function typedValue(value: RawValue, { type }: FlagSpec): unknown {
  if (type === "boolean") return parseBoolean(value);
  if (type === "integer") return Number(value.text);
  return type === "urls" ? parseList(value) : value.text;
}

function specOf(name: string): FlagSpec {
  const spec = serveFlags.find((flag) => flag.name === name);
  if (spec === undefined)
    throw new UsageError(`unknown flag --${name}`, 'Run "metastore serve --help" to list the flags.');
  return spec;
}
