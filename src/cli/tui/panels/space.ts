/**
 * Renders the dashboard panels that show storage and quota use, the numbers of keys, leases and watchers, and
 * the active alarms.
 */

import type { ClusterModel } from "../../../monitor/index.ts";
import {
  bar,
  formatCount,
  formatLogSize,
  formatReach,
  formatShortCount,
  formatSize,
  quotaUseOf,
} from "../../../monitor/index.ts";
import { plain, type StyledLine, wrapLine } from "../styled-line.ts";

export function spaceLines({ space, wallMs }: ClusterModel, width: number): StyledLine[] {
  const { dbSizeBytes, inUseBytes, quotaBytes, compactRevision, undo } = space;
  const used = dbSizeBytes === 0 ? "" : `, ${Math.round((inUseBytes / dbSizeBytes) * 100)} % in use`;
  const size = plain(`size ${formatSize(dbSizeBytes)}${used}`);
  const past = plain(
    undo === undefined
      ? compactionText(compactRevision)
      : `undo ${formatReach(undo, wallMs)}, log ${formatLogSize(undo)}`,
  );
  const use = quotaUseOf(space);
  if (use === undefined) return [plain(quotaBytes <= 0 ? "quota unknown" : "no quota"), size, past];
  const percent = ` ${use.percent}`;
  const head = `quota ${formatSize(quotaBytes)} `;
  const barWidth = Math.min(20, Math.max(4, width - head.length - percent.length));
  return [
    [{ text: head }, { text: bar(use.share, barWidth), tone: use.tone }, { text: percent }],
    size,
    past,
  ];
}

function compactionText(compactRevision: number | undefined): string {
  if (compactRevision === undefined) return "compacted -";
  return compactRevision <= 0 ? "never compacted" : `compacted to ${formatCount(compactRevision)}`;
}

export function dataLines({ space }: ClusterModel): StyledLine[] {
  const { keys, leases, watchers, slowWatchers } = space;
  const slow = slowWatchers ? `, ${formatShortCount(slowWatchers)} slow` : "";
  const count = (value: number | undefined, format = formatCount) =>
    value === undefined ? "-" : format(value);
  return [
    plain(`keys ${count(keys)}`),
    plain(`leases ${count(leases)}`),
    plain(`watchers ${count(watchers, slow === "" ? formatCount : formatShortCount)}${slow}`),
  ];
}

/** Renders as many alarms as fit, followed by the number of the others. */
export function alarmLines({ alarms }: ClusterModel, width: number, rows: number): StyledLine[] {
  if (alarms.length === 0) return [[{ text: "none", tone: "good" }]];
  for (let shown = Math.min(alarms.length, rows); ; shown--) {
    const lines = alarms
      .slice(0, shown)
      .flatMap((alarm) => wrapLine([{ text: `✖ ${alarm}`, tone: "bad" }], width, 2));
    if (shown < alarms.length) lines.push(plain(`and ${alarms.length - shown} more`));
    if (lines.length <= rows || shown === 1) return lines;
  }
}
