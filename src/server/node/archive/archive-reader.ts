/** Produces the events of one Archive.Follow stream. See ../DESIGN.md. */

import type {
  BaseStart,
  Checkpoint,
  FollowPosition,
  FollowRequest,
  FollowResponse,
} from "../../../codec/index.ts";
import { asBuffer } from "../../../lib/bytes.ts";
import { type Timer, yieldToEventLoop } from "../../../lib/clock.ts";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import type { Entry } from "../../raft/index.ts";
import { clusterVersionBackupHistory } from "../../state/index.ts";
import { encodeSnapshot } from "../../storage/index.ts";
import { createDigest } from "../../util/sha256.ts";
import type { MemberNode } from "../node.ts";
import { chunksWithoutTokenKey, dataWithoutTokenKey } from "./token-key.ts";

/** Size of the entries in one event, in bytes. A single larger entry is still sent. */
const BATCH_BYTES_MAX = 262_144;
/** Time for which new entries wait for more, because each event costs a hash and a system call. */
const BATCH_DELAY_MS = 500;
/** Number of new entries that end that wait. Entries that stay in memory for longer make garbage collection slower. */
const BATCH_ENTRIES = 500;
/** Maximum number of checkpoints that wait for a reader that is behind. Further ones are left out. */
const CHECKPOINTS_MAX = 1_000;
/** Number of leader changes after which a read barrier fails. */
const BARRIER_TRIES_MAX = 3;

/** The state from which a stream without a position starts. */
export interface ArchiveBase {
  readonly start: BaseStart;
  readonly bytes: AsyncIterable<Uint8Array>;
  /** Lets compaction continue. Call this exactly once. */
  close(): void;
}

/** One reader's place in the log. Call `begin`, then `next` repeatedly, and `close` in any case. */
export class ArchiveReader {
  /** The index of the last entry that the reader has been given. */
  sentIndex = Number.POSITIVE_INFINITY;
  readonly #node: MemberNode;
  readonly #position: FollowPosition | undefined;
  readonly #intervalMs: number;
  readonly #onClose: () => void;
  readonly #failed = Promise.withResolvers<Error>();
  #failure: Error | undefined;
  readonly #checkpoints: Checkpoint[] = [];
  #checkpointTimer: Timer | undefined;
  #batchTimer: Timer | undefined;
  /** Resumes `next` if it is waiting for an event. */
  #wake: (() => void) | undefined;
  /** The WAL, while the reader is behind the in-memory log. */
  #wal: AsyncGenerator<readonly Entry[], void> | undefined;
  /** Entries after `sentIndex` that have been read. */
  #unsent: readonly Entry[] = [];

  constructor(node: MemberNode, { position, checkpointIntervalMs }: FollowRequest, onClose: () => void) {
    this.#node = node;
    this.#position = position;
    this.#onClose = onClose;
    const wantedMs = checkpointIntervalMs || limits.checkpointMsDefault;
    this.#intervalMs = Math.min(Math.max(wantedMs, limits.checkpointMsMin), limits.checkpointMsMax);
  }

  /** Resolves with the reason once the stream must end. */
  get failed(): Promise<Error> {
    return this.#failed.promise;
  }

