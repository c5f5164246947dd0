/**
 * Stores keys as files, with one directory per level of a key. File names are escaped reversibly, so that no key
 * can name a path outside the directory. docs/reference/formats.md lists the escapes.
 */

import { isUtf8 } from "node:buffer";
import * as fs from "node:fs";
import { basename, dirname, join, sep } from "node:path";
import { setImmediate as nextLoopIteration } from "node:timers/promises";
import { type ByteString, fromBytes, toBytes, toUtf8 } from "../../../lib/bytes.ts";
import { UsageError } from "../../../lib/errors.ts";
import { flagText } from "../../../lib/text/command-text.ts";
import { quotedKey } from "../../framework/output/escape.ts";
import { inputError } from "../../plans/index.ts";
import type { ExportedKey } from "./entry.ts";
import { assertEntrySize, type EntrySink, type FormatTraits, readSource, unrepresentable } from "./entry.ts";
import { placedUnder } from "./placed-filter.ts";
import { type ExportFilter, type ExportPoint, type Source, toSourceToken } from "./source.ts";

export const directoryTraits: FormatTraits = { recordsLeases: false };

/**
 * File names with a special meaning in a directory written by `export --dir`. They cannot clash with a name
 * made from a key, because a % in a key is always escaped.
 */
const EMPTY_LEVEL = "%empty";
const OWN_VALUE = "%value";
const INCOMPLETE = "%incomplete";
const SOURCE = "%source";

/** Git's own directory, which an import skips. Some file systems ignore the case of the name. */
const gitName = /^\.git$/i;

/** The files that macOS and Windows add to a folder on their own, which an import skips too. */
const systemName = /^(\.DS_Store|\._.*|Thumbs\.db|desktop\.ini)$/i;

const isSkipped = (name: string): boolean => gitName.test(name) || systemName.test(name);

/** The link in a mounted ConfigMap or Secret of Kubernetes that points to the directory with the current files. */
const VOLUME_LINK = "..data";

/** Number of files that `import --dir` reads before it yields to the event loop, so that Ctrl-C is handled. */
const FILES_PER_BATCH = 256;

/**
 * Writes the keys, which must be in order, into a new or empty directory. A marker file exists until the last
 * key is written, so that an import rejects the result of a failed export. Nothing is created before the first
 * key has been read. Without `point`, the directory gets no source token.
 */
export async function writeDirectory(
  root: string,
  prefix: Buffer,
  kvs: AsyncIterable<ExportedKey>,
  point: ExportPoint | undefined,
): Promise<void> {
  assertWholeLevels(prefix);
  let created: readonly string[] | undefined;
  for await (const { key, value } of kvs) {
    if (created === undefined) startDirectory(root, prefix, point);
    const names = key.toString("latin1", prefix.length).split("/").map(toFileName);
    try {
      let path = root;
      let isNew = false;
      for (const [level, name] of names.slice(0, -1).entries()) {
        path = join(path, name);
        isNew ||= name !== created?.[level];
        if (isNew) makeDirectory(path, root);
      }
      fs.writeFileSync(join(path, names.at(-1)!), value, { flag: "wx", mode: 0o600 });
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "ENAMETOOLONG")
        throw unrepresentable(key, "its file name would be too long for the file system");
      if (code === "EEXIST")
        throw unrepresentable(
          key,
          "another key already has the same file name; the file system may be case-insensitive",
        );
      throw error;
    }
    created = names.slice(0, -1);
  }
  if (created !== undefined) fs.unlinkSync(join(root, INCOMPLETE));
}

