/** Lets the user of `undo` choose one of the recent change sets on a terminal. */

import { type ChangeSet, changeCountOf, changeSetId, type RepetitionFilter } from "../../undo/index.ts";
import { ExitWith, exitCode } from "../cli/errors/exit-codes.ts";
import type { Output } from "../cli/output/output.ts";
import { noteText } from "../cli/output/stamp-text.ts";
import { withClusterName } from "../cli/terminal/cluster-label.ts";
import { reportRepetitions, searchedText } from "./change-set-list.ts";
import type { ChangeSetReader } from "./change-set-reader.ts";
import { headlineOf, periodText, sampleText } from "./change-set-text.ts";
import { gapText } from "./omissions.ts";
import type { PastReader } from "./past-reader.ts";

/** One search ends at this number of further sets, or after this time. The user can then ask for another. */
const SEARCH_SETS = 30;
const SEARCH_MS = 3_000;

/**
 * Returns the chosen set, or undefined if there is none to choose.
 * @throws ExitWith (exit code 130) on Ctrl-C or Escape.
 */
export async function pickChangeSet(
  out: Output,
  reader: ChangeSetReader,
  { progress, hasAuthors }: PastReader,
  repetitions: RepetitionFilter | undefined,
): Promise<ChangeSet | undefined> {
  const prompts = await import("@clack/prompts");
  const complete: ChangeSet[] = [];
  for (;;) {
    const [knownCount, knownGapCount] = [complete.length, reader.gaps.length];
    await search(reader, complete, repetitions);
    progress.clear();
    for (const gap of reader.gaps.slice(knownGapCount))
      out.notice(`The changes ${gapText(gap)} cannot be read.`);
    const sets = [...complete, ...reader.partialSets()];
    if (sets.length === 0 && reader.isDone) return undefined;

    reportRepetitions(out, repetitions);
    if (!reader.isDone && knownCount === 0)
      out.notice(
        `To shorten the list, add a prefix${hasAuthors ? ", --by AUTHOR or --note WORDS" : " or --match"}.`,
      );
    const options = sets.map(optionOf);
    if (!reader.isDone)
      options.push({
        value: sets.length,
        label: "Search further back",
        hint: `searched back to ${searchedText(reader)}`,
      });
    const choice = await prompts.select({
      message: withClusterName("Undo which change? The plan is shown first."),
      options,
      // After another search, the cursor is on the first set that it has found.
      initialValue: Math.min(knownCount, options.length - 1),
      output: process.stderr,
      withGuide: false,
    });
    if (prompts.isCancel(choice)) throw new ExitWith(exitCode.interrupted);
    if (choice < sets.length) return sets[choice];
  }
}

async function search(
  reader: ChangeSetReader,
  complete: ChangeSet[],
  repetitions: RepetitionFilter | undefined,
): Promise<void> {
  const endMs = performance.now() + SEARCH_MS;
  const wantedCount = complete.length + SEARCH_SETS;
  while (!reader.isDone && complete.length < wantedCount && performance.now() < endMs)
    for (const set of await reader.readMore()) if (repetitions?.shows(set) !== false) complete.push(set);
}

function optionOf(set: ChangeSet, index: number) {
  const note = set.stamp.note === undefined ? "" : `"${noteText(set.stamp)}"`;
  return {
    value: index,
    label: [periodText(set), headlineOf(set), note].filter(Boolean).join(" · "),
    hint: changeCountOf(set) > 1 ? `${changeSetId(set)}: ${sampleText(set)}` : changeSetId(set),
  };
}