  /**
   * Catches up with the leader, and then opens a base or checks the requested position.
   * @throws StatusError with OUT_OF_RANGE if this member's log does not contain the position.
   */
  async begin(): Promise<ArchiveBase | undefined> {
    await this.#passBarrier();
    this.assertServing();
    if (this.#position !== undefined) await this.#resume(this.#position);
    const base = this.#position === undefined ? this.#openBase() : undefined;
    void this.#addCheckpoint();
    return base;
  }

  /** Waits for the next entries or checkpoint. Throws once the stream must end. */
  async next(): Promise<FollowResponse> {
    for (;;) {
      this.assertServing();
      const checkpoint = this.#checkpoints[0];
      if (checkpoint?.index === this.sentIndex) return { kind: "checkpoint", ...this.#checkpoints.shift()! };
      const lastIndex = checkpoint?.index ?? this.#node.appliedIndex;
      if (lastIndex > this.sentIndex && this.#unsent.length > 0) return this.#takeEntries(lastIndex);
      if (lastIndex > this.sentIndex) await this.#read();
      else
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
    }
  }

  /** Throws if the stream has failed, or if this member's data cannot be trusted. */
  assertServing(): void {
    const { state, memberId, isEnded } = this.#node;
    if (this.#failure !== undefined) throw this.#failure;
    if (isEnded) throw new RequestError("stopped");
    if (state.isReleased) throw new RequestError("leaderChanged");
    if (state.membership.isRemoved(memberId)) throw unavailable("it was removed from the cluster");
    if (state.alarms.isSuspect(memberId)) throw unavailable("it has the CORRUPT alarm");
  }

  onEntriesApplied(): void {
    if (this.#wake === undefined) return;
    if (this.#node.appliedIndex - this.sentIndex >= BATCH_ENTRIES) this.#resumeNext();
    else this.#batchTimer ??= this.#node.clock.after(BATCH_DELAY_MS, () => this.#resumeNext());
  }

  /** Makes the pending call and all later ones throw `error`. */
  fail(error: Error): void {
    this.#failure ??= error;
    this.#failed.resolve(this.#failure);
    this.#checkpointTimer?.cancel();
    this.#resumeNext();
  }

  /** Frees the reader's place. No call may be pending. */
  async close(): Promise<void> {
    this.fail(new RequestError("stopped"));
    this.#onClose();
    await this.#wal?.return();
  }

  #resumeNext(): void {
    this.#batchTimer?.cancel();
    this.#batchTimer = undefined;
    this.#wake?.();
    this.#wake = undefined;
  }

  async #passBarrier(): Promise<void> {
    for (let tries = 1; ; tries++) {
      try {
        return await this.#node.reads.waitForReadIndex();
      } catch (error) {
        const isRetried = error instanceof RequestError && error.code === "leaderChanged";
        if (!isRetried || tries === BARRIER_TRIES_MAX) throw error;
      }
    }
  }

  async #addCheckpoint(): Promise<void> {
    const { clock, state, commitTimeProposer } = this.#node;
    try {
      // The barrier covers only the writes that were acknowledged before it began.
      const timeMs = commitTimeProposer.clusterTimeMs();
      await this.#passBarrier();
      this.assertServing();
      if (this.#checkpoints.length < CHECKPOINTS_MAX)
        this.#checkpoints.push({ index: state.appliedIndex, revision: state.store.currentRevision, timeMs });
      this.#checkpointTimer = clock.after(this.#intervalMs, () => void this.#addCheckpoint());
      this.#resumeNext();
    } catch (error) {
      this.fail(error as Error);
    }
  }

  #openBase(): ArchiveBase {
    const { state, clusterId, memberId, archiveFeed, commitTimeProposer, changeLog } = this.#node;
    const metadata = state.position;
    const { chunks, close } = state.openSnapshot();
    this.sentIndex = metadata.index;
    const start = {
      clusterId,
      position: this.#positionOf(metadata, archiveFeed.entryAt(metadata.index)),
      revision: state.store.currentRevision,
      timeMs: commitTimeProposer.clusterTimeMs(),
      sizeBytes: state.sizeBytes,
      timeline: state.timelines.records[0]!,
      timelineSecret: state.timelines.secret,
    };
    // A restore rebuilds the change log, and must leave out what this member does.
    const { excluded: prefixes } = changeLog.options.settings;
    const excluded = state.clusterVersion >= clusterVersionBackupHistory ? { prefixes } : undefined;
    return {
      start,
      bytes: encodeSnapshot({ clusterId, memberId, metadata }, chunksWithoutTokenKey(chunks, excluded)),
      close,
    };
  }

  async #resume({ timelineId, index, term, entryHash }: FollowPosition): Promise<void> {
    const { state, stableLog, archiveFeed } = this.#node;
    if (timelineId !== state.timelines.id) throw outOfRange(index, "it belongs to another timeline");
    if (index > state.appliedIndex) throw outOfRange(index, `the log ends at entry ${state.appliedIndex}`);
    this.sentIndex = index;
    let entry = archiveFeed.entryAt(index);
    // Of an entry that arrived in a snapshot, only the term is known.
    const knownTerm = stableLog.term(index);
    if (entry === undefined) {
      const entries = await this.#readWal(index);
      entry = entries[0];
      this.#unsent = entries.slice(1);
    }
    if (entry === undefined && knownTerm === undefined) throw outOfRange(index, "it is no longer in the log");
    const isHashEqual = entry === undefined || entryHash === "" || entryHash === hashOf(entry);
    if ((entry?.term ?? knownTerm) !== term || !isHashEqual)
      throw outOfRange(index, "the log has a different entry at that index");
  }

  /** Reads entries that follow `sentIndex`. At least one must have been applied. */
  async #read(): Promise<void> {
    const { stableLog, clock } = this.#node;
    await yieldToEventLoop(clock);
    const from = this.sentIndex + 1;
    if (from < stableLog.firstIndex()) {
      this.#unsent = await this.#readWal(from);
      if (this.#unsent.length === 0) throw outOfRange(from, "it is no longer in the log");
      return;
    }
    // While a snapshot is being installed, the state is ahead of the log.
    if (stableLog.term(this.#node.appliedIndex) !== this.#node.state.position.term)
      throw outOfRange(from, "a snapshot from the leader has replaced it");
    this.#unsent = stableLog.entries(from, this.#node.appliedIndex + 1, BATCH_BYTES_MAX);
    const wal = this.#wal;
    this.#wal = undefined;
    await wal?.return();
  }

  /** Returns entries that start at `from`, or none if the WAL lacks that entry. */
  async #readWal(from: number): Promise<readonly Entry[]> {
    const node = this.#node;
    // An earlier pass may have ended before the entry was written.
    const continued = await this.#wal?.next();
    if (continued?.done === false) return continued.value;
    this.#wal = node.committedLog.readCommitted(
      from,
      ({ index, term }) => index <= node.appliedIndex && node.stableLog.term(index) === term,
    );
    const first = await this.#wal.next();
    return first.done === true ? [] : first.value;
  }

  #takeEntries(lastIndex: number): FollowResponse {
    const taken = this.#unsent.slice(0, lastIndex - this.sentIndex);
    this.#unsent = this.#unsent.slice(taken.length);
    const last = taken.at(-1)!;
    this.sentIndex = last.index;
    const timesMs = this.#node.archiveFeed.timesOf(taken);
    const entries = taken.map((entry, at) => {
      const { index, term, type } = entry;
      return { index, term, type, data: dataWithoutTokenKey(entry), timeMs: timesMs[at]! };
    });
    return { kind: "entries", entries, position: this.#positionOf(last, last) };
  }

  #positionOf({ index, term }: Pick<Entry, "index" | "term">, entry: Entry | undefined): FollowPosition {
    const timelineId = this.#node.state.timelines.id;
    return { timelineId, index, term, entryHash: entry === undefined ? "" : hashOf(entry) };
  }
}

function hashOf(entry: Entry): string {
  const digest = createDigest();
  digest.update(dataWithoutTokenKey(entry));
  return asBuffer(digest.finish()).toString("hex");
}

function unavailable(reason: string): StatusError {
  return new StatusError(grpcCode.unavailable, `etcdserver: this member cannot be archived: ${reason}`);
}

function outOfRange(index: number, reason: string): StatusError {
  return new StatusError(
    grpcCode.outOfRange,
    `etcdserver: cannot continue the archive at log entry ${index}: ${reason}; use another member, or request a new base`,
  );
}
