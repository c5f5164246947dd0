/** Implements `export --file`, which replaces a file atomically, so that a program never reads a part of it. */

import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { createReadStream, rmSync, type Stats } from "node:fs";
import { type FileHandle, open, readlink, realpath, rename, stat } from "node:fs/promises";
import { basename, dirname, isAbsolute, join } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";

const GROUP_READS = 0o040;
const OTHERS_READ = 0o004;

/**
 * Writes text to a private temporary file, which replaces `path` once it is complete and on disk. A new file has mode 0600, and an
 * existing one keeps its permissions. Nothing changes if there is no text, or if the file already has it.
 */
export async function replaceFile(path: string, chunks: AsyncIterable<string>): Promise<void> {
  const old = await stat(path).catch(ignoreMissing);
  if (old?.isFile() === false)
    throw new UsageError(`${path} is not a regular file`, "omit --file to write to stdout, or use --dir");
  const target = await destinationOf(path);
  const partial = `${target}.${secretBytes(4).toString("hex")}.partial`;
  const file = await open(partial, "wx", 0o600).catch((error: NodeJS.ErrnoException) => {
    if (!["EACCES", "EPERM", "EROFS"].includes(error.code!)) throw error;
    throw new CommandError(
      "OUTPUT",
      exitCode.runtime,
      `cannot write ${path}: the directory ${dirname(target)} is not writable (${error.code})`,
      "--file needs a temporary file there to write atomically; make the directory writable, or omit --file and redirect stdout",
    );
  });
  // A signal ends the process without waiting for this function.
  const remove = (): void => rmSync(partial, { force: true });
  process.prependOnceListener("exit", remove);
  try {
    for await (const chunk of chunks) await file.writeFile(chunk);
    const { size } = await file.stat();
    if (size === 0 || (size === old?.size && (await hasSameBytes(target, partial)))) return;
    if (old !== undefined) {
      await copyOwners(old, file, path);
      await file.chmod(old.mode & 0o777);
      await copyAccessControlList(target, partial, file);
    }
    await file.sync();
    await file.close();
    await rename(partial, target);
    await new NodeFs(process.platform, false).syncDirectory(dirname(target));
  } finally {
    process.off("exit", remove);
    await file.close();
    remove();
  }
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
}

/** Follows symbolic links as a shell's `>` does, also to a file that does not exist yet. */
async function destinationOf(path: string): Promise<string> {
  const link = await readlink(path).catch(() => undefined);
  if (link === undefined) return path;
  // Only the file system can resolve "..", because it may follow another link.
  const next = isAbsolute(link) ? link : `${dirname(path)}/${link}`;
  return destinationOf(join(await realpath(dirname(next)), basename(next)));
}

async function hasSameBytes(target: string, partial: string): Promise<boolean> {
  // A file that this user may not read can still be replaced.
  return (await digestOf(target).catch(() => undefined)) === (await digestOf(partial));
}

async function digestOf(path: string): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer);
  return hash.digest("hex");
}

/**
 * Gives the new file the owner and the group of the old one. Only root may do that for every file.
 * @throws CommandError if that fails, and would change who can read the file.
 */
async function copyOwners(old: Stats, file: FileHandle, path: string): Promise<void> {
  await file.chown(-1, old.gid).catch(() => undefined);
  await file.chown(old.uid, -1).catch(() => undefined);
  const { uid, gid } = await file.stat();
  const groupReads = (old.mode & GROUP_READS) !== 0;
  const othersRead = (old.mode & OTHERS_READ) !== 0;
  const ownerStillReads = uid === old.uid || old.uid === 0 || (groupReads && othersRead);
  const groupIsUnaffected = gid === old.gid || groupReads === othersRead;
  if (ownerStillReads && groupIsUnaffected) return;
  const lost = ownerStillReads ? `group ${old.gid}` : `user ${old.uid}`;
  throw new CommandError(
    "OUTPUT",
    exitCode.runtime,
    `cannot replace ${path}: it belongs to ${lost}, and you may not give the new file to that ${ownerStillReads ? "group" : "user"}`,
    `run the export as ${ownerStillReads ? "a member of that group" : "that user"} or as root; the file is unchanged`,
  );
}

/**
 * Copies the access control list and the SELinux label. Node has no call for them, so this needs the cp of GNU coreutils. Other
 * programs of that name reject the options, and do nothing.
 */
async function copyAccessControlList(target: string, partial: string, file: FileHandle): Promise<void> {
  if (process.platform !== "linux") return;
  const args = ["--attributes-only", "--preserve=all", "--", target, partial];
  await new Promise((resolve) => execFile("/bin/cp", args, resolve));
  // cp has copied the old times too, and the file's readers may be waiting for a new one.
  const now = new Date();
  await file.utimes(now, now);
}
