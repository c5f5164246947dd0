/** Tracks the readers of Archive.Follow on one member, and what the member keeps for them. See ../DESIGN.md. */

import type { FollowRequest } from "../../../codec/index.ts";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { Entry } from "../../raft/index.ts";
import type { MemberNode } from "../node.ts";
import { ArchiveReader } from "./archive-reader.ts";

/** Time for which a member expects a reader to return, and keeps more of its WAL and the times of its entries. */
export const READER_RETURN_MS_MAX = 600_000;
/** Minimum number of apply times that are kept. At most one is added per millisecond. */
const TIMES_MIN = 32_768;

export class ArchiveFeed {
  readonly #node: MemberNode;
  readonly #readers = new Set<ArchiveReader>();
  /** The last applied entry, which the in-memory log may have dropped. */
  #lastApplied: Entry | undefined;
  /** By the time `#timesMs[i]`, the entries up to `#indexes[i]` were applied. */
  readonly #indexes: number[] = [];
  readonly #timesMs: number[] = [];
  #expectedUntilMs: number | undefined;
  isStopped = false;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /** Adds a reader, which the caller must close. Throws if there are too many or the member is stopping. */
  open(request: FollowRequest): ArchiveReader {
    if (this.isStopped) throw new RequestError("stopped");
    if (this.#readers.size >= limits.archiveReadersMax) {
      throw new StatusError(
        grpcCode.resourceExhausted,
        `etcdserver: this member already serves ${this.#readers.size} archive streams; stop an archiver, or use another member`,
      );
    }
    const reader = new ArchiveReader(this.#node, request, () => {
      this.#readers.delete(reader);
      this.#expectedUntilMs = this.#node.clock.nowMs() + READER_RETURN_MS_MAX;
    });
    this.#readers.add(reader);
    return reader;
  }

  /** Whether a reader is connected, or was recently. */
  get isInUse(): boolean {
    if (this.#readers.size > 0) return true;
    return this.#expectedUntilMs !== undefined && this.#node.clock.nowMs() < this.#expectedUntilMs;
  }

  /** Returns `index`, or a lower one if a reader still needs entries up to `index` that are in memory. */
  droppable(index: number): number {
    const dropped = this.#node.stableLog.firstIndex() - 1;
    for (const { sentIndex } of this.#readers)
      if (sentIndex >= dropped && sentIndex < index) index = sentIndex;
    return index;
  }

  onEntriesApplied(entries: readonly Entry[]): void {
    this.#lastApplied = entries[entries.length - 1];
    if (!this.isInUse) return;
    const timeMs = this.#node.commitTimeProposer.clusterTimeMs();
    if (this.#timesMs.at(-1) === timeMs) this.#indexes.pop();
    else this.#timesMs.push(timeMs);
    this.#indexes.push(this.#lastApplied!.index);
    if (this.#indexes.length >= 2 * TIMES_MIN)
      for (const column of [this.#indexes, this.#timesMs]) column.splice(0, TIMES_MIN);
    for (const reader of this.#readers) reader.onEntriesApplied();
  }

  /** Returns an applied entry if it is in memory. */
  entryAt(index: number): Entry | undefined {
    const { stableLog } = this.#node;
    if (index === this.#lastApplied?.index) return this.#lastApplied;
    const isInLog = index >= stableLog.firstIndex() && index <= stableLog.lastIndex();
    return isInLog ? stableLog.entries(index, index + 1, 0)[0] : undefined;
  }

  /** Returns for each of some consecutive applied entries the earliest time by which it is known to have been applied. */
  timesOf(entries: readonly Entry[]): number[] {
    const nowMs = this.#node.commitTimeProposer.clusterTimeMs();
    let at = this.#indexes.findLastIndex((index) => index < entries[0]!.index) + 1;
    return entries.map(({ index }) => {
      while (at < this.#indexes.length && this.#indexes[at]! < index) at++;
      return this.#timesMs[at] ?? nowMs;
    });
  }

  /** Ends all streams and rejects new ones. */
  stop(): void {
    this.isStopped = true;
    for (const reader of this.#readers) reader.fail(new RequestError("stopped"));
  }
}
