/** Lets the user of `undo` choose among change sets, changes to users and roles, the runs of busy keys, or notes on a terminal. */

import { gapText } from "../../history/index.ts";
import {
  type AuthSet,
  type BusyRun,
  type ChangeSet,
  ChangeSetReader,
  type Filter,
  groupRuns,
  idOf,
  interleave,
  isAuthSet,
  lacking,
  selectChoice,
} from "../../undo/index.ts";
import { ExitWith, exitCode } from "../framework/errors/exit-codes.ts";
import type { Output } from "../framework/output/output.ts";
import { noteText } from "../framework/output/stamp-text.ts";
import { withClusterName } from "../framework/terminal/cluster-label.ts";
import type { ProgressLine } from "../framework/terminal/progress.ts";
import { excludedReporter, type PastStore } from "../past/index.ts";
import { findAuthSets, noAuthSets } from "./auth-list.ts";
import { authSummaryOf } from "./auth-text.ts";
import { reachedRevisionOf, searchedText } from "./change-set-list.ts";
import { busyText, runsText } from "./change-set-text.ts";
import { entryText, readValues, wrapEntry } from "./picker-entry.ts";
import type { CliChoice } from "./selection-arguments.ts";

/** One search ends at this number of further sets. The user can then ask for another. */
const SEARCH_SETS = 30;

/** Returns the columns that are left for an entry beside its marker and the margin of the prompt. */
const entryWidth = (): number => (process.stderr.columns || 80) - 5;

const promptOptions = { output: process.stderr, withGuide: false };

/**
 * Returns the choice, or undefined if there is nothing to choose.
 * @param isKeysOnly - Whether to leave out the changes to users and roles.
 * @throws ExitWith (exit code 130) on Ctrl-C or Escape.
 */
export async function pickChanges(
  out: Output,
  progress: ProgressLine,
  store: PastStore,
  filter: Filter,
  isKeysOnly: boolean,
): Promise<CliChoice | undefined> {
  const selection = await selectChoice(store, { filter });
  const reader = new ChangeSetReader(store, selection);
  const auth = isKeysOnly ? noAuthSets : findAuthSets(store, selection);
  const reportExcluded = excludedReporter(out, progress, store, filter);
  let complete: ChangeSet[] = [];
  const values = new Map<string, string>();
  try {
    for (;;) {
      const [knownCount, knownGapCount] = [complete.length, reader.missing.gaps.length];
      complete = complete.concat(await reader.search(SEARCH_SETS));
      const { sets: allAuthSets, isAuthEnabled, failure } = await auth;
      const authSets = allAuthSets.filter((set) => !(isAuthEnabled && setsUpRoot(set)));
      progress.clear();
      if (failure !== undefined && knownCount === 0) out.notice(failure);
      for (const prefix of reader.missing.excluded) reportExcluded(prefix);
      for (const gap of reader.missing.gaps.slice(knownGapCount))
        out.notice(`The changes ${gapText(gap)} cannot be read.`);
      if (!reader.isDone && knownCount === 0)
        out.notice(
          `To shorten the list, add a prefix${store.recorded ? ", --match" : ", --by, --note"} or --exclude.`,
        );
      const sets = [...complete, ...reader.pendingSets()];
      const listed = interleave(
        sets,
        authSets.filter(({ revision }) => revision >= reachedRevisionOf(reader)),
      );
      await readValues(store, sets, values);
      progress.clear();
      // After another search, the cursor is on the first set that it has found.
      const choice = await pickAmong(
        listed,
        knownCount === 0 ? listed[0] : sets[knownCount],
        reader,
        filter,
        values,
      );
      if (choice !== "further") return choice;
    }
  } finally {
    await reader.close();
  }
}

/** No undo may take the user root or its role away while authentication is enabled, so the list does not offer that. */
function setsUpRoot({ changes }: AuthSet): boolean {
  return changes.some(({ name, before, after }) => {
    if (name === "role/root") return before === undefined;
    return name === "user/root" && (before === undefined || lacking(after, before).includes("role/root"));
  });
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
  sets: readonly (ChangeSet | AuthSet)[],
  cursor: ChangeSet | AuthSet | undefined,
  reader: ChangeSetReader,
  filter: Filter,
  values: ReadonlyMap<string, string>,
): Promise<CliChoice | "further" | undefined> {
  const { select } = await import("@clack/prompts");
  const { runs } = reader.grouper.busy;
  const entries = sets.map((set) => ({
    value: set.id,
    isAuth: isAuthSet(set),
    label: isAuthSet(set)
      ? wrapEntry(authSummaryOf(set), entryWidth())
      : entryText(set, values.get(set.id), entryWidth()),
  }));
  // One undo takes back either changes to keys or changes to users and roles, so no list lets the user mark both.
  const groups = [
    {
      value: "several",
      label: "Choose several changes to keys",
      entries: entries.filter(({ isAuth }) => !isAuth),
    },
    {
      value: "severalAuth",
      label: "Choose several changes to users and roles",
      entries: entries.filter(({ isAuth }) => isAuth),
    },
  ].filter((group) => group.entries.length > 1);
  const options = [
    ...groups.map(({ value, label }) => ({ value, label })),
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
  const picked = answered(
    await select({
      message,
      options,
      initialValue: cursor?.id ?? options.at(-1)?.value ?? "",
      ...promptOptions,
    }),
  );
  if (picked === "further") return picked;
  if (picked === "busy") {
    const runGroups = groupRuns(runs).map((group) => ({
      value: group,
      label: wrapEntry(runsText(group), entryWidth()),
    }));
    return {
      filter,
      runs: (
        await pickSeveral<BusyRun[]>(
          "Undo which writes? For only the later ones, cancel and add --since.",
          runGroups,
        )
      ).flat(),
    };
  }
  const group = groups.find(({ value }) => value === picked);
  const ids = group ? await pickSeveral("Undo which changes?", group.entries) : [picked];
  const authIds = sets.filter((set) => isAuthSet(set) && ids.includes(set.id)).map(({ id }) => id);
  const keyIds = ids.filter((id) => !authIds.includes(id)).map((id) => idOf({ id }));
  // An ID carries what the filter has done to its set.
  return { filter: {}, ids: keyIds, authIds, isListed: true };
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
