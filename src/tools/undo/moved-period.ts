/**
 * Protects against repeating a command with a time such as `10m`. By then its period has moved: it contains the first run, and no
 * longer the whole mistake, so it would restore the mistake's values.
 */

import { closeSync, fchmodSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Span } from "../../lib/api/change-query.ts";
import { UsageError } from "../../lib/errors.ts";
import { hashOf, isWrite, type Plan } from "../../undo/index.ts";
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
 * a repeated command finds them, even if another user runs it.
 */
interface UndoRecord {
  readonly undone: Span;
  readonly writtenRevision: number;
  /** An evenly spaced sample of the written keys. */
  readonly keyHashes: readonly number[];
}

/**
 * Returns what an earlier undo on etcd took back, if a plan for some of its keys includes that undo but not all that it took back.
 * @param span - The revisions that the plan takes back.
 */
export function findRedoneOnEtcd(
  { recordedPath }: PastReader,
  plan: Plan,
  span: Span | undefined,
): Span | undefined {
  if (recordedPath === undefined || span === undefined) return undefined;
  const undoneByHash = new Map(
    readRecords(join(recordedPath, RECORDS_NAME))
      .filter(
        ({ undone, writtenRevision }) =>
          undone.from < span.from && span.from <= writtenRevision && span.to > undone.to,
      )
      .flatMap(({ undone, keyHashes }) => keyHashes.map((hash) => [hash, undone] as const)),
  );
  if (undoneByHash.size === 0) return undefined;
  for (const { key, action } of plan) {
    const undone = undoneByHash.get(hashOf(key));
    if (undone !== undefined && isWrite(action)) return undone;
  }
  return undefined;
}

/** A failure is only a notice, because the undo has already been written. */
export function recordUndoOnEtcd(
  { recordedPath }: PastReader,
  out: Output,
  plan: Plan,
  undone: Span | undefined,
  writtenRevision: number,
): void {
  if (recordedPath === undefined || undone === undefined) return;
  const stride = Math.ceil(plan.writeCount / KEY_HASHES_MAX);
  const keyHashes: number[] = [];
  let count = 0;
  for (const { key, action } of plan)
    if (isWrite(action) && count++ % stride === 0) keyHashes.push(hashOf(key));
  const path = join(recordedPath, RECORDS_NAME);
  const records = [...readRecords(path), { undone, writtenRevision, keyHashes }].slice(-RECORDS_MAX);
  try {
    replaceSharedFile(path, JSON.stringify(records));
  } catch (error) {
    out.notice(
      `Failed to remember this undo (${(error as Error).message}). Repeating it with a time such as 10m can bring the mistake back.`,
    );
  }
}

/** Root and the owner of the private folder share the file. A new one needs no permission on the old one, and follows no symbolic link. */
function replaceSharedFile(path: string, text: string): void {
  rmSync(path, { force: true });
  const descriptor = openSync(path, "wx");
  try {
    fchmodSync(descriptor, 0o644);
    writeFileSync(descriptor, text);
  } finally {
    closeSync(descriptor);
  }
}

function readRecords(path: string): UndoRecord[] {
  try {
    return JSON.parse(readFileSync(path, "utf8"));
  } catch {
    return [];
  }
}
