/** The layout that the terminal dashboard falls back to when the window is too small for its full view. */

import type { ClusterModel } from "../../../monitor/index.ts";
import { formatShortCount } from "../../../monitor/index.ts";
import { windowOf } from "../layout.ts";
import { fitLine, type StyledLine, textWidth, toned, toWidth } from "../styled-line.ts";
import { eventText } from "./events.ts";
import { messageLines } from "./footer.ts";
import { roleLabel, stateLabel } from "./member-labels.ts";

/**
 * Renders the dashboard for a small terminal window: one line for each cluster member that fits,
 * and the latest event.
 */
export function compactLines(
  model: ClusterModel | undefined,
  selectedId: string | undefined,
  size: { readonly columns: number; readonly rows: number },
): StyledLine[] {
  const members = model?.members ?? [];
  const nameWidth = Math.min(12, Math.max(0, ...members.map(({ name }) => textWidth(name))));
  const rows = members.map((member): StyledLine => {
    const role = roleLabel(member);
    const state = stateLabel(member);
    const lag = member.lag === undefined ? "" : `  lag ${formatShortCount(member.lag)}`;
    return [
      { text: member.id === selectedId ? "▸" : " ", tone: "accent" },
      { text: `${toWidth(member.name, nameWidth)} ` },
      toned(toWidth(role.text, 11), member.isCurrent ? role.tone : "dim"),
      toned(` ${state.text}`, state.tone),
      { text: lag },
    ];
  });
  const last = model?.events[0];
  const event: StyledLine[] =
    last === undefined ? [] : messageLines(toned(eventText(last), last.tone), size.columns);
  const selected = members.findIndex(({ id }) => id === selectedId);
  const { from, to } = windowOf(rows.length, size.rows, selected);
  const lines = [...rows.slice(from, to), ...(rows.length + event.length <= size.rows ? event : [])];
  return Array.from({ length: size.rows }, (_, row) => fitLine(lines[row] ?? [], size.columns));
}
