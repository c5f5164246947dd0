/**
 * The replicated log as the Raft algorithm sees it (Raft paper, section 5.3). It hides whether an entry is
 * already on disk, and tracks how far the log is committed and applied.
 */

import { AssertionError, assert } from "../../../lib/assert.ts";
import type { Logger } from "../../../lib/logger.ts";
import { type Entry, entryType, type Snapshot } from "../types.ts";
import { entriesBytes, entryBytes } from "./entry-buffer.ts";
import type { MemoryLog } from "./memory-log.ts";
import { UnstableLog } from "./unstable-log.ts";

/**
 * Size limit, in bytes, for the entries loaded at a time while scanning the log. A single larger entry is
 * still loaded.
 */
const SCAN_BYTES = 1_048_576;

/** Identifies a log entry by its index and term. */
export interface EntryId {
  readonly index: number;
  readonly term: number;
}

/**
 * The Raft log: the durable entries in storage, followed by the unstable log, which awaits its write.
 * Corresponds to `raftLog` in etcd-io/raft.
 *
 * Invariant: applied <= applying <= committed <= lastIndex.
 */
export class RaftLog {
  readonly unstable: UnstableLog;
  readonly #stable: MemoryLog;
  readonly #applyBytesMax: number;
  readonly #logger: Logger;
  committed: number;
  applying: number;
  applied: number;
  #applyingBytes = 0;
  #isApplyPaused = false;

  constructor(stable: MemoryLog, applyBytesMax: number, logger: Logger) {
    this.#stable = stable;
    this.#applyBytesMax = applyBytesMax;
    this.#logger = logger;
    this.unstable = new UnstableLog(stable.lastIndex() + 1);
    this.committed = stable.firstIndex() - 1;
    this.applying = this.committed;
    this.applied = this.committed;
  }

  firstIndex(): number {
    const snapshot = this.unstable.snapshot;
    return snapshot === undefined ? this.#stable.firstIndex() : snapshot.metadata.index + 1;
  }

  lastIndex(): number {
    return this.unstable.lastIndex() ?? this.#stable.lastIndex();
  }

  lastTerm(): number {
    const term = this.term(this.lastIndex());
    assert(term !== undefined, "the Raft log cannot find the term of its own last entry");
    return term;
  }

  /**
   * Looks up the term at `index`. Returns undefined if that entry is compacted or beyond the end of the log.
   * The term at firstIndex - 1 is still available.
   */
  term(index: number): number | undefined {
    const unstable = this.unstable.term(index);
    if (unstable !== undefined) return unstable;
    if (index + 1 < this.firstIndex() || index > this.lastIndex()) return undefined;
    return this.#stable.term(index);
  }

