/** Writes and parses the file names that `snapshot save --dir` generates. */

import { basename } from "node:path";
import { hexId } from "../../lib/text/format.ts";
import type { DataEnd } from "../../lib/timeline.ts";
import { upgradeBackupName } from "../../migrations/backup/index.ts";
import { createDigest } from "../util/sha256.ts";

/** The number of the layout of a name with a {@link Seal}. The names of earlier releases have neither. */
export const BACKUP_NAME_FORMAT = 1;

/**
 * Matches a generated name. The sequence number alone determines the order of backups. A backup that is encrypted or in a
 * bucket cannot be read by a later run, so its name also has its cluster id and revision, the ID and start time of its
 * timeline, unless it is from etcd, and its seal.
 */
const BACKUP_NAME =
  /^metastore-(\d{6,})-(\d{8}T\d{6}Z)(?:\.snap|-c([0-9a-f]{1,16})-r(\d+)(?:-tl([0-9a-f]{16})-(\d{1,15}))?(?:-f1-(\d+)b(?:-([0-9a-f]{16}))?)?\.snap(?:\.gz\.age)?)$/;

/** The point in a cluster's timeline at which a backup was taken. */
export type Position = DataEnd & { readonly clusterId: bigint };

/** What shows, without a secret key, that a stored file is still as it was written. */
export interface Seal {
  readonly sizeBytes: number;
  /** The start of the SHA-256 of an encrypted file. A plain backup ends with its own. */
  readonly hash?: string | undefined;
}

/** Returns the seal of an encrypted file. */
export async function sealOf(blocks: AsyncIterable<Uint8Array>): Promise<Seal> {
  const digest = createDigest();
  let sizeBytes = 0;
  for await (const block of blocks) {
    digest.update(block);
    sizeBytes += block.length;
  }
  return { sizeBytes, hash: Buffer.from(digest.finish()).toString("hex", 0, 8) };
}

/** Returns the name of the next backup, up to its time. `older` holds the paths of the existing ones, oldest first. */
export function nextStem(older: readonly string[], now: Date): string {
  const sequence = String(sequenceOf(older.at(-1) ?? "") + 1n).padStart(6, "0");
  return `metastore-${sequence}-${now.toISOString().replace(/[-:]|\.\d+/g, "")}`;
}

/** Returns the name of a backup that is encrypted or in a bucket, up to `.snap`. */
export function sealedName(stem: string, at: Position, { sizeBytes, hash }: Seal): string {
  const [timeline] = at.timelines;
  const timelinePart = timeline === undefined ? "" : `-tl${timeline.id}-${timeline.timeMs}`;
  const sealPart = `-f${BACKUP_NAME_FORMAT}-${sizeBytes}b${hash === undefined ? "" : `-${hash}`}`;
  return `${stem}-c${hexId(at.clusterId)}-r${at.revision}${timelinePart}${sealPart}.snap`;
}

export function sealInName(path: string): Seal | undefined {
  const [size, hash] = partsOf(basename(path))?.slice(7) ?? [];
  return size === undefined ? undefined : { sizeBytes: Number(size), hash };
}

export function positionInName(path: string): Position | undefined {
  const [, , savedAt, clusterId, revision, id, timeMs] = partsOf(basename(path)) ?? [];
  if (clusterId === undefined) return undefined;
  return {
    clusterId: BigInt(`0x${clusterId}`),
    revision: Number(revision),
    timelines: id === undefined ? [] : [{ id, timeMs: Number(timeMs) }],
    timeMs: Date.parse(savedAt!.replace(/(....)(..)(..T..)(..)/, "$1-$2-$3:$4:")),
  };
}

function sequenceOf(path: string): bigint {
  return BigInt(partsOf(basename(path))?.[1] ?? 0);
}

const partsOf = (name: string): RegExpExecArray | null => BACKUP_NAME.exec(upgradeBackupName(name));

export const isGeneratedName = (name: string): boolean => partsOf(name) !== null;

/**
 * Returns the backups among the names or paths in `names`, oldest first. Only the file names that `snapshot save --dir` generates
 * count.
 */
export function backupsAmong(names: readonly string[]): string[] {
  return names
    .filter((name) => isGeneratedName(basename(name)))
    .sort((a, b) => Number(sequenceOf(a) - sequenceOf(b)));
}
