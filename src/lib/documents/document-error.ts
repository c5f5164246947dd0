/** The error of the readers of JSON and YAML, and the text about their limits. */

import { UsageError } from "../errors.ts";
import { limits } from "../limits.ts";

/** A JSON or YAML text that is invalid or exceeds a limit. The message quotes no value, because a value may be a secret. */
export class DocumentError extends UsageError {
  readonly line: number;
  /** The message without the line number. */
  readonly problem: string;
  /** True if the text violates the format's grammar. The caller then knows better than `hint` what the user should write. */
  readonly isSyntaxError: boolean;

  constructor(line: number, problem: string, hint?: string) {
    super(`line ${line}: ${problem}`, hint ?? "correct the syntax");
    this.line = line;
    this.problem = problem;
    this.isSyntaxError = hint === undefined;
  }
}

/** The limits of the readers, for the help of a command that uses them. */
export const documentLimitsHelp = `JSON and YAML can be nested ${limits.documentDepthMax} levels deep. YAML aliases can add ${limits.yamlAliasValuesMax} values and ${limits.yamlAliasTextLengthMax / 2 ** 20} MiB of text, or that much for every ${limits.yamlAliasScaleLength / 2 ** 10} KiB of a larger file.`;

export function tooDeepError(line: number): DocumentError {
  return new DocumentError(
    line,
    `the input is nested deeper than the limit of ${limits.documentDepthMax} levels`,
    "use fewer levels, or write the nested part as a string",
  );
}
