/** Locates the repository and the external programs that tests run. */

import { spawnSync } from "node:child_process";
import { existsSync, statSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
// Every test program that locates the CLI loads this module, also outside Mocha.
import "./user-config.ts";

/** Absolute path of the repository's root directory. */
export const repositoryRoot = fileURLToPath(new URL("../../..", import.meta.url));

/** Returns the full path of a program on the PATH, or undefined if it is not installed. */
export function findProgram(name: string): string | undefined {
  for (const folder of (process.env["PATH"] ?? "").split(delimiter)) {
    const path = join(folder, name);
    // Unlike statSync, existsSync does not throw for a folder that this user may not read.
    if (folder !== "" && existsSync(path) && statSync(path).isFile()) return path;
  }
  return undefined;
}

/** Runs a program with `args`, such as `--version`, and returns the first line of its output. */
export function versionOf(program: string, ...args: string[]): string {
  const { stdout } = spawnSync(program, args, { encoding: "utf8" });
  return (stdout ?? "").split("\n")[0]?.trim() ?? "";
}
