/** Selects one of the parts into which the viewer and the editor divide a large value. */

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { Button } from "../components/index.ts";

interface PagerProps {
  readonly index: number;
  readonly count: number;
  readonly onMove: (index: number) => void;
  /** Further controls, which are shown only if there are several parts. */
  readonly children?: ComponentChildren;
}

export function Pager({ index, count, onMove, children }: PagerProps) {
  // The unconfirmed text of the part field is state, because a render would otherwise overwrite it.
  const [typed, setTyped] = useState<string>();
  if (count <= 1) return null;
  return (
    <div class="pager">
      <Button
        icon="chevronLeft"
        label="Previous part"
        disabled={index === 0}
        onClick={() => onMove(index - 1)}
      />
      <label>
        Part{" "}
        <input
          class="input"
          type="number"
          min={1}
          max={count}
          value={typed ?? index + 1}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
          onChange={({ currentTarget }) => {
            onMove(Math.max(0, Math.min(count, Math.trunc(Number(currentTarget.value))) - 1));
            setTyped(undefined);
          }}
          onBlur={() => setTyped(undefined)}
        />{" "}
        of {count}
      </label>
      <Button
        icon="chevronRight"
        label="Next part"
        disabled={index === count - 1}
        onClick={() => onMove(index + 1)}
      />
      {children}
    </div>
  );
}
