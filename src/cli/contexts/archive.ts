/** Decides which archive a command reads: that of its flags, its environment or its context, in that order. */

import type { Environment } from "../../lib/settings.ts";
import { type SelectionFlags, selectContext } from "./selection.ts";

export interface ArchiveFlagValues extends SelectionFlags {
  readonly archive?: string | undefined;
  readonly identity?: readonly string[] | undefined;
}

export interface ArchiveLocation {
  readonly url: string;
  /** The files with the secret keys. There are none for an archive that is not encrypted. */
  readonly identity: readonly string[];
}

/** Returns undefined if no archive is named. */
export async function selectArchive(
  flags: ArchiveFlagValues,
  variables: Environment,
): Promise<ArchiveLocation | undefined> {
  const { context, environment } = await selectContext(flags, variables);
  const url = flags.archive ?? (environment["METASTORE_ARCHIVE"] || context.archive?.url);
  const file = environment["METASTORE_IDENTITY"] || context.archive?.identity;
  const identity = flags.identity ?? (file === undefined ? [] : [file]);
  return url === undefined ? undefined : { url, identity };
}
