/** The lists of runs and of a plan's keys. They can have thousands of items, of which the user chooses some. */

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { Button } from "../components/index.ts";

export const FIRST_ITEMS = 12;
const FURTHER_ITEMS = 500;

interface ShortListProps<T> {
  readonly items: readonly T[];
  readonly children: (item: T) => ComponentChildren;
}

/** Shows the first items, and more on request. */
export function ShortList<T>({ items, children }: ShortListProps<T>) {
  const [count, setCount] = useState(FIRST_ITEMS);
  const hiddenCount = items.length - count;
  return (
    <ul class="short-list">
      {items.slice(0, count).map(children)}
      {hiddenCount > 0 && (
        <li>
          <Button variant="ghost" icon="chevronDown" onClick={() => setCount(count + FURTHER_ITEMS)}>
            Show {hiddenCount > FURTHER_ITEMS && `${FURTHER_ITEMS} of `}
            {hiddenCount} more
          </Button>
        </li>
      )}
    </ul>
  );
}

/** Returns a copy of a set with some items, or without them. */
export function toggled<T>(set: ReadonlySet<T>, items: readonly T[], isIncluded: boolean): Set<T> {
  const copy = new Set(set);
  for (const item of items) copy[isIncluded ? "add" : "delete"](item);
  return copy;
}
