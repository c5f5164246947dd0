/** Turns the keys under a prefix into environment variables, for `run` and for `export --plain --format env`. */

import { isUtf8 } from "node:buffer";
import { UsageError } from "../../lib/errors.ts";
import { CommandError, exitCode } from "./errors/exit-codes.ts";
import { quotedKey } from "./output/escape.ts";

/** Maximum size of one environment variable on Linux, in bytes, including its name, the equals sign and the final NUL. */
export const variableBytesMax = 128 * 1024;

/** Matches the variables that choose which code a process loads, or which cluster it connects to. */
const reservedName = /^(PATH|BASH_ENV|NODE_OPTIONS|(LD|DYLD|METASTORE)_.*)$/;

export interface Variable {
  readonly name: string;
  readonly value: string;
}

/**
 * Checks the prefix of {@link KeyVariables}. Without the slash, `app` would also select `app-staging/host`.
 * @throws UsageError if the prefix does not end with a slash.
 */
export function assertEndsWithSlash(prefix: Buffer): void {
  const text = prefix.toString("latin1");
  if (text.endsWith("/")) return;
  const example = Buffer.from(`${text || "app"}/`, "latin1");
  throw new UsageError(
    `the prefix ${quotedKey(prefix)} does not end with a slash`,
    `specify a prefix such as ${quotedKey(example)}`,
  );
}

/** The variables of one prefix. Under `app/`, the key `app/db/host` becomes `DB_HOST`. */
export class KeyVariables {
  readonly #prefix: Buffer;
  /** The key of each name, as a latin1 string, because a Buffer would keep its whole response in memory. */
  readonly #keys = new Map<string, string>();

  constructor(prefix: Buffer) {
    this.#prefix = prefix;
  }

  /**
   * Returns the variable for a key under the prefix. The caller leaves out keys with a lease.
   * @throws CommandError if the key or its value cannot be a variable, or if an earlier key has the same name. The error
   *   names the key, and never shows the value.
   */
  add(key: Buffer, value: Buffer): Variable {
    const name = this.#nameOf(key);
    const otherKey = this.#keys.get(name);
    if (otherKey !== undefined)
      throw rejection(key, `the key ${quotedKey(Buffer.from(otherKey, "latin1"))} also becomes ${name}`);
    assertFits(key, name, value);
    this.#keys.set(name, key.toString("latin1"));
    return { name, value: value.toString() };
  }

  #nameOf(key: Buffer): string {
    const rest = key.toString("latin1", this.#prefix.length);
    if (/[^ -~]/.test(rest)) throw rejection(key, "its name has a character that is not printable ASCII");
    if (!/[A-Za-z0-9]/.test(rest)) throw rejection(key, "it has no letter or digit after the prefix");
    const name = rest.toUpperCase().replaceAll(/\W/g, "_");
    if (/^\d/.test(name)) throw rejection(key, `${name} starts with a digit`);
    if (reservedName.test(name)) throw rejection(key, `a key may not set ${name}`);
    return name;
  }
}

function assertFits(key: Buffer, name: string, value: Buffer): void {
  const hint = "change the value, or move the key out of the prefix";
  if (value.includes(0)) throw rejection(key, "its value has a NUL byte", hint);
  if (!isUtf8(value)) throw rejection(key, "its value is not valid UTF-8", hint);
  if (`${name}=`.length + value.length >= variableBytesMax)
    throw rejection(key, "its name and value exceed the limit of 128 KiB", hint);
}

function rejection(
  key: Buffer,
  reason: string,
  hint = "rename the key, or move it out of the prefix",
): CommandError {
  const message = `the key ${quotedKey(key)} cannot be an environment variable: ${reason}`;
  return new CommandError("INVALID_VARIABLE", exitCode.runtime, message, hint);
}
