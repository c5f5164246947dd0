/** The React components that arrange the dashboard's panels. */

import { Box } from "ink";
import { formatAge } from "../../monitor/index.ts";
import { type Layout, layoutOf, windowOf } from "../layout.ts";
import { latencyLines, memberChartLines, throughputLines } from "../panels/charts.ts";
import { compactLines } from "../panels/compact.ts";
import { detailLines } from "../panels/details.ts";
import { dialogLines } from "../panels/dialog.ts";
import { eventLines } from "../panels/events.ts";
import { footerLine } from "../panels/footer.ts";
import { headerLine } from "../panels/header.ts";
import { helpLines } from "../panels/help.ts";
import { memberTable } from "../panels/member-table.ts";
import { divide, dividerColumns, rule, sideBySide } from "../panels/rule.ts";
import { alarmLines, dataLines, spaceLines } from "../panels/space.ts";
import { selectedMember } from "../screen-state.ts";
import type { ScreenView } from "../screen-store.ts";
import { plain, type Segment, type StyledLine } from "../styled-line.ts";
import { Lines } from "./line.tsx";

/** Renders one frame of the dashboard. */
export function Screen({ view }: { readonly view: ScreenView }) {
  const { model, state, size, now, abilities } = view;
  const layout = layoutOf(size.columns, size.rows, model?.members.length ?? 0);
  const isStale = model?.failure !== undefined;
  const selectedId = selectedMember(state, model)?.id;
  if (layout.kind === "compact") {
    return <Lines lines={compactLines(model, selectedId, now, layout)} isStale={isStale} />;
  }
  return (
    <Box flexDirection="column" width={layout.columns} height={layout.rows} overflow="hidden">
      <Lines lines={[headerLine(model, now, layout.columns)]} isStale={false} />
      <Members view={view} layout={layout} isStale={isStale} />
      <Body view={view} layout={layout} isStale={isStale} />
      <Lines lines={[footerLine(message(view), abilities, layout.columns)]} isStale={false} />
    </Box>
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

/** Renders the area below the member table: the overview, the help or a member's details. */
function Body(props: PartProps) {
  const { view, layout, isStale } = props;
  const { model, state, now, abilities } = view;
  const member = selectedMember(state, model);
  const rows = layout.rows - layout.memberRows - 6;
  const inside = layout.columns - 4;
  if (state.view === "help") {
    return <Lines lines={onePanel(layout.columns, "Help", helpLines(abilities), rows)} isStale={false} />;
  }
  if (state.view === "details" && member !== undefined) {
    const details = detailLines(member, now.atMs, inside);
    return (
      <Lines lines={onePanel(layout.columns, `Member ${member.name}`, details, rows)} isStale={isStale} />
    );
  }
  return <Overview {...props} />;
}

function Overview({ view, layout, isStale }: PartProps) {
  const { model, state } = view;
  const { columns } = layout;
  const inside = columns - 4;
  const charts = divide(columns, [0.52, 0.48]);
  const spaces = divide(columns, [0.4, 0.33, 0.27]);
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
          { width: spaces[2]!, lines: alarmLines(model, layout.spaceRows) },
        ];
  const chartDividers = dividerColumns(charts);
  const spaceDividers = dividerColumns(spaces);
  const memberCharts = model === undefined ? [] : memberChartLines(model.members, inside);
  const { dialog } = state;
  const events =
    dialog === undefined ? eventLines(model?.events ?? [], layout.eventRows) : dialogLines(dialog, model);
  const eventTitle = dialog === undefined ? "Events" : "Move leader";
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
          middleRule(columns, eventTitle, hasMemberCharts ? [] : spaceDividers),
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

function onePanel(columns: number, title: string, lines: readonly StyledLine[], rows: number): StyledLine[] {
  return [
    middleRule(columns, title, []),
    ...sideBySide([{ width: columns - 2, lines }], rows),
    bottomRule(columns),
  ];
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

/**
 * Returns the message that the dashboard's footer shows instead of the keyboard shortcuts. It says why no
 * member responds, or gives the outcome of the user's last action.
 */
function message({ model, state, now, nextSampleAtMs }: ScreenView): Segment | undefined {
  if (model?.failure !== undefined) {
    const left = nextSampleAtMs === undefined ? 0 : nextSampleAtMs - now.atMs;
    const next = left < 500 ? "retrying now" : `retrying in ${formatAge(left)}`;
    return { text: `${model.failure}; ${next}; q quits`, tone: "bad" };
  }
  return state.notice === undefined ? undefined : { text: state.notice, tone: "accent" };
}
