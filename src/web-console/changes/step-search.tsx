/** Lists the keys of a plan or a result, with a search field if they are many. */

import { useMemo, useState } from "preact/hooks";
import { decodeUtf8 } from "../keys/model/bytes.ts";
import { FIRST_ITEMS } from "./short-list.tsx";
import { keysText, type LeftOut, type Row, StepList } from "./step-list.tsx";

export function SearchableSteps(props: { readonly rows: readonly Row[]; readonly leftOut?: LeftOut }) {
  const { rows, leftOut } = props;
  const [text, setText] = useState("");
  const wanted = text.trim().toLowerCase();
  const names = useMemo(() => rows.map(([{ key }]) => (decodeUtf8(key) ?? key).toLowerCase()), [rows]);
  const found = useMemo(() => rows.filter((_, index) => names[index]?.includes(wanted)), [names, wanted]);
  if (rows.length <= FIRST_ITEMS) return <StepList {...props} />;
  const leftOutCount = leftOut ? rows.filter(([{ key }]) => leftOut.keys.has(key)).length : 0;
  return (
    <>
      <search class="step-search">
        <input
          class="input"
          type="search"
          aria-label="Find keys"
          placeholder="Find keys"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
        <p class="small muted" role="status">
          {wanted !== "" && `${found.length} of ${keysText(rows.length)} match. `}
          {wanted !== "" && leftOut && "The search does not limit the undo. "}
          {leftOutCount > 0 && `Left out: ${keysText(leftOutCount)}.`}
        </p>
      </search>
      <StepList {...props} rows={found} />
    </>
  );
}
