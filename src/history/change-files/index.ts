/** The files of a change log: their format, reading, writing, merging and retention. It depends on neither the server nor the CLI. See ../DESIGN.md. */

export { type BlockSelection, FieldReader } from "./block.ts";
export { fileCovering, gapAround, gapsIn, redundantFiles } from "./coverage.ts";
export { ChangeDirectory, NoSpaceError, withSizeLimit } from "./directory.ts";
export { ChangeDisk } from "./disk.ts";
export { Exclusions } from "./exclusions.ts";
export { Expiry } from "./expiry.ts";
export { type BlockEntry, type ChangeFile, FILE_FORMAT, type FileOrigin, fileNameOf } from "./file-format.ts";
export { ChangeFileReader, mayHaveKeysIn, type OpenFile } from "./file-reader.ts";
export { ChangeFileWriter } from "./file-writer.ts";
export { HistoryStart } from "./history-start.ts";
export { contains, isSingleKey, keyTestOf, overlapsPrefix } from "./intervals.ts";
export { readKeptLimits } from "./kept-limits.ts";
export { chooseMerge, endTimeMsOf, MERGED_PERIOD_SHARE, mergeFiles, ReplacedInputError } from "./merge.ts";
export { mayBeInPeriod, PageCollector, type PageQuery, type Position } from "./page-collector.ts";
export { RecentKeys } from "./recent-keys.ts";
export {
  type ChangeLogSettings,
  DEFAULT_BYTES_MAX,
  DEFAULT_RETENTION,
  filesOverLimit,
  parseRetention,
  type SizeLimits,
  sizeLimitsOf,
  urgentFiles,
} from "./retention.ts";
export { isInRunUpTo, isRepeatedRoutine, RunEnds } from "./run-ends.ts";
export { Thinner } from "./thinner.ts";
export {
  mayBeInner,
  newThinnable,
  type Successor,
  successorBefore,
  ThinningPass,
  type Threshold,
} from "./thinning-rule.ts";
export type { ChangeRecord, ChangeStamp, Gap, Interval, Loss, Span, StoredChange, TimeRow } from "./types.ts";
export { largestPrefixes } from "./usage.ts";
