/** Reports the conflicts that `--merge` would resolve, or offers to merge them on a terminal. */

import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { countText } from "../../lib/text/format.ts";
import { NAMED_MAX } from "../../undo/index.ts";
import { ExitWith, exitCode } from "../framework/errors/exit-codes.ts";
import { keyText, toJsonField } from "../framework/output/escape.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import { batchFlags } from "../framework/running-batch.ts";
import { canPrompt } from "../framework/terminal/confirm.ts";
import type { PrintedCaveat } from "../plans/index.ts";

/**
 * Asks whether to plan again with merges. Returns false without a question if there is nothing to merge or no prompt is possible.
 * @throws ExitWith (exit code 130) on Ctrl-C or Escape.
 */
export async function offerMerge(
  keys: readonly ByteString[],
  flags: Readonly<Record<"yes" | "dry-run", boolean>>,
): Promise<boolean> {
  if (keys.length === 0 || flags.yes || flags["dry-run"] || !canPrompt() || batchFlags() !== undefined)
    return false;
  for (const line of mergeableLines(keys)) process.stderr.write(`${line}\n`);
  const prompts = await import("@clack/prompts");
  const choice = await prompts.confirm({
    message: "Show a plan that merges, and keeps those changes?",
    initialValue: false,
    output: process.stderr,
    withGuide: false,
  });
  if (prompts.isCancel(choice)) throw new ExitWith(exitCode.interrupted);
  return choice;
}

/** @param command - The command line that merges, if it is known. */
export function mergeHints(keys: readonly ByteString[], command: string | undefined): PrintedCaveat[] {
  if (keys.length === 0) return [];
  const advice = command
    ? `To merge, and keep those changes: ${command}`
    : "To merge, and keep those changes, run the undo again with --merge.";
  return [{ effect: "note", lines: [...mergeableLines(keys), advice] }];
}

export function mergeFields(keys: readonly ByteString[]): JsonRecord {
  return keys.length === 0 ? {} : { mergeableKeys: keys.map((key) => toJsonField("key", toBytes(key))) };
}

function mergeableLines(keys: readonly ByteString[]): string[] {
  const names = keys.slice(0, NAMED_MAX).map((key) => keyText(toBytes(key)));
  const more = keys.length > NAMED_MAX ? ` and ${keys.length - NAMED_MAX} more` : "";
  return [
    `${countText(keys.length, "key")} can be merged, because the later changes are to other fields or lines:`,
    `  ${names.join(", ")}${more}`,
  ];
}
