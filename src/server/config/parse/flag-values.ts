/** Parses the text of each flag with the parser in its entry, after `sources.ts` has decided which text applies. */

import type { Flag, FlagSpec, GivenValue } from "../flags/flag-spec.ts";
import { flags, type Settings, serveFlags } from "../flags/flags.ts";
import { type ConfigInput, resolveValues } from "./sources.ts";
import { inBytes, parseBoolean, parseGoInteger, parseList, type RawValue } from "./values.ts";

/** The values of the server's flags. A value is parsed when it is read, and a flag that is not set has its default. */
export class FlagValues {
  /** The warnings so far. Parsers and rules add to them. */
  readonly warnings: string[];
  readonly #values: ReadonlyMap<string, RawValue>;

  /** Throws UsageError for an unknown or unsupported flag, or an invalid config file. */
  constructor(input: ConfigInput) {
    const { values, warnings } = resolveValues(input);
    this.#values = values;
    this.warnings = [...warnings];
  }

  isSet(flag: FlagSpec): boolean {
    return this.#values.has(flag.name);
  }

  raw(flag: FlagSpec): GivenValue {
    const value = this.#values.get(flag.name) ?? { text: flag.default, source: `--${flag.name}` };
    return { ...value, flag, isSet: this.isSet(flag), warnings: this.warnings };
  }

  /** Returns the flag's parsed value. Throws UsageError if it is invalid. */
  get<Value>(flag: Flag<Value>): Value {
    return flag.parse(this.raw(flag));
  }

  /** Parses every flag that is declared with `setting`. */
  settings(): Settings {
    const entries = Object.entries<Flag>(flags).filter(([, flag]) => flag.isSetting);
    return Object.fromEntries(entries.map(([key, flag]) => [key, this.get(flag)])) as Settings;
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
      (spec) => (spec.support === "supported" || spec.support === "legacy") && spec !== flags.discoveryUser,
    );
    const fields = loggedFlags.map((spec): [string, unknown] => {
      const value = spec.support === "legacy" ? { text: spec.default, source: "" } : this.raw(spec);
      return [spec.name, value.text === "" ? undefined : typedValue(value, spec)];
    });
    return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
  }
}

function typedValue(given: RawValue, { type, family }: FlagSpec): unknown {
  const value = type === "size" ? inBytes(given) : given;
  if (type === "boolean") return parseBoolean(value);
  if (type === "integer" || type === "size")
    return family === "etcd" ? parseGoInteger(value) : Number(value.text);
  return type === "urls" ? parseList(value) : value.text;
}
