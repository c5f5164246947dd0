/** The line into which the list folds the writes of busy keys. It expands to their runs, which can be chosen and undone. */

import { useMemo, useState } from "preact/hooks";
import { commonFolderOf } from "../../history/index.ts";
import { countText } from "../../lib/text/format.ts";
import { type BusyRun, groupRuns, SAMPLE_KEYS_MAX } from "../../undo/index.ts";
import { Button } from "../components/index.ts";
import { KeyText } from "../keys/display.tsx";
import { Author, Note } from "../keys/stamp.tsx";
import { Period } from "./change-set.tsx";
import { ShortList, toggled } from "./short-list.tsx";

export type RunGroup = readonly BusyRun[];

interface BusyKeysProps {
  readonly runs: readonly BusyRun[];
  readonly onUndo: (groups: readonly RunGroup[]) => void;
}

export function BusyKeys({ runs, onUndo }: BusyKeysProps) {
  const groups = useMemo(() => groupRuns(runs), [runs]);
  const [chosen, setChosen] = useState<ReadonlySet<string>>(new Set());
  const isChosen = (group: RunGroup) => group.every(({ id }) => chosen.has(id));
  const keys = [...new Set(groups.flat().map(({ key }) => key))];
  if (keys.length === 0) return null;
  return (
    <details class="busy-keys">
      <summary>
        <strong>Busy keys:</strong>{" "}
        {keys
          .slice(0, SAMPLE_KEYS_MAX)
          .map((key, index) => [index > 0 && ", ", <KeyText key={key} bytes={key} />])}
        {keys.length > SAMPLE_KEYS_MAX && ` and ${keys.length - SAMPLE_KEYS_MAX} more`}
      </summary>
      <p class="small muted">
        These keys are rewritten all the time. To list every version of one, enter its name as the prefix.
      </p>
      <ShortList items={groups}>
        {(group) => (
          <li key={group[0]?.id}>
            <label class="check">
              <input
                type="checkbox"
                checked={isChosen(group)}
                onChange={() =>
                  setChosen(
                    toggled(
                      chosen,
                      group.map(({ id }) => id),
                      !isChosen(group),
                    ),
                  )
                }
              />
              <RunsHeading runs={group} />
            </label>
          </li>
        )}
      </ShortList>
      <Button
        icon="restore"
        disabled={!groups.some(isChosen)}
        onClick={() => onUndo(groups.filter(isChosen))}
      >
        Undo the chosen writes…
      </Button>
    </details>
  );
}

/** Describes runs that one author began together. */
export function RunsHeading({ runs }: { readonly runs: RunGroup }) {
  const first = runs.reduce((oldest, run) => (run.from < oldest.from ? run : oldest));
  const { key, stamp } = first;
  const folder = commonFolderOf(key, key);
  const writeCount = runs.reduce((sum, { count }) => sum + count, 0);
  return (
    <span>
      <strong>{countText(writeCount, "write")}</strong> to{" "}
      {runs.length > 1 && `${runs.length} keys${folder && " under "}`}
      <KeyText bytes={runs.length > 1 ? folder : key} /> <Author stamp={stamp} />{" "}
      <span class="small muted">
        <Period of={first} />
        {first.isPartial && ", and began earlier"}
      </span>
      <Note stamp={stamp} />
    </span>
  );
}
