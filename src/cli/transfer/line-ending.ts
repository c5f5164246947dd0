/** Points out the last line ending that editors add to a file. `import --dir` stores it, because a value is its file's bytes. */

import { toBytes } from "../../lib/bytes.ts";
import type { Plan } from "../../plan/index.ts";
import { quotedKey } from "../framework/output/escape.ts";

const ENDING = "a line ending, which an editor may have added";
const REMARK = `ends with ${ENDING}`;

/** Maximum number of keys that the warning names. */
const NAMED_KEYS_MAX = 5;

/**
 * Returns a remark if a value ends with a line ending that the stored value lacks. A new key gets it only for a single line,
 * because a longer text normally ends with one.
 */
export function lineEndingRemark(stored: string | undefined, value: string): string | undefined {
  if (!value.endsWith("\n")) return undefined;
  const isAdded = stored === undefined ? value.indexOf("\n") === value.length - 1 : !stored.endsWith("\n");
  return isAdded ? REMARK : undefined;
}

/** Returns a sentence about the steps with that remark, for an import that does not show its plan. */
export function lineEndingWarning(plan: Plan): string | undefined {
  const names: string[] = [];
  let count = 0;
  for (const { key, remark } of plan)
    if (remark === REMARK && count++ < NAMED_KEYS_MAX) names.push(quotedKey(toBytes(key)));
  if (count === 0) return undefined;
  const more = count > names.length ? ` and ${count - names.length} more` : "";
  const [files, end] = count === 1 ? ["file", "ends"] : ["files", "end"];
  return `the ${files} of ${names.join(", ")}${more} ${end} with ${ENDING}. It is a part of the value.`;
}
