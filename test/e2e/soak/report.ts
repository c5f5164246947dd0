/** Judges the samples of a soak test, and renders them as a Markdown report and an SVG figure. */

import { type Point, type Trend, trendOf } from "./growth.ts";
import { type Measure, measures, type Readings, type Sample } from "./measures.ts";

export interface Series extends Trend {
  readonly measure: Measure;
  readonly subject: string;
  readonly points: readonly Point[];
}

export interface Check {
  readonly title: string;
  readonly hasPassed: boolean;
}

export interface Run {
  readonly minutes: number;
  /** Sentences about the commit, the host, the settings and the load. */
  readonly conditions: readonly string[];
  readonly series: readonly Series[];
  readonly checks: readonly Check[];
}

export function seriesOf(samples: readonly Sample[], minutes: number): Series[] {
  const subjects = [...new Set(samples.map(({ subject }) => subject))];
  return Object.entries(measures).flatMap(([name, measure]) =>
    subjects.flatMap((subject) => {
      const points = samples.flatMap((sample): Point[] => {
        const value = sample[name as keyof Readings];
        return sample.subject === subject && value !== undefined ? [[sample.minute, value]] : [];
      });
      return points.length === 0 ? [] : [{ measure, subject, points, ...trendOf(points, minutes, measure) }];
    }),
  );
}

export function markdownOf({ minutes, conditions, series, checks }: Run): string {
  const hasPassed =
    checks.every((check) => check.hasPassed) && series.every(({ verdict }) => verdict === "within limit");
  const headline = hasPassed
    ? "**No acknowledged write was lost, and every series was within its limit in the last quarter of the run.**"
    : "**The run failed.** See the checks and the table below.";
  const aboveLimit = series.filter(({ levels: [, third], limit }) => third > limit);
  const rising = series.filter(({ levels: [second, third, fourth] }) => second < third && third < fourth);
  const rows = series.map(({ measure, subject, levels, limit, verdict }) => {
    const figures = [...levels, limit].map((value) => value.toFixed(1));
    return `| ${[`${measure.title} (${measure.unit})`, subject, ...figures, verdict].join(" | ")} |`;
  });
  return `# Soak test

A cluster ran for ${minutes} minutes under a steady load with periodic faults.
${headline}
test/e2e/soak/run.ts explains the method.

## Reservations

- Only the last quarter is judged. In the third quarter, ${aboveLimit.length} of the ${series.length} series were above their limit.
- Growth below the limit passes, so the run does not rule out a slow leak. The level of ${rising.length} series rose from each quarter to the next.

![Memory, descriptors, disk use and latency over time](soak.svg)

## Conditions

${conditions.map((text) => `- ${text}`).join("\n")}

## Checks

${checks.map(({ title, hasPassed }) => `- ${hasPassed ? "Passed" : "**Failed**"}: ${title}`).join("\n")}

## Growth

The first quarter of the run is the warm-up. The table shows the level of each later quarter: the lower quartile for buffers, and
otherwise the median. A series grows if the last level exceeds the limit, which is the second quarter's level plus an allowance for noise.

| Measure | Of | 2nd quarter | 3rd quarter | 4th quarter | Limit | Last quarter |
|---|---|---:|---:|---:|---:|---|
${rows.join("\n")}
`;
}

const COLORS = ["#0b6bcb", "#d98a1f", "#8c959f", "#1a7f37"];
const PANEL = { width: 420, height: 190, left: 50, top: 28, plotWidth: 350, plotHeight: 130 };
const LEGEND_HEIGHT = 40;

const text = (x: number, y: number, content: string | number, attributes = ""): string =>
  `<text x="${x}" y="${y}" ${attributes}>${content}</text>`;

/** Returns the smallest step of the form 1, 2 or 5 times a power of ten that divides `max` into at most five parts. */
function stepFor(max: number): number {
  const power = 10 ** Math.floor(Math.log10(max / 5));
  return [1, 2, 5, 10].map((factor) => factor * power).find((step) => 5 * step >= max)!;
}

