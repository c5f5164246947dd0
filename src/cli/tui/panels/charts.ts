/** Renders the throughput, latency and per-member charts. */

import type { ClusterModel, MemberModel, Series } from "../../../monitor/index.ts";
import { formatMs, formatRate, formatShortCount, sparkline } from "../../../monitor/index.ts";
import { type StyledLine, textWidth, toWidth } from "../styled-line.ts";

const valueWidth = 9;

/**
 * Renders the operation rates, most important first. Without metrics, only the growth rate of the Raft log is
 * known.
 */
export function throughputLines(model: ClusterModel, width: number, rows: number): StyledLine[] {
  const { throughput, trends } = model;
  const order = ["put", "range", "txn", "log", "delete"];
  const hasMetrics =
    [...trends.values()].some(({ metrics }) => metrics !== undefined) ||
    throughput.some(({ name, trend }) => name !== "log" && trend.some((value) => value !== undefined));
  if (!hasMetrics) {
    const log = throughput.filter(({ name }) => name === "log");
    return [
      ...log.map((series) => seriesLine({ ...series, name: "log" }, width, rate)),
      [{ text: "more charts need /metrics access", tone: "dim" as const }],
    ].slice(0, rows);
  }
  return order
    .flatMap((name) => throughput.filter((series) => series.name === name))
    .slice(0, rows)
    .map((series) => seriesLine(series, width, rate));
}

export function latencyLines({ latency }: ClusterModel, width: number, rows: number): StyledLine[] {
  return latency.slice(0, rows).map((series) => seriesLine(series, width, formatMs));
}

function rate(perSecond: number): string {
  return `${formatRate(perSecond)}/s`;
}

function seriesLine(
  { name, current, trend }: Series,
  width: number,
  format: (value: number) => string,
): StyledLine {
  const head = `${toWidth(name, 6)} ${toWidth(current === undefined ? "-" : format(current), valueWidth, "right")}  `;
  const chartWidth = Math.max(0, width - textWidth(head));
  return [{ text: head }, { text: sparkline(trend, chartWidth), tone: "accent" }];
}

/** Renders each member's lag and status response time. */
export function memberChartLines(members: readonly MemberModel[], width: number): StyledLine[] {
  const nameWidth = Math.min(16, Math.max(4, ...members.map(({ name }) => textWidth(name))));
  const half = Math.floor((width - nameWidth - 2) / 2);
  return members.map((member) => {
    const lag = `lag ${toWidth(member.lag === undefined ? "-" : formatShortCount(member.lag), 6, "right")}  `;
    const response = `response ${toWidth(member.responseMs === undefined ? "-" : formatMs(member.responseMs), 7, "right")}  `;
    return [
      { text: `${toWidth(member.name, nameWidth)}  ` },
      { text: lag },
      { text: sparkline(member.lagTrend, Math.max(0, half - textWidth(lag) - 2)), tone: "accent" },
      { text: "  " },
      { text: response },
      { text: sparkline(member.responseTrend, Math.max(0, half - textWidth(response))), tone: "accent" },
    ];
  });
}
