/** Lays out the caveats of a plan for a terminal and as JSON, and asks for the consent that they need. */

import { UndoError } from "../../history/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { wrap } from "../../lib/text/format.ts";
import {
  assertNeedsNoConsent,
  type Caveat,
  type CaveatText,
  caveatText,
  gapsIn,
  NAMED_MAX,
  ofKind,
} from "../../undo/index.ts";
import type { Connected } from "../cli/connected.ts";
import { toCommandError } from "../cli/errors/undo-problems.ts";
import { longerHistoryAdvice } from "../cli/longer-history.ts";
import { keyText, toJsonField } from "../cli/output/escape.ts";
import type { JsonRecord } from "../cli/output/json-records.ts";
import type { Output } from "../cli/output/output.ts";
import { noteText } from "../cli/output/stamp-text.ts";
import { canPrompt, confirm } from "../cli/terminal/confirm.ts";
import { omissionFields } from "../past/index.ts";
import { LINE_COLUMNS, type PrintedCaveat } from "../plan-runner/index.ts";
import { busyText, changeSetRecord, headlineOf, periodText } from "./change-set-text.ts";

/** The caveats about what could not be selected. They precede the plan, in every format. */
const announcedKinds: readonly Caveat["kind"][] = ["gap", "historyStart", "unstamped"];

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
    lines: announcedKinds.includes(caveat.kind) ? [] : caveatLines(caveat),
  }));
}

/**
 * Says what could not be selected, and returns once the user has accepted that.
 * @throws CommandError (exit code 8) if the user cannot be asked, and has not agreed with --skip-gaps.
 */
export async function announceCaveats(
  caveats: readonly Caveat[],
  flags: { readonly yes: boolean; readonly "skip-gaps": boolean },
  { connected, out }: { readonly connected: Connected; readonly out: Output },
): Promise<void> {
  const unaccepted = flags["skip-gaps"] ? [] : caveats.filter(({ effect }) => effect === "needsConsent");
  if (flags.yes || !canPrompt()) rejectUnaccepted(unaccepted);
  const linesOf = (some: readonly Caveat[]) => some.flatMap(caveatLines);
  const announced = ofKind(caveats, ...announcedKinds).filter((caveat) => !unaccepted.includes(caveat));
  for (const line of linesOf(announced)) out.notice(line);
  const advice = caveats.some((caveat) => "gap" in caveat) ? await longerHistoryAdvice(connected) : undefined;
  if (advice !== undefined) out.notice(`To examine more changes, ${advice}.`);
  await confirm({ action: "leave those out", details: linesOf(unaccepted), yes: unaccepted.length === 0 });
}

function rejectUnaccepted(caveats: readonly Caveat[]): void {
  try {
    assertNeedsNoConsent(caveats);
  } catch (error) {
    throw error instanceof UndoError
      ? toCommandError(error, "to undo the changes that can be read, add --skip-gaps")
      : error;
  }
}

/** Returns the fields of the JSON output. A kind without a caveat has no field. */
export function caveatFields(caveats: readonly Caveat[]): JsonRecord {
  const gaps = gapsIn(caveats);
  const [redone] = ofKind(caveats, "redone");
  const keyField = (key: ByteString) => toJsonField("key", toBytes(key));
  const keysOf = (kind: "nearbyBusyKeys" | "leasedKeys" | "kubernetesKeys" | "rewritten") =>
    ofKind(caveats, kind).flatMap(({ keys }) => keys.map(keyField));
  const revisionsOf = (kind: "releasedKeys" | "runCreations") =>
    ofKind(caveats, kind).flatMap(({ revisions }) =>
      Array.from(revisions, ([key, revision]) => ({ ...keyField(key), revision })),
    );
  const lists = {
    laterGaps: ofKind(caveats, "laterGap").map(({ gap: { from, to } }) => ({ from, to })),
    busyKeys: ofKind(caveats, "busyKeys")
      .flatMap(({ writes }) => writes)
      .map(({ key, spans }) => ({ ...keyField(key), spans })),
    nearbyBusyKeys: keysOf("nearbyBusyKeys"),
    leasedKeys: keysOf("leasedKeys"),
    kubernetesKeys: keysOf("kubernetesKeys"),
    rewrittenKeys: keysOf("rewritten"),
    releasedKeys: revisionsOf("releasedKeys"),
    createdKeys: revisionsOf("runCreations"),
    periodEdges: ofKind(caveats, "periodEdge").map(({ flag, isIncluded, from, to }) => ({
      flag,
      included: isIncluded,
      from,
      to,
    })),
    neighbours: ofKind(caveats, "neighbours").flatMap(({ sets }) => sets.map(changeSetRecord)),
  };
  return {
    ...(redone && { redone: redone.span }),
    ...(gaps.length > 0 && omissionFields(gaps)),
    ...Object.fromEntries(Object.entries(lists).filter(([, items]) => items.length > 0)),
  };
}
