/** Holds the state machine of an archive replay: in memory while it is small, and in a temporary RocksDB afterwards. */

import type { Clock } from "../../../lib/clock.ts";
import { UsageError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { silentLogger } from "../../../lib/logger.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { createMemberState, type MemberState } from "../../bootstrap/index.ts";
import { availableMemory, memoryBudgetOf } from "../../config/index.ts";
import { replayLog, snapshotSizeCheck } from "../../node/index.ts";
import type { Entry } from "../../raft/index.ts";
import { decodeStateChunk, type LogPosition, type StateMachine } from "../../state/index.ts";
import { assertRocksModule, type EngineKind } from "../../storage/index.ts";
import type { MaybeAsyncIterable } from "../../util/maybe-promise.ts";
import { createScratchDirectory, type ScratchDirectory } from "../../util/scratch-directory.ts";
import { cannotCreate } from "../save.ts";

export interface ScratchOptions {
  readonly clock: Clock;
  /**
   * The directory in which a temporary RocksDB is created if the state becomes large. Without it, nothing is written to disk. Old versions
   * are then dropped instead, so only the last batch of entries and the final state can be read.
   */
  readonly scratchParent: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** The size, as the quota counts it, above which the state moves to RocksDB. Default: `limits.replayMemoryBytes`. */
  readonly memoryBytes?: number;
  /** Rejects if RocksDB cannot be used. By default, it loads the module. */
  readonly assertRocks?: () => Promise<void>;
}

/** A state machine that no member runs. Call `load` first, and `close` in any case. */
export class ScratchState {
  readonly #options: ScratchOptions;
  readonly #onState: ((state: StateMachine) => Promise<void>) | undefined;
  readonly #loadableBytes: number;
  readonly #memoryBytes: number;
  #opened: MemberState | undefined;
  #directory: ScratchDirectory | undefined;
  #failure: Error | undefined;
  #hasRocks: Promise<boolean> | undefined;
  /** The size of the state after its old versions were last dropped. */
  #liveBytes = 0;

  /** @param onState - Called with each state machine before anything is loaded into it. */
  constructor(options: ScratchOptions, onState?: (state: StateMachine) => Promise<void>) {
    this.#options = options;
    this.#onState = onState;
    const { storeBytes, loadableBytes } = memoryBudgetOf("memory", availableMemory());
    this.#loadableBytes = loadableBytes;
    this.#memoryBytes = options.memoryBytes ?? Math.min(limits.replayMemoryBytes, storeBytes / 2);
  }

  /** The current state machine. `apply` can replace it. */
  get state(): StateMachine {
    return this.#opened!.state;
  }

  /** Loads a snapshot. The first chunks are buffered until it is known whether the snapshot is small. */
  async load(chunks: AsyncIterable<Uint8Array>, position: LogPosition): Promise<void> {
    const rest = chunks[Symbol.asyncIterator]();
    const head: Uint8Array[] = [];
    let sizeBytes = 0;
    const count = snapshotSizeCheck((totalBytes) => {
      sizeBytes = totalBytes;
    });
    let headBytes = 0;
    while (Math.max(sizeBytes, headBytes) <= this.#memoryBytes) {
      const next = await rest.next();
      if (next.done === true) return await this.#restore("memory", head, position);
      head.push(next.value);
      headBytes += next.value.length;
      count(decodeStateChunk(next.value));
    }
    async function* all(): AsyncGenerator<Uint8Array> {
      while (head.length > 0) yield head.shift()!;
      yield* { [Symbol.asyncIterator]: () => rest };
    }
    await this.#restore((await this.#canUseRocks()) ? "rocksdb" : "memory", all(), position);
  }

  /**
   * Applies the next entries, and waits until the memory that they have freed or filled is released.
   * @throws UsageError if the state needs RocksDB, which is not installed.
   */
  async apply(entries: readonly Entry[]): Promise<void> {
    const { state, durable } = this.#opened!;
    if (
      this.#options.scratchParent === undefined &&
      state.sizeBytes > this.#liveBytes * 1.25 + this.#memoryBytes
    ) {
      state.store.dropOldVersions();
      await state.store.compactionFinished();
      this.#liveBytes = state.sizeBytes;
    }
    await replayLog({ state, entries, clock: this.#options.clock, log: silentLogger });
    durable?.scheduleWrite();
    await state.store.compactionFinished();
    this.assertIntact();
    if (durable !== undefined || state.sizeBytes <= this.#memoryBytes) return;
    if (!(await this.#canUseRocks())) return this.#assertFits(state.sizeBytes);
    const snapshot = state.openSnapshot();
    try {
      await this.#restore("rocksdb", snapshot.chunks, state.position);
    } finally {
      snapshot.close();
    }
  }

  /** Throws if the replay is cancelled, or if RocksDB has reported a failure. */
  assertIntact(): void {
    this.#options.signal?.throwIfAborted();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async close(): Promise<void> {
    try {
      await this.#opened?.close(false);
    } finally {
      await this.#directory?.remove();
    }
  }

  async #restore(
    kind: EngineKind,
    chunks: MaybeAsyncIterable<Uint8Array>,
    position: LogPosition,
  ): Promise<void> {
    this.#opened = await createMemberState({
      kind,
      path: kind === "rocksdb" ? await this.#newScratchPath() : "",
      cacheSizeBytes: limits.storageCacheBytesMin,
      clock: this.#options.clock,
      onFailure: (error) => {
        this.#failure ??= error;
      },
    });
    await this.#onState?.(this.state);
    const restore = this.state.beginRestore(
      kind === "memory" ? snapshotSizeCheck((sizeBytes) => this.#assertFits(sizeBytes)) : undefined,
    );
    for await (const chunk of chunks) {
      this.assertIntact();
      await restore.load(chunk);
    }
    await restore.prepare();
    restore.finish(position);
    await this.#opened.durable?.sync();
  }

  async #newScratchPath(): Promise<string> {
    const { scratchParent } = this.#options;
    this.#directory = await createScratchDirectory(scratchParent!).catch((error: unknown) => {
      throw cannotCreate(`a temporary directory in ${scratchParent}`, error);
    });
    return this.#directory.path;
  }

  #canUseRocks(): Promise<boolean> {
    if (this.#options.scratchParent === undefined) return Promise.resolve(false);
    this.#hasRocks ??= (this.#options.assertRocks ?? assertRocksModule)().then(
      () => true,
      () => false,
    );
    return this.#hasRocks;
  }

  #assertFits(sizeBytes: number): void {
    if (sizeBytes <= this.#loadableBytes) return;
    throw new UsageError(
      `the archived data does not fit in memory: it is at least ${sizeBytes} bytes, and the limit is ${this.#loadableBytes}`,
      this.#options.scratchParent === undefined
        ? `Raise the limit with NODE_OPTIONS=--max-old-space-size=MIB, or read the keys from the result of "${commandText("archive restore", ["--output", "FILE"])}".`
        : "Install the module rocksdb-native next to MetaStore, so that the data can be kept on disk, or use a host with more memory.",
    );
  }
}
