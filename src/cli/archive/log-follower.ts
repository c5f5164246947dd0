/** Follows the cluster's log for one chain, and writes it to the spool as segments. */

import type { ArchivedEntry, FollowResponse } from "../../codec/index.ts";
import { assert } from "../../lib/assert.ts";
import { errorCode } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { ArchiverContext } from "./archiver-context.ts";
import { encodeEntries, sealObject } from "./format.ts";
import type { ChainState, Spool, SpooledChain } from "./spool.ts";

/** The longest interval between checkpoints. They are more frequent than segments, so that a silent member is noticed. */
const CHECKPOINT_INTERVAL_MS_MAX = 1_000;
/** The time by which a checkpoint may be late before another member is tried. It doubles while no member responds. */
const SILENCE_MS_MIN = 2_000;
const SILENCE_MS_MAX = 32_000;
/** The cost of an entry besides its data, in memory and during a replay. */
export const ENTRY_OVERHEAD_BYTES = 256;

export class LogFollower {
  /** True while the members reject the position. A member that is unreachable at the moment may still accept it. */
  isRejected = false;
  /** True if the chain's directory has disappeared from the spool. */
  isSpoolLost = false;
  /** Number of checkpoints that have arrived. */
  checkpoints = 0;
  /** True once everything that was received is in the spool, after `stop`. */
  isFinished = false;
  /** The state after the last event, which is ahead of the spool's. */
  received: ChainState;
  readonly #context: ArchiverContext;
  readonly #spool: Spool;
  readonly #chain: SpooledChain;
  readonly #stopped = new AbortController();
  #entries: ArchivedEntry[] = [];
  #entriesBytes = 0;
  #isFlushDue = false;

  constructor(context: ArchiverContext, spool: Spool, chain: SpooledChain) {
    this.#context = context;
    this.#spool = spool;
    this.#chain = chain;
    this.received = chain.state!;
  }

  get isStopped(): boolean {
    return this.#stopped.signal.aborted;
  }

  /** Runs until `stop` is called and the spool has everything. Rejects if `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const reading = this.#context.spawn(this.#read(this.#stopped.signal), this.#stopped.signal);
    try {
      while (!this.isSpoolLost && !(this.isStopped && this.received === this.#chain.state)) {
        await this.#context.until(() => this.#isFlushDue || this.isStopped || this.#isBufferFull, signal);
        this.#isFlushDue = false;
        await this.#writeSegment(signal);
      }
    } finally {
      this.stop();
      await reading;
    }
    this.isFinished = true;
    this.#context.notify();
  }

  /** Makes the follower write what it has received. */
  flush(): void {
    this.#isFlushDue = true;
    this.#context.notify();
  }

  stop(): void {
    this.#stopped.abort();
    this.#context.notify();
  }

  get #isBufferFull(): boolean {
    return this.#entriesBytes >= this.#context.objectBytes;
  }

  async #read(signal: AbortSignal): Promise<void> {
    const context = this.#context;
    const { follow, intervalMs } = context.options;
    const checkpointIntervalMs = Math.max(
      limits.checkpointMsMin,
      Math.min(Math.floor(intervalMs / 5), CHECKPOINT_INTERVAL_MS_MAX),
    );
    for (let failures = 0, timeoutMs = SILENCE_MS_MIN; ; failures++) {
      try {
        const request = { position: this.received.position, checkpointIntervalMs };
        for await (const event of follow(request, { timeoutMs, signal })) {
          signal.throwIfAborted();
          this.#onEvent(event);
          failures = 0;
          timeoutMs = SILENCE_MS_MIN;
          // This applies backpressure. The member drops a reader that falls too far behind.
          if (this.#isBufferFull) await context.until(() => !this.#isBufferFull, signal);
        }
      } catch (error) {
        signal.throwIfAborted();
        this.isRejected ||= errorCode(error) === "OUT_OF_RANGE";
        if (errorCode(error) === "DEADLINE_EXCEEDED" && failures > 0)
          timeoutMs = Math.min(2 * timeoutMs, SILENCE_MS_MAX);
        context.onError("follow", error);
        context.notify();
      }
      await context.backOff(failures, signal, CHECKPOINT_INTERVAL_MS_MAX);
    }
  }

  #onEvent(event: FollowResponse): void {
    const { position, replayBytes } = this.received;
    if (event.kind === "entries") {
      const { entries } = event;
      const isContiguous = entries.every(({ index }, at) => index === position.index + 1 + at);
      assert(
        isContiguous && event.position.index === position.index + entries.length,
        `the member has sent entries that do not follow entry ${position.index}`,
      );
      const bytes = entries.reduce((sum, { data }) => sum + data.length + ENTRY_OVERHEAD_BYTES, 0);
      for (const entry of entries) this.#entries.push(entry);
      this.#entriesBytes += bytes;
      this.received = { ...this.received, position: event.position, replayBytes: replayBytes + bytes };
    } else {
      assert(
        event.kind === "checkpoint" && event.index === position.index,
        `the member has sent an unexpected ${event.kind} event after entry ${position.index}`,
      );
      const { index, revision, timeMs } = event;
      this.received = { ...this.received, point: { index, term: position.term, revision, timeMs } };
      this.checkpoints++;
    }
    this.isRejected = false;
    this.#context.hasWorked.cluster = true;
    this.#context.onSuccess("follow");
    this.#context.notify();
  }

  async #writeSegment(signal: AbortSignal): Promise<void> {
    const context = this.#context;
    const chain = this.#chain;
    const { spoolBytesMax, spoolPath, encryption } = context.options;
    // A chain without a backlog may exceed the limit by one segment, so that another chain's backlog cannot stall it.
    const hasSpace = () => this.#spool.sizeBytes < spoolBytesMax || chain.queue.length === 0;
    if (!hasSpace()) {
      context.onError(
        "spool",
        new Error(`${spoolPath} has reached --spool-limit, so the log is not read further`),
      );
      await context.until(hasSpace, signal);
    }
    const { received } = this;
    if (received === chain.state) return;
    const entries = this.#entries;
    this.#entries = [];
    this.#entriesBytes = 0;
    context.notify();
    const { previous } = chain.state!;
    const firstIndex = chain.state!.position.index + 1;
    const name = {
      kind: "segment",
      firstIndex,
      lastIndex: received.position.index,
      point: received.point,
    } as const;
    const object =
      entries.length === 0
        ? undefined
        : await sealObject({ folder: chain.folder, name, previous }, encodeEntries(entries), encryption);
    const state = { ...received, previous: object?.digest ?? previous };
    await context.retry("spool", signal, () =>
      chain.append(object, state).catch((error) => {
        if (errorCode(error) !== "ENOENT") throw error;
        this.isSpoolLost = true;
      }),
    );
    if (this.received === received) this.received = state;
    context.notify();
  }
}
