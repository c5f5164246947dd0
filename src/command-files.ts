/** Finds the commands in src/commands. The build replaces this module by a fixed list (see scripts/chunks.js). */

import { readdirSync } from "node:fs";
import type { CommandTable } from "./cli/framework/main.ts";

/** Maps the path of each file below src/commands, such as `lease/grant.ts`, to a function that imports it. */
export const commandFiles: ReadonlyMap<string, CommandTable[string]> = new Map(
  readdirSync(new URL("./commands", import.meta.url), { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".ts"))
    .map((file) => file.replaceAll("\\", "/"))
    .sort()
    .map((file) => [file, () => import(`./commands/${file}`)]),
);
