/** Reads and updates the YAML file that stores the contexts. */

import * as fs from "node:fs";
import { dirname } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { Document } from "yaml";
import { DocumentError } from "../../../lib/documents/document-error.ts";
import { readYaml, yamlValue } from "../../../lib/documents/yaml-reader.ts";
import { UsageError } from "../../../lib/errors.ts";
import { createDirectoryDurably } from "../../../lib/fs/file-operations.ts";
import { NodeFs } from "../../../lib/fs/fs.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { decodeText } from "../../../lib/text/decode-text.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import { shellWord } from "../output/escape.ts";
import { CONFIG_FORMAT, type Contexts, invalidConfig, toContexts } from "./context.ts";

const LOCK_TIMEOUT_MS = 5_000;
const LOCK_RETRY_MS = 20;

/**
 * Returns the contexts in the config file. A missing file has no contexts.
 * @throws UsageError if the file is unreadable, invalid, accessible to other users or owned by another user.
 */
export function readContexts(path: string): Contexts {
  return toContexts(yamlValue(readDocument(path)), path);
}

/**
 * Lets `change` edit the config file's document, and replaces the file atomically with one of mode 0600.
 * Comments are kept. The temporary file also serves as a lock, so concurrent updates are not lost.
 */
export async function updateConfig(
  path: string,
  change: (document: Document, before: Contexts) => void,
): Promise<void> {
  try {
    const disk = new NodeFs(process.platform, false);
    await createDirectoryDurably(disk, dirname(path));
    // If the config file is a symbolic link, replace its target and keep the link.
    const target = fs.existsSync(path) ? fs.realpathSync(path) : path;
    const deadlineMs = performance.now() + LOCK_TIMEOUT_MS;
    while (!tryUpdate(target, change)) {
      if (performance.now() > deadlineMs) {
        const hint = `if no other "${commandText("context")}" command is running, remove ${target}.lock`;
        throw new CommandError("CONFIG", exitCode.runtime, `the config file ${path} is locked`, hint);
      }
      await pause(LOCK_RETRY_MS);
    }
    await disk.syncDirectory(dirname(target));
  } catch (error) {
    if (!(error instanceof Error && "syscall" in error)) throw error;
    const hint =
      "check the free space and permissions of the directory, or choose another file with --config";
    throw new CommandError("CONFIG", exitCode.runtime, `cannot write ${path}: ${error.message}`, hint);
  }
}

/**
 * Updates the file, or returns false if the file is locked. The function is synchronous, so that no signal
 * handler runs while the lock is held.
 */
function tryUpdate(path: string, change: (document: Document, before: Contexts) => void): boolean {
  const lockPath = `${path}.lock`;
  let file: number;
  try {
    file = fs.openSync(lockPath, "wx", 0o600);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
  try {
    try {
      const document = readDocument(path);
      // An existing file does not get the field, because the releases that predate it would then reject that file.
      if (document.contents === null) document.set("format", CONFIG_FORMAT);
      change(document, toContexts(yamlValue(document), path));
      fs.writeFileSync(file, document.toString({ lineWidth: 0 }));
      fs.fsyncSync(file);
    } finally {
      fs.closeSync(file);
    }
    fs.renameSync(lockPath, path);
    return true;
  } catch (error) {
    fs.rmSync(lockPath, { force: true });
    throw error;
  }
}

function readDocument(path: string): Document {
  try {
    return readYaml(readPrivateFile(path), { stringKeys: true });
  } catch (error) {
    throw error instanceof DocumentError ? invalidConfig(path, error.message) : error;
  }
}

/** Returns the text of a file that only the current user can access, or "" if the file does not exist. */
function readPrivateFile(path: string): string {
  let file: number | undefined;
  try {
    file = fs.openSync(path, "r");
    const contents = fs.readFileSync(file);
    assertPrivate(path, fs.fstatSync(file));
    return decodeText(contents, path);
  } catch (error) {
    if (error instanceof UsageError) throw error;
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return "";
    throw new UsageError(
      `cannot read the config file ${path}: ${(error as Error).message}`,
      "check the file's permissions, or choose another file with --config",
    );
  } finally {
    if (file !== undefined) fs.closeSync(file);
  }
}

/**
 * Throws if the CLI's config file is accessible to other users or owned by one. The file can name a shell
 * command that prints a password, so a user who can edit it could make the CLI run any command.
 */
function assertPrivate(path: string, { mode, uid }: fs.Stats): void {
  // Windows has neither user ids nor these mode bits.
  if (process.geteuid === undefined) return;
  if ((mode & 0o077) !== 0) {
    throw new UsageError(
      `the config file ${path} is accessible to other users (mode 0${(mode & 0o777).toString(8)})`,
      `check its content, then run: chmod 600 ${shellWord(path)}`,
    );
  }
  if (uid !== process.geteuid()) {
    throw new UsageError(
      `the config file ${path} belongs to another user (uid ${uid})`,
      "run the command as that user, or choose your own file with --config",
    );
  }
}