function startDirectory(root: string, prefix: Buffer, point: ExportPoint | undefined): void {
  fs.mkdirSync(root, { recursive: true, mode: 0o700 });
  // In an empty directory, no symbolic link can redirect a write, and no stale file can pass for a key.
  if (fs.readdirSync(root).some((name) => !systemName.test(name))) {
    throw new UsageError(`the directory ${root} is not empty`, "specify a new or empty directory");
  }
  const write = (name: string, text: string) =>
    fs.writeFileSync(join(root, name), `${text}\n`, { flag: "wx" });
  write(INCOMPLETE, "The export into this directory has not finished, or has left out an erased value.");
  // The revision exempts keys from conflicts, so the import must know which keys were exported.
  if (point !== undefined)
    write(SOURCE, toSourceToken({ ...point, filter: point.filter ?? allUnder(prefix) }));
}

function allUnder(prefix: Buffer): ExportFilter {
  return { prefix: fromBytes(prefix), match: [], exclude: [] };
}

/**
 * Rejects a non-empty `--prefix` without a final slash when `--dir` is used. With the prefix `cfg`, the file
 * `a` would become the key `cfga`, and the keys under `cfg2/` would match too.
 */
function assertWholeLevels(prefix: Buffer): void {
  if (prefix.length === 0 || prefix.toString().endsWith("/")) return;
  throw new UsageError(
    `with --dir, --prefix must end with a slash, but it is ${quotedKey(prefix)}`,
    `use ${flagText("--prefix", Buffer.concat([prefix, Buffer.from("/")]))}`,
  );
}

/**
 * Creates a directory for `export --dir`. If the key `a` was already exported as a file and the key `a/b` now
 * needs a directory `a`, that file is moved to `a/%value`.
 */
function makeDirectory(path: string, root: string): void {
  const isFile = fs.lstatSync(path, { throwIfNoEntry: false })?.isFile() === true;
  // On a file system that ignores case, the file may belong to a different key. Then mkdir fails.
  const isOwnValue = isFile && basename(fs.realpathSync.native(path)) === basename(path);
  const parked = join(root, OWN_VALUE);
  if (isOwnValue) fs.renameSync(path, parked);
  fs.mkdirSync(path, { mode: 0o700 });
  if (isOwnValue) fs.renameSync(parked, join(path, OWN_VALUE));
}

/**
 * Turns one slash-separated part of a key into a safe file name by escaping it. `level` has one character per
 * byte.
 */
function toFileName(level: string): string {
  if (level === "") return EMPTY_LEVEL;
  const hex = (byte: string): string => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
  const unsafe = isUtf8(toBytes(level as ByteString)) ? /[^ -~\x80-\xff]|[%\\:]/g : /[^ -~]|[%\\:]/g;
  const name = level.replace(unsafe, hex);
  const isReserved = name === "." || name === ".." || isSkipped(name);
  return toUtf8((isReserved ? name.replace(/\./g, hex) : name) as ByteString);
}

