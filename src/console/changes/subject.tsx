/** What the undo dialog is opened for: an entry of the list, runs of busy keys, or the undo that has just been made. */

import type { ComponentChildren } from "preact";
import { type ChangeSet, type Choice, changeCountOf } from "../../undo/index.ts";
import { KeyText } from "../keys/display.tsx";
import { type RunGroup, RunsHeading } from "./busy-keys.tsx";
import { ChangeSetHeading } from "./change-set.tsx";
import { choiceOf, type Filters, toFilter } from "./filters.ts";

export interface Subject {
  readonly choice: Choice;
  /** The ID for the command line. Runs have none. */
  readonly id?: string;
  /** The plan has to hold at least this many changes. */
  readonly changeCount: number;
  readonly heading: ComponentChildren;
}

export interface UndoProps {
  readonly subject: Subject;
  /** Opens the dialog for another subject instead. */
  readonly onUndo: (subject: Subject) => void;
  readonly onClose: () => void;
}

/** @param filters - The filters of the list. They are only described, because the ID carries what they have done to the set. */
export function subjectOfSet(set: ChangeSet, filters?: Filters): Subject {
  const heading = (
    <>
      <ChangeSetHeading set={set} />
      {filters && set.deletedObject === undefined && <Scope filters={filters} />}
    </>
  );
  return { choice: choiceOf(set.id), id: set.id, changeCount: changeCountOf(set), heading };
}

export function subjectOfRuns(groups: readonly RunGroup[], filters: Filters): Subject {
  const runs = groups.flat();
  const heading = (
    <>
      {groups.map((group) => (
        <RunsHeading key={group[0]?.id} runs={group} />
      ))}
      <Scope filters={filters} />
    </>
  );
  // Each run has one note, so the user has already chosen among the notes.
  return {
    choice: { filter: { ...toFilter(filters), note: undefined }, runs },
    changeCount: runs.length,
    heading,
  };
}

export function subjectOfUndo(id: string, changeCount: number): Subject {
  const heading = (
    <p>
      <strong>Your undo</strong> <span class="change-set-id small muted">ID {id}</span>
    </p>
  );
  return { choice: choiceOf(id), id, changeCount, heading };
}

function Scope({ filters: { prefix, since, until, filter } }: { readonly filters: Filters }) {
  if (!(prefix || since || until || filter)) return null;
  return (
    <p class="small muted">
      As in the list, this covers only the {filter ?? "changes"}
      {prefix && (
        <>
          {" "}
          under <KeyText bytes={prefix} />
        </>
      )}
      {(since || until) && " in the chosen period"}.
    </p>
  );
}
