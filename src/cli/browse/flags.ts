/** The argument and flags that `ls`, `tree` and `du` share. */

import { Args, Flags } from "@oclif/core";
import { UsageError } from "../../lib/errors.ts";

export const prefixArg = Args.string({
  ignoreStdin: true,
  description: "Start of the keys, usually ending with the separator. Default: all keys.",
});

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
