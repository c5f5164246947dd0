import { join } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import type { Fs } from "../../lib/fs/fs.ts";

/** Ours is whole, and waits for etcd's `member` to make way. */
const SUCCESSOR = "member.next";
const ASIDE = "member.etcd";

/** What an etcd keeps in its data directory. */
export function etcdPathsIn(path: string): { readonly database: string; readonly wal: string } {
  return { database: join(path, "member", "snap", "db"), wal: join(path, "member", "wal") };
}

export async function holdsEtcd(fs: Fs, path: string): Promise<boolean> {
  return (await fs.stat(etcdPathsIn(path).database)) !== undefined;
}

/** Whether the files of an etcd lie beside the member's, since the directory was taken over. */
export async function wasTakenOver(fs: Fs, path: string): Promise<boolean> {
  return (await fs.stat(join(path, ASIDE))) !== undefined;
}

/** `why`: what keeps a server from taking it over. */
export function usedByEtcd(path: string, why?: string): UsageError {
  return new UsageError(
    `${path} is a data directory of etcd${why === undefined ? "" : `, and ${why}`}`,
    "A server takes over only what etcdutl snapshot restore has just made. To move the data of an etcd: etcdctl snapshot save " +
      "FILE while it runs, then metastore snapshot restore FILE --data-dir NEW-DIRECTORY, and start on that.",
  );
}

/**
 * Puts `draft`, which is whole and durable, in the place of etcd's `member`, and keeps that beside it. One rename decides: while
 * etcd's has its name an etcd may run on it, and ours counts for nothing; once it has lost it, finishTakeOver() does the rest.
 */
export async function replaceEtcd(fs: Fs, path: string, draft: string): Promise<void> {
  let aside = join(path, ASIDE);
  for (let i = 2; (await fs.stat(aside)) !== undefined; i++) aside = join(path, `${ASIDE}.${i}`);
  await renameDurably(fs, path, draft, join(path, SUCCESSOR));
  await renameDurably(fs, path, join(path, "member"), aside);
  await finishTakeOver(fs, path);
}

/** Whether a member's data is there that has yet to get its name. */
export async function holdsSuccessor(fs: Fs, path: string): Promise<boolean> {
  return (await fs.stat(join(path, SUCCESSOR))) !== undefined;
}

/** Ends what replaceEtcd() has begun, or takes it back. */
export async function finishTakeOver(fs: Fs, path: string): Promise<void> {
  if (!(await holdsSuccessor(fs, path))) return;
  const [successor, member] = [join(path, SUCCESSOR), join(path, "member")];
  if ((await fs.stat(member)) === undefined) await renameDurably(fs, path, successor, member);
  else await fs.removeTree(successor);
}

async function renameDurably(fs: Fs, directory: string, from: string, to: string): Promise<void> {
  await fs.rename(from, to);
  await fs.syncDirectory(directory);
}
