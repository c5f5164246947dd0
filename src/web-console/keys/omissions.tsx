/** Names the changes that a list of changes lacks, so that the list does not look complete. */

import type { Gap } from "../../lib/api/change-query.ts";
import type { Omissions } from "../../lib/api/rest-types.ts";
import { Notice } from "../components/index.ts";
import { KeyText } from "./display.tsx";
import { keyOf } from "./model/bytes.ts";

export function OmissionNotices({
  omissions: { gaps = [], excluded = [] },
}: {
  readonly omissions: Omissions;
}) {
  const timeText = (word: string, time: string | undefined) =>
    time === undefined ? "" : ` ${word} ${new Date(time).toLocaleString()}`;
  return (
    <>
      {gaps.map(({ from, to, fromTime, toTime }) => (
        <Notice key={from} tone="warning">
          This member's change log lacks revisions {from} to {to}
          {timeText("from", fromTime)}
          {timeText("until", toTime)}. Another member may have them.
        </Notice>
      ))}
      {excluded.map(keyOf).map((prefix) => (
        <Notice key={prefix} tone="neutral">
          The change log does not keep the compacted changes under <KeyText bytes={prefix} />.
        </Notice>
      ))}
    </>
  );
}

/** Converts what the undo engine reports as missing. The start of the history is no gap in a list. */
export function toOmissions(gaps: readonly Gap[], excluded: Iterable<string>): Omissions {
  const timeOf = (timeMs: number) => (timeMs > 0 ? new Date(timeMs).toISOString() : undefined);
  return {
    gaps: gaps
      .filter(({ isStart }) => !isStart)
      .map(({ from, to, fromTimeMs, toTimeMs }) => ({
        from,
        to,
        fromTime: timeOf(fromTimeMs),
        toTime: timeOf(toTimeMs),
      })),
    excluded: [...excluded].map((prefix) => ({ keyB64: btoa(prefix) })),
  };
}
