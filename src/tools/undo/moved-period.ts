/**
 * Protects against repeating a command with a time such as `10m`. By then its period has moved: it contains the first run, and no
 * longer the whole mistake, so it would restore the mistake's values.
 */

import { randomUUID } from "node:crypto";
import {
  closeSync,
  existsSync,
  fchmodSync,
  fsyncSync,
  openSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Span } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import { coverOf, hashOf, isWrite, limitedTo, Missing, type Plan, readChanges } from "../../undo/index.ts";
import { ageMsOf } from "../cli/input/times.ts";
import type { Output } from "../cli/output/output.ts";
import type { PastReader } from "./past-reader.ts";

const RECORDS_NAME = "undos.json";
/** A script can run one command for each of many prefixes. */
const RECORDS_MAX = 1_000;
const KEY_HASHES_MAX = 1_000;

/** The words of a command line, as oclif has parsed them. */
export type Tokens = readonly { readonly flag?: string; readonly input: string }[];

/** @param redone - What an earlier undo took back, if the plan can bring some of it back. */
export function redoWarnings(redone: Span | undefined): string[] {
  return redone
    ? [`This can bring back changes of the revisions ${redone.from}..${redone.to}, which were undone.`]
    : [];
}

/** Returns the flag with an age, such as `--since 10m`, of a command that writes. */
export function ageFlagOf(tokens: Tokens): string | undefined {
  const age = tokens.find(
    ({ flag, input }) => (flag === "since" || flag === "at") && ageMsOf(input) !== undefined,
  );
  return age && !tokens.some(({ flag }) => flag === "dry-run") ? `--${age.flag} ${age.input}` : undefined;
}

/** @throws UsageError if a command that writes has selected such a plan by an age. */
export function assertNoRedoByAge(redone: Span | undefined, tokens: Tokens): void {
  const ageFlag = ageFlagOf(tokens);
  if (redone === undefined || ageFlag === undefined) return;
  throw new UsageError(
    `${ageFlag} could bring back changes of the revisions ${redone.from}..${redone.to}, which were undone; nothing was written`,
    'find the mistake with "metastore log", and select it with --rev or a time such as 14:00',
  );
}

/**
 * An undo on etcd, which does not record it. The latest ones are kept in the recorder's folder: on etcd a time needs that folder, so
 * a repeated command finds them, even if another user runs it. A record is saved before the first write, because the command that
 * a user is most likely to repeat is one that did not finish.
 */
interface UndoRecord {
  readonly undone: Span;
  readonly plannedRevision: number;
  /** An evenly spaced sample of the keys to write. */
  readonly keyHashes: readonly number[];
}

/**
 * Returns what an earlier undo on etcd took back, if a plan for some of its keys includes that undo but not all that it took back.
 * @param span - The revisions that the plan takes back.
 */
export async function findRedoneOnEtcd(
  pastReader: PastReader,
  plan: Plan,
  span: Span | undefined,
): Promise<Span | undefined> {
  const { recordedPath } = pastReader;
  if (recordedPath === undefined || span === undefined) return undefined;
  // `recordUndoOnEtcd` reports a file that cannot be read, before anything is written.
  const records = await readRecords(join(recordedPath, RECORDS_NAME)).catch(() => []);
  const candidates = records
    .filter(({ undone }) => undone.from < span.from && span.to > undone.to)
    .map((record) => ({ ...record, keys: new Set<ByteString>() }));
  if (candidates.length === 0) return undefined;
  const latestByHash = new Map(candidates.flatMap((each) => each.keyHashes.map((hash) => [hash, each])));
  for (const { key, action } of plan) if (isWrite(action)) latestByHash.get(hashOf(key))?.keys.add(key);
  for (const { undone, plannedRevision, keys } of candidates.filter(({ keys }) => keys.size > 0)) {
    const later = { from: plannedRevision + 1, to: plan.base.revision };
    if (await hasFirstChangeFrom(pastReader.quiet(), keys, later, span.from)) return undone;
  }
  return undefined;
}

/**
 * Returns true if the first change of any key in `span` is at `revision` or later. An undo writes a key only if it is unchanged
 * since the plan, so the first change after the plan is the only one that can be the undo's, even if `resume` made it.
 */
async function hasFirstChangeFrom(
  pastReader: PastReader,
  keys: ReadonlySet<ByteString>,
  span: Span,
  revision: number,
): Promise<boolean> {
  const cover = coverOf([...keys].sort().map((key) => ({ key })));
  const query = { keys: limitedTo(cover, await pastReader.readableRanges()), ...span };
  const unchanged = new Set(keys);
  const missing = new Missing();
  const pages = readChanges(pastReader, { ...query, keysOnly: true, isOldestFirst: true }, missing);
  for await (const { changes } of pages) {
    // A record outlives the history that has its writes.
    if (missing.gaps.some(({ from }) => from < revision)) return false;
    for (const change of changes)
      if (unchanged.delete(change.key) && change.revision >= revision) return true;
    if (unchanged.size === 0) return false;
  }
  return false;
}

/** @throws UsageError if the record cannot be saved and the command has an age, because nothing would stop its repetition. */
export async function recordUndoOnEtcd(
  { recordedPath }: PastReader,
  out: Output,
  plan: Plan,
  undone: Span | undefined,
  tokens: Tokens,
): Promise<void> {
  if (recordedPath === undefined || undone === undefined) return;
  const stride = Math.ceil(plan.writeCount / KEY_HASHES_MAX);
  const keyHashes: number[] = [];
  let count = 0;
  for (const { key, action } of plan)
    if (isWrite(action) && count++ % stride === 0) keyHashes.push(hashOf(key));
  const record = { undone, plannedRevision: Math.max(plan.base.revision, undone.to), keyHashes };
  const path = join(recordedPath, RECORDS_NAME);
  try {
    replaceSharedFile(path, JSON.stringify([...(await readRecords(path)), record].slice(-RECORDS_MAX)));
  } catch (error) {
    const task = `remember this undo in ${path} (${(error as Error).message})`;
    const ageFlag = ageFlagOf(tokens);
    if (ageFlag !== undefined)
      throw new UsageError(
        `cannot ${task}, so repeating ${ageFlag} could bring the mistake back; nothing was written`,
        "use --rev or a time such as 14:00 instead; if that file is corrupt, delete it",
      );
    out.notice(`Failed to ${task}. Repeating it with a time such as 10m can bring the mistake back.`);
  }
}

/** Root and the owner of the private folder share the file. A new one needs no permission on the old one, and follows no symbolic link. */
function replaceSharedFile(path: string, text: string): void {
  const temporaryPath = `${path}.${randomUUID()}`;
  const descriptor = openSync(temporaryPath, "wx");
  try {
    fchmodSync(descriptor, 0o644);
    writeFileSync(descriptor, text);
    fsyncSync(descriptor);
    renameSync(temporaryPath, path);
  } finally {
    closeSync(descriptor);
    rmSync(temporaryPath, { force: true });
  }
}

async function readRecords(path: string): Promise<UndoRecord[]> {
  return existsSync(path) ? JSON.parse(await readFile(path, "utf8")) : [];
}
