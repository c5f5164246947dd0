/** Locates the directory for files that commands keep between runs, as the XDG Base Directory Specification defines it. */

import { existsSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { errorCode } from "../../lib/errors.ts";
import type { Environment } from "../../lib/settings.ts";

/** Returns undefined if the user has no home directory. */
export function stateDirectory({ XDG_STATE_HOME, LOCALAPPDATA, HOME }: Environment): string | undefined {
  const state = XDG_STATE_HOME || LOCALAPPDATA || (HOME && join(HOME, ".local", "state"));
  return state ? join(state, "metastore") : undefined;
}

/** Node's recursive `mkdirSync` never returns if an existing directory rejects a new one with ENOENT, as /proc does. */
export function createPrivateDirectory(path: string): void {
  if (existsSync(path)) return;
  createPrivateDirectory(dirname(path));
  try {
    mkdirSync(path, 0o700);
  } catch (error) {
    if (errorCode(error) !== "EEXIST") throw error;
  }
}
