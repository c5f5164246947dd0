/**
 * Implements --rejoin-instance. A removed member must stay out when it is restarted, but join again when it is deployed
 * again on its old volume. The flag's value distinguishes these cases.
 */

import { isResourceShortage } from "../../../lib/errors.ts";
import { readWhole, writeAtomically } from "../../../lib/fs/file-operations.ts";
import type { Fs } from "../../../lib/fs/fs.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { Config } from "../../config/index.ts";
import { DataDir, type MemberPaths } from "../../storage/index.ts";

/** Returns whether --rejoin-instance is set, and differs from the value with which this member last was a member. */
export async function isNewInstance({ peers }: Config, fs: Fs, paths: MemberPaths): Promise<boolean> {
  if (peers.instance === undefined) return false;
  if ((await fs.stat(paths.instance)) === undefined) return true;
  return (await readWhole(fs, paths.instance)).toString("utf8") !== peers.instance;
}

/** Records --rejoin-instance. Call this once the cluster has shown that this process is a member. */
export async function recordInstance(config: Config, fs: Fs, paths: MemberPaths, log: Logger): Promise<void> {
  if (!(await isNewInstance(config, fs, paths))) return;
  try {
    await writeAtomically(fs, paths.instance, Buffer.from(config.peers.instance ?? "", "utf8"));
  } catch (error) {
    // A member must be able to restart on a full disk, so that it can free space.
    if (!isResourceShortage(error)) throw error;
    log.warn("could not record --rejoin-instance; if this member is removed, its next start adds it again", {
      reason: String(error),
    });
  }
}

/** Empties the closed data directory of a removed member. The data is kept in case the removal was a mistake. */
export async function setRemovedDataAside({ dataDir }: Config, fs: Fs, log: Logger): Promise<void> {
  const directory = await DataDir.open(fs, dataDir);
  const path = await directory.setAside().finally(() => directory.close());
  log.warn("this member was removed and will join again; delete its old data when it has joined", { path });
}
