/** Lays out the caveats of a plan for a terminal and as JSON, and asks for the consent that they need. */

import { UndoError } from "../../history/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { wrap } from "../../lib/text/format.ts";
import type { Plan } from "../../plan/index.ts";
import {
  assertAccepted,
  type Caveat,
  type CaveatText,
  caveatRecord,
  caveatText,
  consentText,
  NAMED_MAX,
  needsConsent,
  precedesPlan,
  type ReviewedPlan,
} from "../../undo/index.ts";
import type { Connected } from "../framework/connected.ts";
import { toCommandError } from "../framework/errors/undo-problems.ts";
import { longerHistoryAdvice } from "../framework/longer-history.ts";
import { keyText, toJsonField } from "../framework/output/escape.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import type { Output } from "../framework/output/output.ts";
import { noteText } from "../framework/output/stamp-text.ts";
import { canPrompt, confirm } from "../framework/terminal/confirm.ts";
import { omissionFields } from "../past/index.ts";
import { LINE_COLUMNS, type PrintedCaveat } from "../plans/index.ts";
import { busyText, changeSetRecord, headlineOf, periodText } from "./change-set-text.ts";

export function caveatLines(caveat: Caveat): string[] {
  const text = caveatText(caveat);
  const { sentence, quotesNote, runs = [], keys = [], advice = [] } = text;
  const list = [
    ...setLines(text),
    ...(runs.length > 0 ? [`  ${busyText(runs)}`] : []),
    ...(keys.length > 0 ? [`  such as ${keys.map((key) => keyText(toBytes(key))).join(", ")}`] : []),
  ];
  const heading = list.length > 0 ? sentence.replace(/\.$/, ":") : sentence;
  return [
    ...(quotesNote ? [noteText({ note: heading })] : wrap(heading, "", LINE_COLUMNS).split("\n")),
    ...list,
    ...advice.map(({ text, command }) => (command ? `${text}: ${commandText(...command)}` : text)),
  ];
}

function setLines({ sets = [], foldsSets }: CaveatText): string[] {
  if (foldsSets) return [];
  const lines = sets
    .slice(0, NAMED_MAX)
    .flatMap((set) => [`  ${set.id}  ${periodText(set)}`, `    ${headlineOf(set)}`]);
  const more = sets.slice(NAMED_MAX);
  if (more.length === 0) return lines;
  const command = commandText("log", `${more.at(-1)?.from}..${more[0]?.to}`);
  return [...lines, `  and ${more.length} more; to list them: ${command}`];
}

/** Returns the caveats that accompany the plan and its result. The others have been announced. */
export function printedCaveats(caveats: readonly Caveat[]): PrintedCaveat[] {
  return caveats.map((caveat) => ({
    effect: caveat.effect,
    lines: precedesPlan(caveat) ? [] : caveatLines(caveat),
  }));
}

/**
 * Prints the caveats that precede a plan, and asks for the consent that they need.
 * @returns The caveats that the user has accepted.
 * @throws CommandError (exit code 8) if the user cannot be asked, and has not agreed with --skip-gaps.
 */
export async function announceCaveats(
  { plan, caveats }: ReviewedPlan,
  flags: { readonly yes: boolean; readonly "skip-gaps": boolean },
  { connected, out }: { readonly connected: Connected; readonly out: Output },
): Promise<Caveat[]> {
  const toAccept = caveats.filter(needsConsent);
  const toAsk = flags["skip-gaps"] ? [] : toAccept;
  if (toAsk.length > 0 && (flags.yes || !canPrompt())) rejectUnaccepted(plan);
  const announced = caveats.filter((caveat) => precedesPlan(caveat) && !toAsk.includes(caveat));
  for (const line of announced.flatMap(caveatLines)) out.notice(line);
  const advice = caveats.some((caveat) => "gap" in caveat) ? await longerHistoryAdvice(connected) : undefined;
  if (advice !== undefined) out.notice(`To examine more changes, ${advice}.`);
  await confirm({
    action: consentText(toAsk).action,
    details: toAsk.flatMap(caveatLines),
    yes: toAsk.length === 0,
  });
  return toAccept;
}

function rejectUnaccepted(plan: Plan): void {
  try {
    assertAccepted(plan);
  } catch (error) {
    throw error instanceof UndoError
      ? toCommandError(error, "to undo the changes that can be read, add --skip-gaps")
      : error;
  }
}

/** Returns the fields of the JSON output. */
export function caveatFields(caveats: readonly Caveat[]): JsonRecord {
  return caveatRecord(caveats, {
    key: (key) => toJsonField("key", toBytes(key)),
    set: changeSetRecord,
    gaps: omissionFields,
  });
}