  matchTerm(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /**
   * Returns true if a log that ends with (index, term) is at least as up to date as this log (Raft paper,
   * section 5.4.1).
   */
  isUpToDate(index: number, term: number): boolean {
    const lastTerm = this.lastTerm();
    return term > lastTerm || (term === lastTerm && index >= this.lastIndex());
  }

  /** Appends one entry to the end of the log. */
  push(entry: Entry): void {
    this.unstable.push(entry);
  }

  /** Appends entries, after discarding everything from the position at which they start. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    assert(
      first.index > this.committed,
      () =>
        `cannot append at index ${first.index}: the Raft log is already committed up to index ${this.committed}`,
    );
    this.unstable.truncateAndAppend(entries);
  }

  /**
   * Appends a leader's entries after (prevIndex, prevTerm) and advances the commit index. Returns the index up
   * to which both logs are now known to match, or undefined if this log lacks (prevIndex, prevTerm).
   */
  maybeAppend(
    prevIndex: number,
    prevTerm: number,
    entries: readonly Entry[],
    leaderCommit: number,
  ): number | undefined {
    if (!this.matchTerm(prevIndex, prevTerm)) return undefined;
    const last = prevIndex + entries.length;
    const conflict = this.#findConflict(entries);
    if (conflict !== 0) {
      assert(
        conflict > this.committed,
        () =>
          `entry ${conflict} from the leader conflicts with a committed entry (the commit index is ${this.committed})`,
      );
      this.append(entries.slice(conflict - prevIndex - 1));
    }
    this.commitTo(Math.min(leaderCommit, last));
    return last;
  }

  /**
   * Finds the lowest index at which this log lacks a given entry or has it with another term. Returns 0 if all
   * match.
   */
  #findConflict(entries: readonly Entry[]): number {
    for (const { index, term } of entries) {
      const existing = this.term(index);
      if (existing === term) continue;
      if (index <= this.lastIndex()) {
        this.#logger.info("discarding uncommitted entries that differ from the leader's", {
          fromIndex: index,
          toIndex: this.lastIndex(),
          ownTerm: existing,
          leaderTerm: term,
        });
      }
      return index;
    }
    return 0;
  }

  /**
   * Returns the last position at or before `index` whose term is at most `term`. This is the best guess at
   * where this log matches another log that has `term` at `index`. If the search reaches an entry whose term
   * is unknown, it returns that index with term 0.
   */
  findConflictByTerm(index: number, term: number): EntryId {
    for (let at = index; at > 0; at--) {
      const ours = this.term(at);
      if (ours === undefined) return { index: at, term: 0 };
      if (ours <= term) return { index: at, term: ours };
    }
    return { index: 0, term: 0 };
  }

  commitTo(index: number): void {
    if (index <= this.committed) return;
    assert(
      index <= this.lastIndex(),
      () =>
        `cannot commit index ${index}: the Raft log ends at index ${this.lastIndex()}, so it may be corrupt or truncated`,
    );
    this.committed = index;
  }

  /**
   * Advances the commit index to `index`, but only if that entry belongs to the leader's current `term` (Raft
   * paper, section 5.4.2). Returns whether it advanced.
   */
  maybeCommit(term: number, index: number): boolean {
    if (index <= this.committed || term === 0 || !this.matchTerm(index, term)) return false;
    this.commitTo(index);
    return true;
  }

  /**
   * Returns the snapshot to send to a peer. A snapshot that is still being installed takes precedence,
   * because it is newer than storage's.
   */
  snapshot(): Snapshot | undefined {
    return this.unstable.snapshot ?? this.#stable.snapshot();
  }

  restore(snapshot: Snapshot): void {
    this.committed = snapshot.metadata.index;
    this.unstable.restore(snapshot);
  }

  hasNextCommitted(allowUnstable: boolean): boolean {
    if (this.#isApplyPaused || this.unstable.snapshot !== undefined) return false;
    return this.applying < this.#appliableIndex(allowUnstable);
  }

  /**
   * Returns the next batch of committed entries for the state machine to apply, up to a size limit. Entries
   * that are not on disk yet are included only if `allowUnstable` is set. Returns no entries while a snapshot
   * is being installed, or while too many earlier entries are waiting to be applied.
   */
  nextCommitted(allowUnstable: boolean): Entry[] {
    if (!this.hasNextCommitted(allowUnstable)) return [];
    const to = this.#appliableIndex(allowUnstable) + 1;
    return this.slice(this.applying + 1, to, this.#applyBytesMax - this.#applyingBytes);
  }

  acceptApplying(entries: readonly Entry[], allowUnstable: boolean): void {
    const last = entries[entries.length - 1];
    if (last === undefined) return;
    this.applying = last.index;
    this.#applyingBytes += entriesBytes(entries);
    this.#isApplyPaused =
      this.#applyingBytes >= this.#applyBytesMax || last.index < this.#appliableIndex(allowUnstable);
  }

  /**
   * Records that the log entries up to `index` are applied. `bytes` is the total size of the newly applied
   * entries, or 0 if a snapshot was applied instead.
   */
  appliedTo(index: number, bytes: number): void {
    assert(
      index <= this.committed && index >= this.applied,
      () =>
        `applied index ${index} is out of range: it must be between the previous applied index ${this.applied} and the commit index ${this.committed}`,
    );
    this.applied = index;
    this.applying = Math.max(this.applying, index);
    this.#applyingBytes = Math.max(0, this.#applyingBytes - bytes);
    this.#isApplyPaused = this.#applyingBytes >= this.#applyBytesMax;
  }

  #appliableIndex(allowUnstable: boolean): number {
    return allowUnstable ? this.committed : Math.min(this.committed, this.unstable.offset - 1);
  }

  /**
   * Returns the log entries with indexes in [from, to), whether or not they are on disk yet. Their total size
   * is limited to `bytesMax`, but the first entry is always returned.
   */
  slice(from: number, to: number, bytesMax: number): Entry[] {
    if (from < this.firstIndex() || to > this.lastIndex() + 1) {
      throw new AssertionError(
        `the requested entries [${from},${to}) are out of bounds: the Raft log holds [${this.firstIndex()},${this.lastIndex()}]`,
      );
    }
    if (from >= to) return [];
    const { offset } = this.unstable;
    if (from >= offset) return this.unstable.slice(from, to, bytesMax);
    const stableTo = Math.min(to, offset);
    const entries = this.#stable.entries(from, stableTo, bytesMax);
    if (entries.length < stableTo - from || to <= offset) return entries;
    const remainingBytes = bytesMax - entriesBytes(entries);
    if (remainingBytes <= 0) return entries;
    const tail = this.unstable.slice(offset, to, remainingBytes);
    if (tail.length === 1 && entryBytes(tail[0]!) > remainingBytes) return entries;
    return entries.concat(tail);
  }

  /**
   * Returns the entries from index `from` to the end of the log, limited to `bytesMax`. The first entry is
   * returned even if it is larger.
   */
  entriesFrom(from: number, bytesMax: number): Entry[] {
    return this.slice(from, this.lastIndex() + 1, bytesMax);
  }

  /** Returns true if any entry in [from, to) is a configuration change. */
  hasConfChange(from: number, to: number): boolean {
    for (let at = from; at < to;) {
      const page = this.slice(at, to, SCAN_BYTES);
      if (page.some((entry) => entry.type !== entryType.normal)) return true;
      at += page.length;
    }
    return false;
  }
}