function fromFileName(name: string): string {
  if (name === EMPTY_LEVEL) return "";
  return name.replace(/%([0-9A-F]{2})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}

/**
 * Reads the directory of `import --dir`, and adds each file to `sink` as one key. Names such as `.git` are skipped. A file's
 * source is the token in the nearest directory above it, so exports can be imported in parts or side by side.
 * @throws UsageError for a symbolic link other than those of a mounted ConfigMap, a special or oversized file, or the marker file that an unfinished
 *   `export --dir` leaves behind. It is also thrown if `--prefix` is not empty and does not end with a slash.
 */
export async function readDirectory(root: string, sink: EntrySink): Promise<void> {
  assertWholeLevels(sink.prefix);
  let count = 0;
  const keyOf = (levels: readonly string[]) =>
    Buffer.concat([sink.prefix, Buffer.from(levels.join("/"), "latin1")]);
  /** Reports the filter of an export, even if no file is left. `exported` and `imported` are levels that only that side's keys have. */
  const withoutFilter = (
    { filter, ...source }: Source,
    exported: readonly string[],
    imported: readonly string[],
  ): Source => {
    const importedPrefix = keyOf([...imported, ""]);
    const prefix = filter && ((filter.prefix + [...exported, ""].join("/")) as ByteString);
    // The token of an earlier release has no prefix, and is taken for an export of the imported one.
    sink.addFilter?.(placedUnder(filter ?? allUnder(importedPrefix), importedPrefix, prefix));
    return source;
  };
  // Names are read as Latin-1 and paths are passed as bytes, because a file name need not be UTF-8.
  const visit = async (
    folder: Buffer,
    levels: readonly string[],
    outer: Source | undefined,
  ): Promise<void> => {
    const found = sourceIn(folder);
    const source = found === undefined ? outer : withoutFilter(found, [], levels);
    if (found !== undefined) sink.hasContainer = true;
    for (const { name, path } of filesIn(folder)) {
      if (isSkipped(name) || name === SOURCE) continue;
      const origin = path.toString();
      if (name === INCOMPLETE)
        throw inputError(
          origin,
          "this file marks an export that did not finish, or that left out an erased value",
          "export the keys again; to import the keys that the directory has, delete this file and do not use --prune",
        );
      const own = name === OWN_VALUE ? levels : [...levels, fromFileName(name)];
      const key = keyOf(own);
      const stats = fs.lstatSync(path);
      if (stats.isDirectory()) await visit(path, own, source);
      else if (sink.isSelected?.(key) === false) sink.add({ key, value: Buffer.alloc(0), origin, ...source });
      else if (stats.isFile()) {
        assertEntrySize(stats.size, origin);
        sink.add({ key, value: readWithoutFollowing(path), origin, ...source });
      } else
        throw inputError(
          origin,
          "symbolic links and special files are not imported",
          "remove it, or replace it with a copy of its target",
        );
      if (++count % FILES_PER_BATCH === 0) await nextLoopIteration();
    }
  };
  const above = sourceIn(Buffer.from(root)) ? undefined : sourceAbove(fs.realpathSync(root));
  await visit(Buffer.from(root), [], above && withoutFilter(above.source, above.levels, []));
}

/**
 * Lists a directory. In a mounted ConfigMap, each name is a link to `..data/NAME`, and `..data` is a link to a directory
 * such as `..2026_01_01`. That link is read once, so that all files are from the same version of the ConfigMap.
 */
function filesIn(folder: Buffer): { name: string; path: Buffer }[] {
  const files = fs.readdirSync(folder, "latin1").map((name) => ({ name, path: childOf(folder, name) }));
  const version = linkTarget(childOf(folder, VOLUME_LINK));
  const current = files.find(({ name }) => name === version)?.path;
  if (current === undefined || !fs.lstatSync(current).isDirectory()) return files;
  return files
    .filter(({ name }) => !name.startsWith(".."))
    .map(({ name, path }) => ({
      name,
      path: linkTarget(path) === `${VOLUME_LINK}/${name}` ? childOf(current, name) : path,
    }));
}

function childOf(folder: Buffer, name: string): Buffer {
  return Buffer.concat([folder, Buffer.from(sep + name, "latin1")]);
}

function linkTarget(path: Buffer): string | undefined {
  return fs.lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()
    ? fs.readlinkSync(path, "latin1")
    : undefined;
}

function sourceIn(folder: Buffer): Source | undefined {
  const path = childOf(folder, SOURCE);
  const stats = fs.lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return undefined;
  assertEntrySize(stats.size, path.toString());
  return readSource(stats.isFile() && readWithoutFollowing(path).toString().trim(), path.toString());
}

/** Returns the nearest source above a folder, and the levels of a key that lead from there to the folder. */
function sourceAbove(
  folder: string,
  below: readonly string[] = [],
): { source: Source; levels: string[] } | undefined {
  const parent = dirname(folder);
  if (parent === folder) return undefined;
  const levels = [fromFileName(Buffer.from(basename(folder)).toString("latin1")), ...below];
  const source = sourceIn(Buffer.from(parent));
  return source === undefined ? sourceAbove(parent, levels) : { source, levels };
}

function readWithoutFollowing(path: Buffer): Buffer {
  const descriptor = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW);
  try {
    return fs.readFileSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}
