/** Formats the output of `metastore alarm list` and `metastore alarm disarm`. */

import type { Alarm } from "../../../client/index.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { Output } from "./output.ts";

/** Prints alarms as a table, as JSON, or as one TYPE<TAB>MEMBER line each. */
export async function printAlarms(out: Output, alarms: readonly Alarm[]): Promise<void> {
  const rows = alarms.map(({ type, memberId }) => [type.toUpperCase(), hexId(memberId)] as const);
  const records = rows.map(([type, memberId]) => ({ type, memberId }));
  if (out.format === "json") await out.json({ alarms: records });
  else if (out.format === "jsonl") for (const record of records) await out.json(record);
  else if (out.format === "table" && rows.length > 0) await out.table(["ALARM", "MEMBER"], rows);
  else for (const row of rows) await out.line(row.join("\t"));
}
