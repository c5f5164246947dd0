/**
 * Reads the change files of 3ab0233c. Their blocks store whole numbers instead of differences, and have no streaks, operations or
 * separate large values. Their summary names the excluded prefixes, but not the revisions that lost changes to them.
 */

import {
  type BlockEntry,
  type BlockSelection,
  type ChangeFile,
  ChangeFileReader,
  type ChangeRecord,
  FieldReader,
  type Loss,
  newThinnable,
  type OpenFile,
  type StoredChange,
} from "../../history/change-files/index.ts";
import { EMPTY } from "../../lib/bytes.ts";

const flag = {
  isChange: 1,
  hasPrevious: 2,
  hasKey: 4,
  isTombstone: 8,
  hasLease: 16,
  hasStamp: 32,
  hasAuthor: 64,
  isTimeUpperBound: 128,
} as const;

/** Returns whether a summary of format 1 has this layout. It may be the stored one, or that of a `FirstLayoutReader`. */
export function hasFirstLayout(file: Partial<ChangeFile>): boolean {
  return file.thinnable === undefined || "isFirstLayout" in file;
}

export class FirstLayoutReader extends ChangeFileReader {
  constructor(opened: OpenFile) {
    const { file } = opened;
    const added = {
      isFirstLayout: true,
      thinnedCount: 0,
      thinnable: newThinnable(),
      keyPrefixes: [EMPTY],
      operations: [],
      lossCount: file.excluded.length,
      // The file has no such part, so `verify` checks another one in its place.
      losses: file.times,
    };
    super("isFirstLayout" in file ? opened : { ...opened, file: { ...opened.file, ...added } });
  }

  /** Any revision of the file may have had changes under each excluded prefix. */
  override async losses(): Promise<Loss[]> {
    const { from, to, excluded } = this.file;
    return excluded.map((prefix) => ({ from, to, prefix, operation: "" }));
  }

  override async block({ extent, isRaw }: BlockEntry, selection: BlockSelection): Promise<StoredChange[]> {
    return decodeBlock(await this.readPart(extent, isRaw), selection);
  }
}

function decodeBlock(bytes: Buffer, selection: BlockSelection): StoredChange[] {
  const fields = new FieldReader(bytes);
  const changes: StoredChange[] = [];
  let key = EMPTY;
  let isSelected = false;
  let origin = { authorKind: 0, author: EMPTY, note: EMPTY };
  let last: ChangeRecord | undefined;
  while (!fields.isAtEnd) {
    const flags = fields.byte();
    if (flags & flag.hasKey) {
      key = fields.text();
      isSelected = selection.hasKey(key);
    }
    const modRevision = fields.number();
    const sub = fields.number();
    const tombstone = (flags & flag.isTombstone) !== 0;
    const createRevision = tombstone ? 0 : modRevision - fields.number();
    const version = tombstone ? 0 : fields.number();
    const value = tombstone ? EMPTY : fields.text(fields.number(), isSelected && !selection.keysOnly);
    const lease = flags & flag.hasLease ? fields.int64() : 0n;
    const timeMs = flags & flag.hasStamp ? fields.number() : undefined;
    if (flags & flag.hasAuthor)
      origin = { authorKind: fields.number(), author: fields.text(), note: fields.text() };
    if (!isSelected) continue;

    const bound = flags & flag.isTimeUpperBound ? { isTimeUpperBound: true } : {};
    const stamp = timeMs === undefined ? undefined : { ...origin, timeMs, ...bound };
    const record = { key, modRevision, sub, createRevision, version, value, lease, tombstone, stamp };
    if (flags & flag.isChange)
      changes.push({ record, previous: flags & flag.hasPrevious ? last : undefined });
    last = record;
  }
  return changes;
}
