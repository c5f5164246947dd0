/** Renders cluster events. */

import type { ClusterEvent } from "../../monitor/index.ts";
import { formatClock } from "../../monitor/index.ts";
import { type StyledLine, textWidth, toned, toWidth } from "../styled-line.ts";

/**
 * The label that the dashboard's event list shows in place of a member name if an event concerns the whole
 * cluster.
 */
const cluster = "cluster";

/** Renders the newest `rows` cluster events, one per line, newest first. */
export function eventLines(events: readonly ClusterEvent[], rows: number): StyledLine[] {
  const shown = events.slice(0, rows);
  const nameWidth = Math.min(16, Math.max(0, ...shown.map(({ member }) => textWidth(member ?? cluster))));
  return shown.map(({ wallMs, member, text, tone }) => [
    { text: `${formatClock(wallMs)}  `, tone: "dim" },
    { text: `${toWidth(member ?? cluster, nameWidth)}  ` },
    toned(text, tone),
  ]);
}

/** Formats one cluster event as a line of plain text. */
export function eventText({ wallMs, member, text }: ClusterEvent): string {
  return `${formatClock(wallMs)} ${member === undefined ? "" : `${member} `}${text}`;
}
