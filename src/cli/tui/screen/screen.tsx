/** The React components that arrange the dashboard's panels. */

import chalk from "chalk";
import { Box, Transform } from "ink";
import { type Layout, layoutOf, windowOf } from "../layout.ts";
import { latencyLines, memberChartLines, throughputLines } from "../panels/charts.ts";
import { compactLines } from "../panels/compact.ts";
import { detailLines } from "../panels/details.ts";
import { eventLines } from "../panels/events.ts";
import { clusterFooter } from "../panels/footer.ts";
import { headerLine } from "../panels/header.ts";
import { helpLines } from "../panels/help.ts";
import { memberTable } from "../panels/member-table.ts";
import { divide, dividerColumns, framed, rule, sideBySide } from "../panels/rule.ts";
import { alarmLines, dataLines, spaceLines } from "../panels/space.ts";
import { selectedMember } from "../screen-state.ts";
import type { ScreenView, Size } from "../screen-store.ts";
import { plain, type StyledLine, type Tone } from "../styled-line.ts";

/** Renders one frame of the dashboard. */
export function Screen({ view }: { readonly view: ScreenView }) {
  const { model, size, now, browser } = view;
  const [columns, rows] = [Math.max(1, size.columns), Math.max(1, size.rows)];
  const footer = browser === undefined ? clusterFooter(view).lines.slice(0, rows - 1) : [];
  const area = { columns, rows: rows - 1 - footer.length };
  return (
    <Box flexDirection="column" width={columns} height={rows} overflow="hidden">
      <Lines lines={[headerLine(model, now, columns, view.cluster)]} isStale={false} />
      {browser === undefined ? (
        <Cluster view={view} area={area} />
      ) : (
        <Lines lines={browser} isStale={false} />
      )}
      <Lines lines={footer} isStale={false} />
    </Box>
  );
}

/** Renders the area between the header and the footer: the overview, the help or a member's details. */
function Cluster({ view, area }: { readonly view: ScreenView; readonly area: Size }) {
  const { model, state, now, abilities } = view;
  const isStale = model?.failure !== undefined;
  const member = selectedMember(state, model);
  const inside = area.columns - 4;
  if (state.view === "help") {
    return <Lines lines={framed("Help", helpLines(abilities, inside), area)} isStale={false} />;
  }
  if (state.view === "details" && member !== undefined) {
    return <Lines lines={framed("Member", detailLines(member, now.atMs, inside), area)} isStale={isStale} />;
  }
  // The layout counts one row for the header and one for the footer.
  const layout = layoutOf(area.columns, area.rows + 2, model?.members.length ?? 0);
  if (layout.kind === "compact")
    return <Lines lines={compactLines(model, member?.id, area)} isStale={isStale} />;
  return (
    <>
      <Members view={view} layout={layout} isStale={isStale} />
      <Overview view={view} layout={layout} isStale={isStale} />
    </>
  );
}

interface PartProps {
  readonly view: ScreenView;
  readonly layout: Layout;
  readonly isStale: boolean;
}

function Members({ view, layout, isStale }: PartProps) {
  const { model, state } = view;
  const members = model?.members ?? [];
  const selected = selectedMember(state, model);
  const { from, to } = windowOf(
    members.length,
    layout.memberRows,
    selected === undefined ? 0 : members.indexOf(selected),
  );
  const inside = layout.columns - 4;
  const { head, rows } = memberTable(members, selected?.id, inside);
  const hidden = members.length - (to - from);
  const title = hidden === 0 ? "Members" : `Members ${from + 1} to ${to} of ${members.length}`;
  const lines = members.length === 0 ? [plain("no members known yet")] : rows.slice(from, to);
  return (
    <Lines
      isStale={isStale}
      lines={[
        topRule(layout.columns, title),
        ...sideBySide([{ width: layout.columns - 2, lines: [head, ...lines] }], layout.memberRows + 1),
      ]}
    />
  );
}

