/** Renders cluster events. */

import type { ClusterEvent } from "../../../monitor/index.ts";
import { formatClock } from "../../../monitor/index.ts";
import { lineWidth, type StyledLine, textWidth, toned, toWidth, wrapLine } from "../styled-line.ts";

/**
 * The label that the dashboard's event list shows in place of a member name if an event concerns the whole
 * cluster.
 */
const cluster = "cluster";

/** Renders the newest cluster events that fit in `rows` rows, newest first. A long event takes several rows. */
export function eventLines(events: readonly ClusterEvent[], width: number, rows: number): StyledLine[] {
  const shown = events.slice(0, rows);
  const nameWidth = Math.min(16, Math.max(0, ...shown.map(({ member }) => textWidth(member ?? cluster))));
  const lines: StyledLine[] = [];
  for (const { wallMs, member, text, tone } of shown) {
    const head = [
      toned(`${formatClock(wallMs)}  `, "dim"),
      { text: `${toWidth(member ?? cluster, nameWidth)}  ` },
    ];
    const wrapped = wrapLine([...head, toned(text, tone)], width, lineWidth(head));
    if (lines.length > 0 && lines.length + wrapped.length > rows) break;
    lines.push(...wrapped);
  }
  return lines;
}

/** Formats one cluster event as a line of plain text. */
export function eventText({ wallMs, member, text }: ClusterEvent): string {
  return `${formatClock(wallMs)} ${member === undefined ? "" : `${member} `}${text}`;
}