function panelOf(
  measure: Measure,
  series: readonly Series[],
  minutes: number,
  colorOf: (subject: string) => string,
) {
  const { plotWidth, plotHeight } = PANEL;
  // A few spikes would otherwise flatten the rest, so the axis ends at three times the highest level.
  const levelMax = Math.max(1, ...series.flatMap(({ levels }) => levels.filter(Number.isFinite)));
  const valueMax = Math.max(1, ...series.flatMap(({ points }) => points.map(([, value]) => value)));
  const shownMax = Math.min(valueMax, 3 * levelMax);
  const step = stepFor(shownMax);
  const stepCount = Math.ceil(shownMax / step);
  const x = (minute: number) => Number(((plotWidth * Math.min(minute, minutes)) / minutes).toFixed(1));
  const y = (value: number) => Number((plotHeight * Math.max(0, 1 - value / step / stepCount)).toFixed(1));
  const cut = valueMax > step * stepCount ? `, peak ${valueMax.toFixed(0)}` : "";
  return [
    text(0, -10, `${measure.title} (${measure.unit}${cut})`, 'font-weight="bold"'),
    `<rect width="${plotWidth / 4}" height="${plotHeight}" fill="#eaeef2"/>`,
    ...Array.from({ length: stepCount + 1 }, (_, at) => Number((at * step).toPrecision(3))).flatMap(
      (value) => [
        `<path d="M0 ${y(value)}H${plotWidth}" stroke="#d0d7de"/>`,
        text(-6, y(value) + 4, value, 'text-anchor="end"'),
      ],
    ),
    ...[0, 1, 2, 3, 4].map((quarter) => {
      const minute = (quarter * minutes) / 4;
      const [label, anchor] = quarter === 4 ? [`${minute} min`, "end"] : [minute, "middle"];
      return text(x(minute), plotHeight + 16, label, `text-anchor="${anchor}"`);
    }),
    ...series.map(({ subject, points }) => {
      const path = points.map(([minute, value]) => `${x(minute)},${y(value)}`).join(" ");
      return `<polyline points="${path}" fill="none" stroke="${colorOf(subject)}" stroke-opacity="0.85"/>`;
    }),
  ];
}

export function svgOf({ minutes, series }: Run): string {
  const subjects = [...new Set(series.map(({ subject }) => subject))];
  const colorOf = (subject: string) => COLORS[subjects.indexOf(subject)]!;
  const panels = Object.values(measures).map((measure, at) => {
    const left = (at % 2) * PANEL.width + PANEL.left;
    const top = LEGEND_HEIGHT + Math.floor(at / 2) * PANEL.height + PANEL.top;
    const own = series.filter((each) => each.measure === measure);
    return `<g transform="translate(${left} ${top})">\n${panelOf(measure, own, minutes, colorOf).join("\n")}\n</g>`;
  });
  const legend = [...subjects.map((subject) => [subject, colorOf(subject)]), ["warm-up", "#eaeef2"]].map(
    ([label, color], at) =>
      `<rect x="${PANEL.left + at * 170}" y="16" width="11" height="11" fill="${color}"/>${text(PANEL.left + at * 170 + 16, 26, label!)}`,
  );
  const [width, height] = [2 * PANEL.width, LEGEND_HEIGHT + Math.ceil(panels.length / 2) * PANEL.height];
  // The opaque background keeps the figure legible on dark pages.
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="Helvetica, Arial, sans-serif" font-size="12" fill="#1f2328">
<title>Measurements of the soak test over time</title>
<rect x="0.5" y="0.5" width="${width - 1}" height="${height - 1}" rx="8" fill="#fff" stroke="#d0d7de"/>
${[...legend, ...panels].join("\n")}
</svg>
`;
}
