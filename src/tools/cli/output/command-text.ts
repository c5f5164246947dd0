/** Prints a command that undo suggests. */

import { toBytes } from "../../../lib/bytes.ts";
import type { Command } from "../../../undo/index.ts";
import { keyText, shellWord } from "./escape.ts";

export function commandText(command: Command): string {
  return command
    .map((word) => shellWord(typeof word === "string" ? word : keyText(toBytes(word.key))))
    .join(" ");
}
