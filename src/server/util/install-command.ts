/**
 * Composes the command that installs optional packages where MetaStore can load them. Node resolves them from
 * MetaStore's own location, so npm's command must not depend on the working directory.
 */

import { existsSync } from "node:fs";
import { posix, win32 } from "node:path";
import { fileURLToPath } from "node:url";
import { shellWordOn } from "../../lib/text/shell-word.ts";

/** The folders in which other package managers than npm install programs, each with the command that adds a package. */
const globalFolders = [
  [/\/pnpm\/global\/|\/global\/\d+\/\.pnpm\//, "pnpm add --global"],
  // The folder of `pnpm dlx` is temporary, so MetaStore needs a permanent installation too.
  [/\/pnpm(-cache)?\/dlx\//, "pnpm add --global metastore-kv"],
  [/\/yarn\/(data\/)?global\//i, "yarn global add"],
  [/\/install\/global\/node_modules\//, "bun add --global"],
] as const;

/** Where MetaStore is installed. */
export interface Installation {
  /** The absolute path of one of MetaStore's files. */
  readonly file: string;
  readonly platform: NodeJS.Platform;
  exists(path: string): boolean;
}

/**
 * Returns the command that installs `packages`, such as `name@1.2.3`, next to MetaStore. If MetaStore is neither
 * in a project nor in a global folder, the command installs into the working directory. In a project, the commands of
 * pnpm and Yarn do that too, because MetaStore's location does not show which workspace depends on it.
 */
export function installCommand(
  packages: readonly string[],
  installation: Installation = {
    file: fileURLToPath(import.meta.url),
    platform: process.platform,
    exists: existsSync,
  },
): string {
  return [...commandOf(installation), ...packages].join(" ");
}

function commandOf(installation: Installation): string[] {
  const { file, exists } = installation;
  for (const [folder, command] of globalFolders)
    if (folder.test(file.replaceAll("\\", "/"))) return [command];
  if (/[\\/]\.?pnpm[\\/]/.test(file)) return ["pnpm add"];
  const [, parent] = /^(.*[\\/])node_modules[\\/]/.exec(file) ?? [];
  const isYarn = /[\\/]\.yarn[\\/]/.test(file) || (parent !== undefined && exists(`${parent}yarn.lock`));
  return isYarn ? ["yarn add"] : ["npm install", ...locationFlags(installation)];
}

function locationFlags({ file, platform, exists }: Installation): string[] {
  const isWindows = platform === "win32";
  const { basename, dirname, join, sep } = isWindows ? win32 : posix;
  const end = file.lastIndexOf(`${sep}node_modules${sep}`);
  if (end < 0) return [];
  const parent = dirname(join(file.slice(0, end + 1), "node_modules"));
  const prefix = (path: string): string[] => ["--prefix", shellWordOn(platform, path)];
  // A global folder must not be taken for a project, because npm would remove the other global packages from it.
  // Only a project has a .bin folder.
  const isProject = exists(join(parent, "package.json")) && exists(join(parent, "node_modules", ".bin"));
  if (isProject) return prefix(parent);
  if (isWindows) return exists(join(parent, "metastore.cmd")) ? ["--global", ...prefix(parent)] : [];
  return basename(parent) === "lib" ? ["--global", ...prefix(dirname(parent))] : [];
}
