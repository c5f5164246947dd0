/** Renders the dashboard's first line. */

import type { ClusterHealth, ClusterModel } from "../../../monitor/index.ts";
import { formatAge, formatClock, formatCount } from "../../../monitor/index.ts";
import { type ClusterLabel, countText, escapeControls } from "../../framework/index.ts";
import { lineWidth, type Segment, type StyledLine, spread, toWidth } from "../styled-line.ts";

const healths: Record<ClusterHealth, Segment> = {
  healthy: { text: "● HEALTHY", tone: "good" },
  degraded: { text: "◐ DEGRADED", tone: "warning" },
  noLeader: { text: "✖ NO LEADER", tone: "bad" },
  noQuorum: { text: "✖ NO QUORUM", tone: "bad" },
  late: { text: "◌ SLOW TO RESPOND", tone: "warning" },
  unreachable: { text: "✖ UNREACHABLE", tone: "bad" },
};

function healthLabel(model: ClusterModel): Segment {
  return healths[model.health];
}

/** Formats the voter count, such as "3/3 voters, 1 learner". */
function votersText({ voters, votersReady, learners }: ClusterModel): string {
  const learning = learners === 0 ? "" : `, ${countText(learners, "learner")}`;
  return `${votersReady}/${voters} voters${learning}`;
}

interface Part {
  readonly line: StyledLine;
  /**
   * Priority of this item in the dashboard's header line. If the terminal is too narrow, items with a lower
   * priority are left out first.
   */
  readonly weight: number;
}

/**
 * Renders the dashboard's header: the context or endpoints, cluster id, revision, term, health, voter count and time. Items that do
 * not fit are left out. While no member responds, the age of the last response replaces the voter count.
 */
export function headerLine(
  model: ClusterModel | undefined,
  now: { readonly atMs: number; readonly wallMs: number },
  width: number,
  cluster?: ClusterLabel,
): StyledLine {
  const clock: StyledLine = [{ text: ` ${formatClock(now.wallMs)} ` }];
  const title: Part =
    cluster === undefined
      ? { line: [{ text: "metastore", tone: "title" }], weight: 0 }
      : { line: [nameSegment(cluster, width)], weight: 5 };
  if (model === undefined)
    return spread([{ text: " " }, ...title.line, { text: "  connecting" }], clock, width);
  const parts: Part[] = [
    title,
    { line: [{ text: `cluster ${model.clusterId ?? "unknown"}` }], weight: 2 },
    { line: [{ text: `rev ${model.revision === 0 ? "-" : formatCount(model.revision)}` }], weight: 3 },
    { line: [{ text: `term ${model.term || "-"}` }], weight: 1 },
    { line: [healthLabel(model)], weight: 6 },
    {
      line: [{ text: model.failure !== undefined ? lastResponseText(model, now.atMs) : votersText(model) }],
      weight: 4,
    },
  ];
  // Choose the parts that fit in order of weight, then show them in their original order.
  const shown = new Set<Part>();
  for (const part of [...parts].sort((left, right) => right.weight - left.weight)) {
    const more = parts.filter((other) => other === part || shown.has(other));
    if (shown.size === 0 || lineWidth(join(more)) + lineWidth(clock) <= width) shown.add(part);
  }
  return spread(join(parts.filter((part) => shown.has(part))), clock, width);
}

/** Formats the cluster's name. A long list of endpoints is cut, to leave room for the health. */
function nameSegment({ name, color }: ClusterLabel, width: number): Segment {
  const text = escapeControls(name);
  return { text: `[${toWidth(text, Math.floor(width / 3)).trimEnd()}]`, tone: color ?? "title" };
}

function lastResponseText({ respondedAtMs }: ClusterModel, atMs: number): string {
  return respondedAtMs === undefined
    ? "no response yet"
    : `last response ${formatAge(atMs - respondedAtMs)} ago`;
}

function join(parts: readonly Part[]): StyledLine {
  return parts.flatMap(({ line }, i) => [{ text: i === 0 ? " " : "  " }, ...line]);
}
