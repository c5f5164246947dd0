/**
 * A step in reading the write-ahead log, for example after a restart. The files are append-only, so they can
 * contain entries that a later leader overwrote, and this step works out which entries remain.
 */

import { StorageFailure } from "../../../lib/errors.ts";
import type { Entry, HardState, SnapshotMetadata } from "../../raft/index.ts";
import { recoveryHint } from "../recovery-hint.ts";
import type { RecordSink } from "./format/record.ts";
import { corruptSegment } from "./format/segment.ts";

/**
 * A snapshot's metadata as recorded in the write-ahead log, and the number of the segment file that holds the
 * record.
 */
export interface LocatedSnapshot {
  readonly metadata: SnapshotMetadata;
  readonly segmentSequence: number;
}

/**
 * Rebuilds the Raft log from the records of the write-ahead log. An entry replaces any earlier entry with the
 * same index and all entries after that. A snapshot record drops the entries that it covers, and also the
 * later ones if the log has a different term at the snapshot's index. A gap in the indexes is corruption.
 */
export class LogReplay implements RecordSink {
  /** The Raft entries read from the write-ahead log so far, in index order. */
  entries: Entry[] = [];
  state: HardState;
  snapshots: LocatedSnapshot[] = [];
  #base: number;
  /**
   * True if the oldest segment files of the write-ahead log have been deleted, so that reading starts in the
   * middle of the log.
   */
  readonly #isContinuation: boolean;
  #path = "";
  #segmentSequence = 0;

  constructor(firstIndex: number, state: HardState, isContinuation: boolean) {
    this.#base = firstIndex - 1;
    this.state = state;
    this.#isContinuation = isContinuation;
  }

  get lastIndex(): number {
    return this.#base + this.entries.length;
  }

  get newestSnapshot(): SnapshotMetadata | undefined {
    return this.snapshots.at(-1)?.metadata;
  }

  /**
   * Records which segment file of the write-ahead log is being read. Call it before passing in that file's
   * records.
   */
  enter(path: string, segmentSequence: number): void {
    this.#path = path;
    this.#segmentSequence = segmentSequence;
  }

  hardState(state: HardState): void {
    this.state = state;
  }

  entry(entry: Entry): void {
    const position = entry.index - this.#base - 1;
    if (position === this.entries.length) {
      this.entries.push(entry);
      return;
    }
    if (position > this.entries.length) {
      throw corruptSegment(
        this.#path,
        `gap in the log: entry ${entry.index} follows entry ${this.lastIndex}`,
      );
    }
    if (position >= 0) {
      this.entries.length = position;
      this.entries.push(entry);
      return;
    }
    const snapshot = this.newestSnapshot;
    if (!this.#isContinuation || (snapshot !== undefined && entry.index <= snapshot.index)) {
      throw corruptSegment(
        this.#path,
        `entry ${entry.index} is already covered by the snapshot at index ${this.#base}`,
      );
    }
    this.#base = entry.index - 1;
    this.entries = [entry];
  }

  snapshotRecord(metadata: SnapshotMetadata): void {
    const previous = this.newestSnapshot;
    if (previous !== undefined && metadata.index < previous.index) {
      throw corruptSegment(
        this.#path,
        `the snapshot record for index ${metadata.index} follows one for the higher index ${previous.index}`,
      );
    }
    this.snapshots.push({ metadata, segmentSequence: this.#segmentSequence });
    const covered = metadata.index - this.#base;
    if (covered <= 0) return;
    const atSnapshot = this.entries[covered - 1];
    // Raft keeps the entries after a snapshot only if the log has the snapshot's term at the snapshot's
    // index.
    this.entries = atSnapshot?.term === metadata.term ? this.entries.slice(covered) : [];
    this.#base = metadata.index;
  }

  /**
   * Verifies that the replayed log is missing neither its beginning nor committed entries. `path` appears in
   * error messages.
   */
  finish(path: string): void {
    const snapshotIndex = this.newestSnapshot?.index ?? 0;
    if (snapshotIndex < this.#base) {
      throw new StorageFailure(
        `${path}: the write-ahead log starts after entry ${this.#base}, but its newest snapshot covers only entries up to ${snapshotIndex}`,
        `The oldest segment files are missing. If they were moved, put them back. ${recoveryHint()}`,
      );
    }
    if (this.state.commit > this.lastIndex) {
      throw new StorageFailure(
        `${path}: entries up to ${this.state.commit} were committed, but the write-ahead log ends at entry ${this.lastIndex}`,
        `The end of the log is missing, so this member has lost committed entries. ${recoveryHint()}`,
      );
    }
  }
}
