/** Wrappers around a member's WAL and state machine that report to the invariant checks. */

import { RequestError } from "../../../src/lib/errors.ts";
import type { Caller } from "../../../src/server/auth/index.ts";
import type { Lessor } from "../../../src/server/lease/index.ts";
import type { Store } from "../../../src/server/mvcc/index.ts";
import type { MemberWal } from "../../../src/server/node/index.ts";
import type { SnapshotMetadata } from "../../../src/server/raft/index.ts";
import {
  type Command,
  type LogPosition,
  type Origin,
  StateMachine,
  type StateRestore,
} from "../../../src/server/state/index.ts";
import type { PrefetchRequest } from "../../../src/server/storage/index.ts";
import type { EventLoopMeter } from "../invariants/event-loop-meter.ts";
import type { GoldenHistory } from "../invariants/golden-history.ts";
import { readDuringRestore } from "../invariants/overtaken-reads.ts";
import type { RaftInvariants } from "../invariants/raft-invariants.ts";
import type { ViolationRecorder } from "../invariants/violation.ts";
import { hashText, hashValue } from "../random.ts";

export interface Observers {
  readonly invariants: RaftInvariants;
  readonly golden: GoldenHistory;
  readonly violationRecorder: ViolationRecorder;
}

/** Wraps the WAL and reports submitted and durable writes to the invariant checks. */
export class ObservedLog implements MemberWal {
  readonly #inner: MemberWal;
  readonly #id: bigint;
  readonly #observers: Observers;
  lastSnapshot: SnapshotMetadata | undefined;

  constructor(inner: MemberWal, id: bigint, observers: Observers) {
    this.#inner = inner;
    this.#id = id;
    this.#observers = observers;
  }

  append(batch: Parameters<MemberWal["append"]>[0], done: () => void): void {
    const { invariants, violationRecorder } = this.#observers;
    violationRecorder.guard(() => invariants.writes(this.#id, batch));
    this.#inner.append(batch, () => {
      violationRecorder.guard(() => invariants.durable(this.#id, batch));
      done();
    });
  }

  async appendSnapshotRecord(metadata: SnapshotMetadata): Promise<void> {
    const { invariants, violationRecorder } = this.#observers;
    violationRecorder.guard(() => invariants.installs(this.#id, metadata));
    await this.#inner.appendSnapshotRecord(metadata);
    this.lastSnapshot = metadata;
  }

  release(index: number): void {
    this.#inner.release(index);
  }

  waitUntilReleased(): Promise<void> {
    return this.#inner.waitUntilReleased();
  }

  startSegment(): Promise<number> {
    return this.#inner.startSegment();
  }
}

/**
 * A state machine that reports a hash of each entry's apply result, revisions and lease state to the
 * invariant checks.
 */
export class ObservedState extends StateMachine {
  readonly #id: bigint;
  readonly #eventLoop: EventLoopMeter;
  observers: Observers;
  /** The index of the next entry to report. It is undefined during the offline replay of a forced recovery. */
  #next: number | undefined;

  constructor(store: Store, lessor: Lessor, id: bigint, observers: Observers, eventLoop: EventLoopMeter) {
    super(store, lessor);
    this.#eventLoop = eventLoop;
    this.#id = id;
    this.observers = observers;
  }

  startAt(index: number): void {
    this.#next = index + 1;
  }

  /**
   * Reports all entries up to `index` as applied. This covers entries that never reach `apply()`:
   * non-commands and duplicates.
   */
  reached(index: number): void {
    while (this.#next !== undefined && this.#next <= index) this.#applied(0);
  }

  override beginEntry(place: LogPosition): void {
    this.reached(place.index - 1);
    super.beginEntry(place);
  }

  /**
   * Prefetches for the full result even if no client waits for it, because the results of all members are
   * compared.
   */
  override prefetchRequests(command: Command): readonly PrefetchRequest[] {
    return super.prefetchRequests(command);
  }

  override apply(
    command: Command,
    _isAwaited?: boolean,
    isLoaded?: boolean,
    caller?: Caller,
    origin?: Origin,
  ): unknown {
    this.#eventLoop.commandBegins();
    const from = this.store.currentRevision;
    try {
      const result = super.apply(command, true, isLoaded, caller, origin);
      const to = this.store.currentRevision;
      if (command.kind === "beginTimeline" && to !== from) {
        const { golden, violationRecorder } = this.observers;
        violationRecorder.guard(() => golden.jumped(this.#id, { from, to }));
      }
      if (result instanceof Promise) return result.then((value) => this.#recordResult(value));
      return this.#recordResult(result);
    } catch (error) {
      if (error instanceof RequestError) this.#recordResult(error.code);
      throw error;
    }
  }

  override release(): void {
    readDuringRestore(this.store, this.observers);
    super.release();
  }

  override beginRestore(): StateRestore {
    const restore = super.beginRestore();
    const finish: StateRestore["finish"] = (place) => {
      readDuringRestore(this.store, this.observers);
      restore.finish(place);
    };
    return { ...restore, finish };
  }

  #recordResult<T>(result: T): T {
    const { store, lessor } = this;
    const rest = `${store.currentRevision} ${store.compactRevision} ${lessor.leaseTimeMs} ${lessor.size}`;
    this.#applied(hashValue(result, hashText(rest)));
    return result;
  }

  #applied(result: number): void {
    if (this.#next === undefined) return;
    const { invariants, violationRecorder } = this.observers;
    const index = this.#next++;
    violationRecorder.guard(() => invariants.applies(this.#id, index, result));
  }
}
