/** Sizes the batches of work that has to keep up with the writes, such as a compaction and its save. */

/**
 * A batch grows by this multiple of the records that were written since the previous one began. A batch on disk takes several
 * event-loop iterations however small it is, so a fixed size would fall behind on a busy member.
 */
const CATCH_UP_FACTOR = 2;

export interface BatchLimits {
  /** Number of records in a batch while nothing is written. It can be small, which shortens the wait of each read. */
  readonly quietRecords: number;
  /** The least number while there are writes. */
  readonly busyRecords: number;
  readonly recordsMax: number;
}

/** Returns a function that gives the number of records for the next batch. */
export function batchSizer(recordsWritten: () => number, limits: BatchLimits): () => number {
  let writtenBefore = recordsWritten();
  return () => {
    const written = recordsWritten() - writtenBefore;
    writtenBefore += written;
    const records = written === 0 ? limits.quietRecords : limits.busyRecords + CATCH_UP_FACTOR * written;
    return Math.min(limits.recordsMax, records);
  };
}
