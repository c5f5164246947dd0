/** Arguments and flags that select keys, key ranges and revisions. */

import { Flags } from "@oclif/core";
import type { KeyTarget } from "../../../client/index.ts";
import { UsageError } from "../../../lib/errors.ts";

type RangeHelpers = Pick<typeof import("../../../client/index.ts"), "prefix" | "fromKey" | "between">;

/** The flags that turn a key into a range. */
export interface TargetFlags {
  readonly prefix: boolean;
  readonly "from-key": boolean;
}

export const targetFlags = {
  prefix: Flags.boolean({ description: "Select all keys that start with KEY.", exclusive: ["from-key"] }),
  "from-key": Flags.boolean({ description: "Select all keys greater than or equal to KEY, in byte order." }),
};

/**
 * Returns the key or range that the arguments and flags select.
 * @throws UsageError if the range is specified in more than one way, or if the key is empty without
 *   `--prefix` or `--from-key`.
 */
export function toTarget(
  helpers: RangeHelpers,
  key: Buffer,
  rangeEnd: Buffer | undefined,
  flags: TargetFlags,
): KeyTarget {
  if ([rangeEnd !== undefined, flags.prefix, flags["from-key"]].filter(Boolean).length > 1)
    throw new UsageError(
      "conflicting options were given for the key range",
      "use only one of RANGE_END, --prefix and --from-key",
    );
  if (flags.prefix && key.length > 0) return helpers.prefix(key);
  // Deletes and permissions reject an empty prefix. The range from the empty key selects the same keys.
  if (flags.prefix || flags["from-key"]) return helpers.fromKey(key);
  if (key.length === 0) throw new UsageError("the key is empty", 'to select all keys, use "" --prefix');
  // An empty RANGE_END selects a single key, as in etcdctl.
  return rangeEnd?.length ? helpers.between(key, rangeEnd) : key;
}

/**
 * Parses a revision or a count.
 * @throws UsageError if the text is not a non-negative safe integer.
 */
export function parseWholeNumber(text: string, name: string): number {
  const value = Number(text);
  const isWhole = /^\d+$/.test(text);
  if (isWhole && !Number.isSafeInteger(value)) {
    throw new UsageError(`${name} is too large: ${text}`, `the maximum is ${Number.MAX_SAFE_INTEGER}`);
  }
  if (!isWhole) {
    throw new UsageError(
      `${name} is not a whole number: ${JSON.stringify(text)}`,
      "use a whole number, 0 or greater",
    );
  }
  return value;
}

/** Defines a flag whose value is a non-negative integer, such as a revision or a count. */
export function wholeNumberFlag(description: string, helpValue: string) {
  return Flags.custom<number>({
    description,
    helpValue,
    parse: async (text, _context, options) => parseWholeNumber(text, `--${options.name}`),
  })();
}
