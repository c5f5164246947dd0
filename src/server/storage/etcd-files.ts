/**
 * Recognizes etcd data directories, and replaces etcd's `member` directory with MetaStore's in a crash-safe
 * way. The conversion of the data itself is in server/backup/.
 */

import { join } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import { renameDurably } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { commandText } from "../../lib/text/command-text.ts";

/**
 * Temporary name of MetaStore's new `member` directory while an etcd data directory is being converted. The
 * directory gets its final name once etcd's own `member` directory has been moved away.
 */
const SUCCESSOR = "member.next";
const ASIDE = "member.etcd";

/** Returns the paths of etcd's database file and write-ahead log in the data directory `path`. */
export function etcdPathsIn(path: string): { readonly database: string; readonly wal: string } {
  return { database: join(path, "member", "snap", "db"), wal: join(path, "member", "wal") };
}

export async function holdsEtcd(fs: Fs, path: string): Promise<boolean> {
  return (await fs.stat(etcdPathsIn(path).database)) !== undefined;
}

/**
 * Returns whether the data directory contains `member.etcd`, where etcd's files are kept after a conversion
 * from etcd.
 */
export async function wasTakenOver(fs: Fs, path: string): Promise<boolean> {
  return (await fs.stat(join(path, ASIDE))) !== undefined;
}

/**
 * Returns the error for a data directory that belongs to etcd. `why` is the reason that it cannot be
 * converted.
 */
export function usedByEtcd(path: string, why?: string): UsageError {
  return new UsageError(
    `${path} is an etcd data directory${why === undefined ? "" : `, and ${why}`}`,
    `MetaStore can convert only a directory that "etcdutl snapshot restore" has just created. To migrate from etcd, run "etcdctl snapshot save FILE" against the running etcd. Then run "${commandText("snapshot restore", "FILE", ["--data-dir", "NEW-DIRECTORY"])}" and start MetaStore on the new directory.`,
  );
}

/**
 * Replaces the `member` directory of an etcd data directory with the converted copy at `staging`. The copy
 * must be complete and durable. etcd's directory is kept under another name.
 *
 * After a crash, the replacement is completed if etcd's directory was already renamed, and is undone
 * otherwise.
 */
export async function replaceEtcd(fs: Fs, path: string, staging: string): Promise<void> {
  let aside = join(path, ASIDE);
  for (let i = 2; (await fs.stat(aside)) !== undefined; i++) aside = join(path, `${ASIDE}.${i}`);
  await renameDurably(fs, staging, join(path, SUCCESSOR));
  await renameDurably(fs, join(path, "member"), aside);
  await finishTakeOver(fs, path);
}

/**
 * Returns whether the conversion of an etcd data directory is unfinished: the converted data exists but still
 * has its temporary name.
 */
export async function holdsSuccessor(fs: Fs, path: string): Promise<boolean> {
  return (await fs.stat(join(path, SUCCESSOR))) !== undefined;
}

/**
 * Finishes replacing etcd's `member` directory with the converted copy, for example after a crash. If etcd's
 * directory has not been moved away yet, deletes the copy instead.
 */
export async function finishTakeOver(fs: Fs, path: string): Promise<void> {
  if (!(await holdsSuccessor(fs, path))) return;
  const [successor, member] = [join(path, SUCCESSOR), join(path, "member")];
  if ((await fs.stat(member)) === undefined) await renameDurably(fs, successor, member);
  else await fs.removeTree(successor);
}