function Overview({ view, layout, isStale }: PartProps) {
  const { model } = view;
  const { columns } = layout;
  const inside = columns - 4;
  const charts = divide(columns, [0.52, 0.48]);
  const spaces = divide(columns, [0.37, 0.39, 0.24]);
  const chartLines =
    model === undefined
      ? []
      : [
          { width: charts[0]!, lines: throughputLines(model, charts[0]! - 2, layout.chartRows) },
          { width: charts[1]!, lines: latencyLines(model, charts[1]! - 2, layout.chartRows) },
        ];
  const spacePanels =
    model === undefined
      ? []
      : [
          { width: spaces[0]!, lines: spaceLines(model, spaces[0]! - 2) },
          { width: spaces[1]!, lines: dataLines(model) },
          { width: spaces[2]!, lines: alarmLines(model, spaces[2]! - 2, layout.spaceRows) },
        ];
  const chartDividers = dividerColumns(charts);
  const spaceDividers = dividerColumns(spaces);
  const memberCharts = model === undefined ? [] : memberChartLines(model.members, inside);
  const events = eventLines(model?.events ?? [], inside, layout.eventRows);
  const hasMemberCharts = layout.memberChartRows > 0;
  return (
    <>
      <Lines
        isStale={isStale}
        lines={[
          rule({
            width: columns,
            ends: ["├", "┤"],
            above: [],
            below: chartDividers,
            titles: [
              { at: 0, text: "Throughput" },
              { at: chartDividers[0]!, text: "Latency p99, worst member" },
            ],
          }),
          ...sideBySide(blankIfNone(chartLines, charts), layout.chartRows),
          rule({
            width: columns,
            ends: ["├", "┤"],
            above: chartDividers,
            below: spaceDividers,
            titles: [
              { at: 0, text: "Storage, fullest member" },
              { at: spaceDividers[0]!, text: "Data" },
              { at: spaceDividers[1]!, text: "Alarms" },
            ],
          }),
          ...sideBySide(blankIfNone(spacePanels, spaces), layout.spaceRows),
          ...(hasMemberCharts
            ? [
                middleRule(columns, "Lag and response time", spaceDividers),
                ...sideBySide([{ width: columns - 2, lines: memberCharts }], layout.memberChartRows),
              ]
            : []),
        ]}
      />
      <Lines
        isStale={false}
        lines={[
          middleRule(columns, "Events", hasMemberCharts ? [] : spaceDividers),
          ...sideBySide([{ width: columns - 2, lines: events }], layout.eventRows),
          bottomRule(columns),
        ]}
      />
    </>
  );
}

function blankIfNone<P>(panels: readonly P[], widths: readonly number[]) {
  return panels.length > 0 ? panels : widths.map((width) => ({ width, lines: [] }));
}

function topRule(width: number, title: string): StyledLine {
  return rule({ width, ends: ["┌", "┐"], above: [], below: [], titles: [{ at: 0, text: title }] });
}

function middleRule(width: number, title: string, above: readonly number[]): StyledLine {
  return rule({ width, ends: ["├", "┤"], above, below: [], titles: [{ at: 0, text: title }] });
}

function bottomRule(width: number): StyledLine {
  return rule({ width, ends: ["└", "┘"], above: [], below: [], titles: [] });
}

const styles: Record<Tone, (text: string) => string> = {
  good: chalk.green,
  warning: chalk.yellow,
  bad: chalk.red,
  dim: chalk.dim,
  accent: chalk.cyan,
  title: chalk.bold,
  selected: chalk.inverse,
  red: chalk.bold.red,
  green: chalk.bold.green,
  yellow: chalk.bold.yellow,
  blue: chalk.bold.blue,
  magenta: chalk.bold.magenta,
  cyan: chalk.bold.cyan,
};

/**
 * Renders lines of text one below the other. If `isStale` is set, all text is grey to show that the data is
 * out of date.
 */
function Lines({ lines, isStale }: { readonly lines: readonly StyledLine[]; readonly isStale: boolean }) {
  return (
    <Box flexDirection="column" flexShrink={0}>
      {lines.map((line, row) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: a row of the screen is its position
        <Line key={row} line={line} isStale={isStale} />
      ))}
    </Box>
  );
}

/**
 * Renders one line of the dashboard, which must already fit the terminal's width. The text bypasses the layout
 * step of the Ink library, which would leak memory by caching every distinct text that it measures.
 */
function Line({ line, isStale }: { readonly line: StyledLine; readonly isStale: boolean }) {
  const styled = line.map(({ text, tone }) => (isStale ? styles.dim : tone ? styles[tone] : String)(text));
  return <Transform transform={() => styled.join("")}>-</Transform>;
}
