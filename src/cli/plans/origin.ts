/** The place in the input of `import` from which a step of a plan comes, and errors that name it. */

import { UsageError } from "../../lib/errors.ts";

/** A line number, or the path of a file. */
export type Origin = number | string;

export function originText(origin: Origin): string {
  return typeof origin === "number" ? `line ${origin}` : `file ${origin}`;
}

export function inputError(origin: Origin, problem: string, hint = "correct the input"): UsageError {
  return new UsageError(`${originText(origin)}: ${problem}`, `${hint}; nothing was written`);
}
