/** Locates the directory for files that commands keep between runs, as the XDG Base Directory Specification defines it. */

import { join } from "node:path";
import type { Environment } from "../../lib/settings.ts";

/** Returns undefined if the user has no home directory. */
export function stateDirectory({ XDG_STATE_HOME, LOCALAPPDATA, HOME }: Environment): string | undefined {
  const state = XDG_STATE_HOME || LOCALAPPDATA || (HOME && join(HOME, ".local", "state"));
  return state ? join(state, "metastore") : undefined;
}
