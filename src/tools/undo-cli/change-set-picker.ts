/** Lets the user of `undo` choose among change sets, the runs of busy keys, or notes on a terminal. */

import { gapText } from "../../history/index.ts";
import {
  type BusyRun,
  type ChangeSet,
  ChangeSetReader,
  type Choice,
  changeCountOf,
  type Filter,
  groupRuns,
  idOf,
  selectChoice,
} from "../../undo/index.ts";
import { ExitWith, exitCode } from "../cli/errors/exit-codes.ts";
import type { Output } from "../cli/output/output.ts";
import { noteText } from "../cli/output/stamp-text.ts";
import { withClusterName } from "../cli/terminal/cluster-label.ts";
import type { ProgressLine } from "../cli/terminal/progress.ts";
import { excludedReporter, type PastStore } from "../past/index.ts";
import { searchedText } from "./change-set-list.ts";
import { busyText, runsText, sampleText, summaryOf } from "./change-set-text.ts";

/** One search ends at this number of further sets. The user can then ask for another. */
const SEARCH_SETS = 30;

const promptOptions = { output: process.stderr, withGuide: false };

/**
 * Returns the choice, or undefined if there is nothing to choose.
 * @throws ExitWith (exit code 130) on Ctrl-C or Escape.
 */
export async function pickChanges(
  out: Output,
  progress: ProgressLine,
  store: PastStore,
  filter: Filter,
): Promise<Choice | undefined> {
  const reader = new ChangeSetReader(store, await selectChoice(store, { filter }));
  const reportExcluded = excludedReporter(out, progress, store, filter);
  let complete: ChangeSet[] = [];
  try {
    for (;;) {
      const [knownCount, knownGapCount] = [complete.length, reader.missing.gaps.length];
      complete = complete.concat(await reader.search(SEARCH_SETS));
      progress.clear();
      for (const prefix of reader.missing.excluded) reportExcluded(prefix);
      for (const gap of reader.missing.gaps.slice(knownGapCount))
        out.notice(`The changes ${gapText(gap)} cannot be read.`);
      if (!reader.isDone && knownCount === 0)
        out.notice(
          `To shorten the list, add a prefix${store.recorded ? ", --match" : ", --by, --note"} or --exclude.`,
        );
      const choice = await pickAmong([...complete, ...reader.pendingSets()], knownCount, reader, filter);
      if (choice !== "further") return choice;
    }
  } finally {
    await reader.close();
  }
}

/** @throws ExitWith (exit code 130) on Ctrl-C or Escape. */
export async function pickNote(notes: readonly string[]): Promise<string> {
  const { select } = await import("@clack/prompts");
  const options = notes.map((note) => ({ value: note, label: noteText({ note }) }));
  return answered(
    await select({
      message: "Several notes match. Undo the changes with which note?",
      options,
      ...promptOptions,
    }),
  );
}

async function pickAmong(
  sets: readonly ChangeSet[],
  cursor: number,
  reader: ChangeSetReader,
  filter: Filter,
): Promise<Choice | "further" | undefined> {
  const { select } = await import("@clack/prompts");
  const { runs } = reader.grouper.busy;
  const entries = sets.map((set) => ({
    value: set.id,
    label: summaryOf(set),
    ...(changeCountOf(set) > 1 && { hint: sampleText(set) }),
  }));
  const options = [
    ...(sets.length > 1 ? [{ value: "several", label: "Choose several changes" }] : []),
    ...(runs.length > 0 ? [{ value: "busy", label: busyText(runs) }] : []),
    ...entries,
    ...(reader.isDone
      ? []
      : [
          {
            value: "further",
            label: "Search further back",
            hint: `searched back to ${searchedText(reader)}`,
          },
        ]),
  ];
  if (options.length === 0) return undefined;
  const message = withClusterName("Undo which change? The plan is shown first.");
  // After another search, the cursor is on the first set that it has found.
  const picked = answered(
    await select({
      message,
      options,
      initialValue: (entries[cursor] ?? options.at(-1))?.value ?? "",
      ...promptOptions,
    }),
  );
  if (picked === "further") return picked;
  if (picked === "busy") {
    const groups = groupRuns(runs).map((group) => ({ value: group, label: runsText(group) }));
    return {
      filter,
      runs: (
        await pickSeveral<BusyRun[]>(
          "Undo which writes? For only the later ones, cancel and add --since.",
          groups,
        )
      ).flat(),
    };
  }
  const ids = picked === "several" ? await pickSeveral("Undo which changes?", entries) : [picked];
  // An ID carries what the filter has done to its set.
  return { filter: {}, ids: ids.map((id) => idOf({ id })), isListed: true };
}

async function pickSeveral<T>(
  question: string,
  entries: readonly { readonly value: T; readonly label: string }[],
): Promise<T[]> {
  const { multiselect } = await import("@clack/prompts");
  const options = entries.map(({ label }, value) => ({ value, label }));
  const picked = answered(
    await multiselect({ message: `${question} Mark them with Space.`, options, ...promptOptions }),
  );
  return entries.filter((_, index) => picked.includes(index)).map(({ value }) => value);
}

function answered<T>(answer: T): Exclude<T, symbol> {
  if (typeof answer === "symbol") throw new ExitWith(exitCode.interrupted);
  return answer as Exclude<T, symbol>;
}
