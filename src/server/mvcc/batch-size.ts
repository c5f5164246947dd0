/** Sizes the batches of work that has to keep up with the writes, such as a compaction and its save. */

/**
 * A batch grows by this multiple of the records that were written since the previous one began. A batch on disk takes several
 * event-loop iterations however small it is, so a fixed size would fall behind on a busy member.
 */
const CATCH_UP_FACTOR = 2;

export interface BatchLimits {
  /** Number of records in a batch while nothing is written. A request can wait for a whole batch. */
  readonly idleRecords: number;
  readonly recordsMax: number;
}

/** Returns a function that gives the number of records for the next batch. */
export function batchSizer(
  recordsWritten: () => number,
  { idleRecords, recordsMax }: BatchLimits,
): () => number {
  let writtenBefore = recordsWritten();
  return () => {
    const catchUpRecords = CATCH_UP_FACTOR * (recordsWritten() - writtenBefore);
    writtenBefore = recordsWritten();
    return Math.min(recordsMax, idleRecords + catchUpRecords);
  };
}
