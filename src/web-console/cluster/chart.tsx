/** A live line chart, drawn by uPlot, with a legend that shows the latest values or those under the pointer. */

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type uPlot from "uplot";
import { formatClock, type Series } from "../../monitor/model/index.ts";
import { useSharedState } from "../shared-state.ts";
import { theme } from "../theme.ts";
import { useResource } from "../use-resource.ts";
import { orDash } from "./member-table.tsx";

interface ChartProps {
  /** The Unix time of each value, in seconds. */
  readonly times: readonly number[];
  readonly series: readonly Series[];
  /** Maps the name of each data series to draw to its label in the legend. */
  readonly labels: Readonly<Record<string, string>>;
  readonly format: (value: number) => string;
}

/** Minimum and maximum span of the time axis, in seconds. The span grows as values arrive. */
const [WINDOW_SECONDS_MIN, WINDOW_SECONDS_MAX] = [30, 180];
/** A chart's line has a gap where two consecutive values are at least this many seconds apart. */
const GAP_SECONDS_MIN = 5;

/**
 * The allowed steps between labels on the y axis. Steps such as 0.25 are left out, because their labels would be
 * rounded.
 */
const valueSteps = [0.1, 1, 10, 100, 1e3, 1e4, 1e5, 1e6].flatMap((power) => [power, 2 * power, 5 * power]);

export function Chart({ times, series, labels, format }: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const [pointedIndex, setPointedIndex] = useState<number>();
  const currentTheme = useSharedState(theme);
  // The library would add a sixth to the files that every page loads.
  const { data: library, error } = useResource(() => import("uplot"), []);
  const names = Object.keys(labels);
  const trends = names.map((name) => series.find((each) => each.name === name)?.trend ?? []);
  const data = [times, ...trends.map((trend) => withGaps(times, trend))] as uPlot.AlignedData;

  // A canvas does not follow CSS variables, so the plot is created again for each theme.
  useLayoutEffect(() => {
    if (library === undefined) return;
    const element = container.current!;
    const size = () => ({ width: element.clientWidth, height: element.clientHeight });
    const hooks = { setCursor: [({ cursor }: uPlot) => setPointedIndex(cursor.idx ?? undefined)] };
    const created = new library.default(
      { ...optionsOf(element, names, format), ...size(), hooks },
      data,
      element,
    );
    plot.current = created;
    const observer = new ResizeObserver(() => created.setSize(size()));
    observer.observe(element);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [currentTheme, library]);
  useLayoutEffect(() => plot.current?.setData(data), [times]);

  const index = pointedIndex ?? times.length - 1;
  return (
    <div class="card-body chart">
      <dl class="legend">
        {names.map((name, i) => (
          <div key={name} class={`series-${i + 1}`}>
            <dt>{labels[name]}</dt>
            <dd>{orDash(trends[i]![index], format)}</dd>
          </div>
        ))}
      </dl>
      {error && <p class="small muted">The chart could not be loaded. Reload the page to see it.</p>}
      <div ref={container} class="plot" aria-hidden="true" />
    </div>
  );
}

/** Replaces missing values, and the first value after a pause in polling, with null, which the chart draws as a gap. */
function withGaps(times: readonly number[], values: Series["trend"]): (number | null)[] {
  return times.map((time, i) =>
    time - (times[i - 1] ?? time) >= GAP_SECONDS_MIN ? null : (values[i] ?? null),
  );
}

/** Returns the colour that a CSS variable has in the current theme. */
function colorOf(element: HTMLElement, variable: string): string {
  element.style.color = `var(${variable})`;
  return getComputedStyle(element).color;
}

function optionsOf(element: HTMLElement, names: readonly string[], format: ChartProps["format"]) {
  const axis = {
    stroke: colorOf(element, "--text-muted"),
    font: `11px ${getComputedStyle(element).fontFamily}`,
    ticks: { show: false },
  };
  const lines = names.map((_name, i) => ({
    stroke: colorOf(element, `--series-${i + 1}`),
    width: 1.5,
    points: { show: false },
  }));
  return {
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    series: [{}, ...lines],
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const last = times[times.length - 1]!;
          const seconds = Math.min(WINDOW_SECONDS_MAX, Math.max(WINDOW_SECONDS_MIN, last - times[0]!));
          return [last - seconds, last];
        },
      },
      y: { range: (_plot, _min, max) => [0, Math.max(1, (max ?? 0) * 1.15)] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        gap: 9,
        space: 80,
        grid: { show: false },
        values: (_plot, ticks) => ticks.map((seconds) => formatClock(seconds * 1_000)),
      },
      {
        ...axis,
        size: 52,
        space: 28,
        incrs: valueSteps,
        grid: { stroke: colorOf(element, "--border"), width: 1 },
        values: (_plot, ticks) => ticks.map((value) => (value === 0 ? "0" : format(value))),
      },
    ],
  } satisfies Partial<uPlot.Options>;
}
