/** Stops a member that would be healthy, but open to everyone or empty although the operator expects otherwise. */

import { join, resolve } from "node:path";
import { StorageFailure, UsageError } from "../../lib/errors.ts";
import { errorCode, type Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { ROOT } from "../auth/index.ts";
import { type Config, DATA_DIR_SUFFIX } from "../config/index.ts";
import type { MemberNode } from "../node/index.ts";
import { DataDir } from "../storage/index.ts";

/** Throws UsageError if the default data directory is new, and there is data or a volume where etcd would look for it. */
export async function assertNoOverlookedData(
  { dataDir, etcdLocations }: Config,
  fs: Fs,
  log: Logger,
): Promise<void> {
  for (const path of etcdLocations.dataDirs) {
    const hasData = await fs.stat(join(path, "member")).then(
      (found) => found !== undefined,
      // etcd gives no other user access to its directory.
      async (error) =>
        errorCode(error) === "EACCES" && (await fs.stat(path).catch(() => undefined)) !== undefined,
    );
    if (!hasData) continue;
    if (!(await DataDir.holdsMember(fs, dataDir))) {
      throw new UsageError(
        `etcd would use the data in ${path}, but this member would start empty in ${dataDir}`,
        `To migrate that data, run "etcdctl snapshot save FILE" against the running etcd, and then "${commandText("snapshot restore", "FILE", ["--data-dir", dataDir])}". ` +
          `If a restore has just created ${path}, add --data-dir ${path}. To start empty, add --data-dir ${dataDir}.`,
      );
    }
    log.warn("ignoring the data in etcd's default directory; set --data-dir to choose a directory", {
      ignored: path,
      used: dataDir,
    });
  }
  for (const path of etcdLocations.volumes) {
    if ((await fs.stat(path)) === undefined || (await DataDir.holdsMember(fs, dataDir))) continue;
    throw new UsageError(
      `a volume is mounted under ${path}, but this member would keep its data outside it, in ${resolve(dataDir)}`,
      "Mount the volume at /var/lib/metastore, or set ETCD_DATA_DIR to a directory in the volume.",
    );
  }
}

/**
 * Throws UsageError if a lone member would start empty in its default data directory, next to that of a stopped member
 * with another name. A member with peers learns from them that it has served before.
 */
export async function assertNotRenamed(
  { dataDir, isDataDirGiven, name, peers }: Config,
  fs: Fs,
): Promise<void> {
  if (isDataDirGiven || peers.members.length > 1 || (await DataDir.holdsMember(fs, dataDir))) return;
  for (const path of (await fs.readDirectory(".")).sort()) {
    if (!path.endsWith(DATA_DIR_SUFFIX) || !(await holdsStoppedMember(fs, path))) continue;
    throw new UsageError(
      `${path} contains the data of a member, but under the name ${name} this member would start empty in ${dataDir}`,
      `To use that data, add --data-dir ${path}. To start empty, add --data-dir ${dataDir}.`,
    );
  }
}

/** A directory that another process has locked, or that this user cannot read, belongs to another member. */
async function holdsStoppedMember(fs: Fs, path: string): Promise<boolean> {
  try {
    await DataDir.assertUnlocked(fs, path);
    return await DataDir.holdsMember(fs, path);
  } catch (error) {
    if (error instanceof UsageError || error instanceof StorageFailure) return false;
    throw error;
  }
}

/**
 * Throws UsageError if a password for root is set, but the cluster has no authentication. Call this after the member has
 * caught up, and before it serves clients.
 */
export async function assertRootPasswordInEffect(
  { settings, authorizer }: MemberNode,
  log: Logger,
): Promise<void> {
  const { rootPassword } = settings;
  if (rootPassword === undefined) return;
  const { source } = rootPassword;
  if (!authorizer.users.isEnabled) {
    throw new UsageError(
      `${source} is set, but authentication is off in this cluster, so every client could read and change all keys`,
      `The variable enables authentication only in a new cluster in which all members have it. Start this member without ${source} and ALLOW_NONE_AUTHENTICATION, and run "${commandText("auth enable", ["--create-root"])}".`,
    );
  }
  if (!(await rootPassword.matches(authorizer.users.user(ROOT)?.passwordHash ?? ""))) {
    log.warn(
      'root has another password than the variable, which applies only to a new cluster; to change the password, run "metastore user password root"',
      { variable: source },
    );
  }
}
