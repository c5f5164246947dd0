/** The flags that `ls`, `du` and `browse` share. */

import { Flags } from "@oclif/core";
import { UsageError } from "../../lib/errors.ts";

export const separatorFlag = Flags.string({
  description: "ASCII character that separates the levels of a key.",
  helpValue: "<character>",
  default: "/",
  parse: async (text) => {
    if (Buffer.byteLength(text) === 1) return text;
    throw new UsageError(`invalid --separator ${JSON.stringify(text)}`, "use one ASCII character, such as :");
  },
});

/** Defines `--depth`, a number of levels below the prefix. */
export function depthFlag(description: string) {
  return Flags.integer({ description, helpValue: "<levels>", min: 1 });
}
