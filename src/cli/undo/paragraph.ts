/** Formats an entry of `log` for a terminal. */

import { Chalk } from "chalk";
import { type AuthSet, type ChangeSet, changeCountOf, SAMPLE_KEYS_MAX } from "../../undo/index.ts";
import type { Output } from "../framework/output/output.ts";
import { noteText } from "../framework/output/stamp-text.ts";
import { LINE_COLUMNS } from "../plans/index.ts";
import { authDetailsOf, authHeadlineOf, authTimeText } from "./auth-text.ts";
import { headlineOf, periodText, sampleText } from "./change-set-text.ts";

export function paragraphOf(set: ChangeSet, out: Output): string {
  return layOut(set, headlineOf(set), periodText(set), changeCountOf(set) > 1 ? [sampleText(set)] : [], out);
}

/** @param namesMax - Maximum number of users and roles that get a line. */
export function authParagraphOf(set: AuthSet, out: Output, namesMax = SAMPLE_KEYS_MAX): string {
  const details = authDetailsOf(set);
  const more = details.length > namesMax ? [`and ${details.length - namesMax} more`] : [];
  return layOut(set, authHeadlineOf(set), authTimeText(set), [...details.slice(0, namesMax), ...more], out);
}

function layOut(
  { id, stamp }: ChangeSet | AuthSet,
  headline: string,
  period: string,
  details: readonly string[],
  { isColored }: Output,
): string {
  const chalk = new Chalk({ level: isColored ? 1 : 0 });
  const note = stamp.note === undefined ? "" : `note: ${noteText(stamp)}`;
  const lines = [[period, note].filter(Boolean).join(" · "), ...details.map((line) => chalk.dim(line))]
    .filter(Boolean)
    .map((line) => `    ${line}\n`);
  const separator = `${id}  ${headline}`.length <= LINE_COLUMNS ? "  " : "\n    ";
  return `${chalk.yellow(id)}${separator}${chalk.bold(headline)}\n${lines.join("")}`;
}
