/** Converts log fields to JSON-safe values and redacts secrets. */

import { RequestError, UsageError } from "../../lib/errors.ts";
import type { LogFields } from "../../lib/logger.ts";

const secretName =
  /pass(?:word|wd|phrase)?$|secret|credential|authorization|cookie|private.?key|^token$|.token$/i;
/**
 * Log fields that are not redacted, although their names look like those of secrets. The initial cluster
 * token is only an identifier.
 */
const publicNames = new Set(["initial-cluster-token", "initialClusterToken"]);
const reservedNames = new Set(["level", "ts", "caller", "msg"]);
const depthMax = 5;
const redacted = "[redacted]";

/**
 * Returns the fields in the form in which they are logged:
 *
 * - Fields and nested object properties whose names suggest a secret are redacted.
 * - An error becomes its message. The stack of an unexpected error is added as `stacktrace`.
 * - A bigint becomes hexadecimal, as etcd prints ids, and a byte array becomes its length.
 * - A name that the log line itself uses, such as `level`, is prefixed with an underscore.
 */
export function loggable(fields: LogFields): Record<string, unknown> {
  const result: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    result[reservedNames.has(name) ? `_${name}` : name] = isSecret(name) ? redacted : loggableValue(value, 0);
    if (value instanceof Error && !isExpectedError(value)) result["stacktrace"] = stackOf(value);
  }
  return result;
}

/** Returns whether the error is a usage or request error, for which a stack trace would add nothing. */
function isExpectedError(error: Error): boolean {
  return error instanceof UsageError || error instanceof RequestError;
}

function loggableValue(value: unknown, depth: number): unknown {
  if (typeof value === "bigint") return BigInt.asUintN(64, value).toString(16);
  if (typeof value === "function" || typeof value === "symbol") return String(value);
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Error) return value.message;
  if (value instanceof Uint8Array) return `${value.byteLength} bytes`;
  // The depth limit also terminates circular structures.
  if (depth === depthMax) return "[nested]";
  if (Array.isArray(value)) return value.map((item) => loggableValue(item, depth + 1));
  if (value instanceof Map || value instanceof Set) return loggableValue([...value], depth);
  return Object.fromEntries(
    Object.entries(value).map(([name, inner]) => [
      name,
      isSecret(name) ? redacted : loggableValue(inner, depth + 1),
    ]),
  );
}

function isSecret(name: string): boolean {
  return secretName.test(name) && !publicNames.has(name);
}

function stackOf(error: Error): string {
  const causes: string[] = [];
  let current: unknown = error;
  while (current instanceof Error && causes.length < depthMax) {
    causes.push(current.stack ?? current.message);
    current = current.cause;
  }
  return causes.join("\ncaused by: ");
}
