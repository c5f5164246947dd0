/** What the undo dialog is opened for: an entry of the list, runs of busy keys, or the undo that has just been made. */

import type { ComponentChildren } from "preact";
import { type ChangeSet, type Choice, changeCountOf, type PlannedUndo } from "../../undo/index.ts";
import { KeyText } from "../keys/display.tsx";
import { Author, Note } from "../keys/stamp.tsx";
import { type RunGroup, RunsHeading } from "./busy-keys.tsx";
import { ChangeSetHeading } from "./change-set.tsx";
import { choiceOf, type Filters, toFilter } from "./filters.ts";
import { keysText } from "./step-list.tsx";

export interface Subject {
  readonly choice: Choice;
  /** The ID for the command line. Runs have none. */
  readonly id?: string;
  /** The entry of the list, if the subject is one. Its ID and its revisions depend on the list's filters. */
  readonly set?: ChangeSet;
  /** The plan has to hold at least this many changes. */
  readonly changeCount: number;
  /** Describes the changes. It gets their plan as soon as that has been read. */
  readonly heading: (planned?: PlannedUndo) => ComponentChildren;
}

/** @param filters - The filters of the list. They are only described, because the ID carries what they have done to the set. */
export function subjectOfSet(set: ChangeSet, filters?: Filters): Subject {
  const heading = (planned?: PlannedUndo) => (
    <>
      {set.isPartial ? <PlannedHeading set={set} planned={planned} /> : <ChangeSetHeading set={set} />}
      {filters && set.deletedObject === undefined && <Scope filters={filters} />}
    </>
  );
  return { choice: choiceOf(set.id), id: set.id, set, changeCount: changeCountOf(set), heading };
}

export function subjectOfRuns(groups: readonly RunGroup[], filters: Filters): Subject {
  const runs = groups.flat();
  const heading = () => (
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
  const heading = () => (
    <p>
      <strong>Your undo</strong> <span class="change-set-id small muted">ID {id}</span>
    </p>
  );
  return { choice: choiceOf(id), id, changeCount, heading };
}

/** Describes a set that the list has not read to its start. The list's counts, prefix and times cover only a part of it. */
function PlannedHeading({
  set,
  planned,
}: {
  readonly set: ChangeSet;
  readonly planned: PlannedUndo | undefined;
}) {
  const keyCount = planned && Object.values(planned.plan.counts).reduce((sum, count) => sum + count);
  return (
    <div class="change-set-heading">
      <p>
        <strong>Changes{keyCount !== undefined && ` to ${keysText(keyCount)}`}</strong>{" "}
        <Author stamp={set.stamp} />
      </p>
      <p class="change-set-id small muted">ID {set.id}</p>
      <Note stamp={set.stamp} />
    </div>
  );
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
