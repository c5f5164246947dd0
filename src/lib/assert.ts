/** Assertions for internal invariants. */

/**
 * A violated invariant, which indicates a bug. In Raft, the state machine or storage, it stops the process. In the
 * code that serves a connection, it closes that connection.
 */
export class AssertionError extends Error {
  /** Always `"AssertionError"`. */
  override readonly name = "AssertionError";
}

/**
 * Throws an AssertionError if `condition` is false. If the error is not caught, the server exits with code
 * 70. On hot paths, pass a message that needs formatting as a function, so that it is built only on failure.
 */
export function assert(condition: boolean, message: string | (() => string)): asserts condition {
  if (!condition) throw new AssertionError(typeof message === "string" ? message : message());
}

/**
 * Throws an AssertionError. Call it in code that should be unreachable, such as the default case of an
 * exhaustive switch.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${String(value)}`);
}

/** The errors that JavaScript throws for a mistake in a program, and our own errors for a violated invariant. */
const bugNames = new Set([
  "TypeError",
  "ReferenceError",
  "RangeError",
  "SyntaxError",
  "AssertionError",
  "MissedPrefetchError",
]);

/** Returns true for an error that no input and no failure of the environment should cause. */
export function isBug(error: unknown): boolean {
  return error instanceof Error && bugNames.has(error.name);
}
