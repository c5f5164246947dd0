/** Finds out which revisions a list of files covers. The files are in the order of `ChangeDirectory.files`. */

import type { ChangeFile } from "./file-format.ts";
import type { Gap, Span } from "./types.ts";

/** Returns a file that has the changes of `revision`. */
export function fileCovering(files: readonly ChangeFile[], revision: number): ChangeFile | undefined {
  return files.find(({ from, to }) => from <= revision && revision <= to);
}

/**
 * Returns the gap around a revision that no file covers.
 *
 * @param span - The revisions that the files could cover.
 * @param endTimeMs - The commit time of `span.to`, or 0.
 */
export function gapAround(
  files: readonly ChangeFile[],
  revision: number,
  span: Span,
  endTimeMs: number,
): Gap {
  const older = files.findLast(({ to }) => to < revision && to >= span.from);
  let newer: ChangeFile | undefined;
  for (const file of files)
    if (file.from > revision && file.from <= span.to && file.from < (newer?.from ?? Number.POSITIVE_INFINITY))
      newer = file;
  return {
    from: older === undefined ? span.from : older.to + 1,
    to: newer === undefined ? span.to : newer.from - 1,
    fromTimeMs: older?.timeMsMax ?? 0,
    toTimeMs: newer?.timeMsMin ?? endTimeMs,
    isStart: older === undefined,
  };
}

/** Returns the gaps within a span, newest first. The parameters are those of {@link gapAround}. */
export function gapsIn(files: readonly ChangeFile[], span: Span, endTimeMs: number): Gap[] {
  const gaps: Gap[] = [];
  let revision = span.to;
  for (const file of files.toSorted((left, right) => right.to - left.to)) {
    if (file.to < revision && file.to >= span.from) gaps.push(gapAround(files, revision, span, endTimeMs));
    if (file.to >= span.from) revision = Math.min(revision, file.from - 1);
  }
  if (revision >= span.from) gaps.push(gapAround(files, revision, span, endTimeMs));
  return gaps;
}

/** Returns the files whose spans lie within that of another file, as the inputs of a merge do. */
export function redundantFiles(files: readonly ChangeFile[]): ChangeFile[] {
  let lowestFrom = Number.POSITIVE_INFINITY;
  return files.toReversed().filter(({ from }) => {
    const isCovered = from >= lowestFrom;
    lowestFrom = Math.min(lowestFrom, from);
    return isCovered;
  });
}
