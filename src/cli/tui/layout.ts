/** Divides the terminal's rows among the dashboard's panels. */

/** The size of the terminal and the height of each dashboard panel, in rows. A panel of height 0 is hidden. */
export interface Layout {
  readonly kind: "full" | "compact";
  readonly columns: number;
  readonly rows: number;
  readonly memberRows: number;
  readonly chartRows: number;
  readonly spaceRows: number;
  /**
   * Number of terminal rows for the charts of each member's lag and response time. It is 0 unless the terminal
   * is tall.
   */
  readonly memberChartRows: number;
  readonly eventRows: number;
}

const fullColumnsMin = 80;
const fullRowsMin = 20;
const eventRowsMin = 2;
/**
 * Number of terminal rows that the dashboard's full layout needs for its header, its footer, the member
 * table's heading and five horizontal borders.
 */
const fixedRows = 8;

/** Returns how many rows each dashboard panel gets. Works for any terminal size, even 0 by 0. */
export function layoutOf(columns: number, rows: number, members: number): Layout {
  const size = { columns: Math.max(1, columns), rows: Math.max(1, rows) };
  if (columns < fullColumnsMin || rows < fullRowsMin) {
    return {
      kind: "compact",
      ...size,
      memberRows: members,
      chartRows: 0,
      spaceRows: 0,
      memberChartRows: 0,
      eventRows: 0,
    };
  }
  const chartRows = rows >= 34 ? 5 : rows >= 28 ? 4 : 3;
  const spaceRows = 3;
  const left = rows - fixedRows - chartRows - spaceRows;
  const memberRows = Math.max(1, Math.min(members, left - eventRowsMin));
  // Show the per-member charts only if enough rows remain for the events.
  const spare = left - memberRows - 8;
  const memberChartRows = rows >= 34 && spare > members && members > 0 ? members : 0;
  const eventRows = left - memberRows - (memberChartRows === 0 ? 0 : memberChartRows + 1);
  return { kind: "full", ...size, memberRows, chartRows, spaceRows, memberChartRows, eventRows };
}

/** Returns the visible range of a scrolling list, chosen so that it contains `selected`. */
export function windowOf(
  count: number,
  rows: number,
  selected: number,
): { readonly from: number; readonly to: number } {
  const from = Math.max(0, Math.min(count - rows, selected - Math.floor(rows / 2)));
  return { from, to: Math.min(count, from + rows) };
}
