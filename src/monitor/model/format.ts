/** Formats numbers, times and small charts for the dashboard. */

import { formatSize } from "../../lib/text/format.ts";

export { formatSize };

/** Formats a count with thousands separators: 2,901,337. */
export function formatCount(count: number): string {
  return Math.round(count).toLocaleString("en-US");
}

/** Formats a count in at most six characters, up to a billion: 950, 12,400, 291k, 1.3M. */
export function formatShortCount(count: number): string {
  const rounded = Math.round(count);
  if (rounded < 100_000) return formatCount(rounded);
  if (rounded < 999_500) return `${Math.round(rounded / 1_000)}k`;
  return `${(rounded / 1_000_000).toFixed(rounded < 99_950_000 ? 1 : 0)}M`;
}

/** Formats a rate, with one decimal place below 10: 0.4, 9.6, 1,204. */
export function formatRate(perSecond: number): string {
  return perSecond < 9.95 && perSecond > 0 ? perSecond.toFixed(1) : formatCount(perSecond);
}

/** Formats a latency: "0.4 ms", "48 ms", "1.2 s". */
export function formatMs(durationMs: number): string {
  if (durationMs < 9.95) return `${durationMs.toFixed(1)} ms`;
  if (durationMs < 999.5) return `${Math.round(durationMs)} ms`;
  return `${(durationMs / 1_000).toFixed(1)} s`;
}

/** Formats an elapsed time: "8 s", "3 min", "2 h", "30 d". */
export function formatAge(durationMs: number): string {
  const seconds = Math.max(0, Math.round(durationMs / 1_000));
  if (seconds < 100) return `${seconds} s`;
  if (seconds < 6_000) return `${Math.round(seconds / 60)} min`;
  if (seconds < 72 * 3_600) return `${Math.round(seconds / 3_600)} h`;
  return `${Math.round(seconds / 86_400)} d`;
}

/** Formats a time of day in the local time zone: "16:24:07". */
export function formatClock(wallMs: number): string {
  const time = new Date(wallMs);
  return [time.getHours(), time.getMinutes(), time.getSeconds()]
    .map((part) => String(part).padStart(2, "0"))
    .join(":");
}

const levels = "▁▂▃▄▅▆▇█";

/** Draws the last `width` values as bars scaled from zero to their maximum. Missing values are blank. */
export function sparkline(values: readonly (number | undefined)[], width: number): string {
  const shown = values.slice(-width);
  const greatest = Math.max(0, ...shown.map((value) => value ?? 0));
  const bars = shown.map((value) => {
    if (value === undefined) return " ";
    if (greatest === 0 || value <= 0) return levels[0]!;
    return levels[Math.min(levels.length - 1, Math.ceil((value / greatest) * levels.length) - 1)]!;
  });
  return bars.join("").padStart(Math.max(0, width));
}

/** Draws a progress bar such as "███████░░░" for a fraction from 0 to 1. */
export function bar(share: number, width: number): string {
  const filled = Math.round(Math.min(1, Math.max(0, share)) * width);
  return "█".repeat(filled) + "░".repeat(Math.max(0, width - filled));
}

/**
 * Replaces control and formatting characters in untrusted text with "?", so that the text is safe for a
 * terminal.
 */
export function plainText(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, "?");
}
