/** The question and the advice that `user remove` and `role remove` share. */

import { patternOf } from "../../../history/index.ts";
import { fromBytes } from "../../../lib/bytes.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { keyText } from "../output/escape.ts";
import { confirm } from "./confirm.ts";

/** Time by which the suggested --since precedes the removal. It allows for the skew of clocks. */
const MARGIN_MS = 60_000;

/** Shows what would be lost with a user or role, and asks. Throws like {@link confirm}. */
export function confirmRemoval(
  kind: "user" | "role",
  name: string,
  losses: readonly string[],
): Promise<void> {
  const details = [...losses, '"undo --auth" can undo the removal.'];
  return confirm({ action: `remove the ${kind} ${keyText(Buffer.from(name))}`, details, yes: false });
}

/** Returns the advice on how to undo a removal that has just been made. */
export function undoRemovalText(kind: "user" | "role", name: string): string {
  const since = new Date(Date.now() - MARGIN_MS).toISOString().replace(/\.\d+Z$/, "Z");
  const pattern = patternOf(fromBytes(Buffer.from(`${kind}/${name}`)));
  return `to undo this: ${commandText("undo", ["--auth"], ["--deleted"], ["--since", since], ["--match", { key: pattern }])}`;
}
