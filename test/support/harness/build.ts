/** Builds MetaStore, and checks that a build exists before a test or benchmark starts the program. */

import { execFileSync } from "node:child_process";
import { cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { buildInputs, isBuildCurrent } from "../../../scripts/build-stamp.cjs";
import { repositoryRoot } from "./programs.ts";

/** Throws unless the build is current. Otherwise the first member of a test would spend its startup time on building. */
export function checkBuild(): void {
  if (!isBuildCurrent(repositoryRoot))
    throw new Error("the build is missing or out of date; run npm run build");
}

/** Copies the files needed to build and run MetaStore into `folder`, and links node_modules there. */
export function copySources(folder: string): void {
  for (const name of [...buildInputs, "bin", "proto"]) {
    cpSync(join(repositoryRoot, name), join(folder, name), { recursive: true });
  }
  symlinkSync(join(repositoryRoot, "node_modules"), join(folder, "node_modules"));
}

/** Runs `npm run build` in a folder that holds a copy of this project. */
export function build(folder: string): void {
  execFileSync("npm", ["run", "build"], { cwd: folder, stdio: ["ignore", "ignore", "inherit"] });
}
