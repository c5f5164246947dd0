/** Converts between the ends of a period and the text that a person types for them. */

import { formatLocalTime } from "../../lib/text/format.ts";

export type Edge = "since" | "until";

/** Captures a date, and optionally a time and a zone. */
const TIME = /^(\d{4}-\d\d-\d\d)(?:(?:T| +)(\d\d?:\d\d(?::\d\d(?:\.\d{1,9})?)?)(Z|[+-]\d\d:\d\d)?)?$/;
/** Provides the digits that a text leaves out. */
const dayEdges = { since: "00:00:00.000", until: "23:59:59.999" };

/**
 * Returns the first or the last millisecond of a day, a minute or a second, in RFC 3339 format. Without a zone, the text is local
 * time. Returns undefined if the text is invalid.
 */
export function parseEdge(text: string, edge: Edge): string | undefined {
  const [, date, typedTime = "", zone = ""] = TIME.exec(text.trim()) ?? [];
  // Date would take 31 February as a day in March.
  if (date === undefined || !new Date(date).toJSON()?.startsWith(date)) return undefined;
  const time = typedTime.replace(/^\d:/, "0$&");
  const utc: string | null = new Date(`${date}T${time}${dayEdges[edge].slice(time.length)}${zone}`).toJSON();
  return /^\d{4}-/.test(utc ?? "") ? utc : undefined;
}

/** Returns the shortest local text that stands for a time, which is precise to a second at most. */
export function edgeText(time: string, edge: Edge): string {
  const second = formatLocalTime(new Date(time));
  const [day, minute] = [second.slice(0, 10), second.slice(0, 16)];
  return [day, minute].find((text) => parseEdge(text, edge) === time) ?? second;
}
