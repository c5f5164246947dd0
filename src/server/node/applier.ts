import type { MaybePromise } from "../../lib/async/maybe-promise.ts";
import type { Clock } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import type { Log } from "../../lib/logger.ts";
import { hasOnlyCurrentKeys } from "../mvcc/index.ts";
import { type ConfChange, type Entry, entryType } from "../raft/index.ts";
import {
  type Command,
  type CommandId,
  type DedupVerdict,
  decodeCommandEntry,
  decodeConfChangeEntry,
  decodeMemberChange,
  type ProposedCommand,
  type StateMachine,
  sequenceReader,
} from "../state/index.ts";
import type { EngineLoader, PrefetchRequest } from "../storage/index.ts";
import type { NodeObserver } from "./types.ts";

/** Commands are gathered until they name so many keys: what does not fit in memory would be gathered again and again. */
const BATCH_PREFETCH_MAX = 512;

/** Commands that are loaded for together. */
interface Batch {
  /** In step with the entries from which they come. */
  readonly commands: readonly (ProposedCommand | undefined)[];
  readonly prefetches: readonly PrefetchRequest[];
  /** In step with the commands: how many of the wants are theirs and of those before them. */
  readonly prefetchEnds: readonly number[];
}

/** What the applier needs of the member, and tells it. */
export interface ApplierSink {
  /** Returns whether the proposal that is pending under `sequence` has exactly the bytes `data`. */
  matches(sequence: number, data: Uint8Array): boolean;
  /** What was proposed in this run under that sequence number, where it is still at hand. */
  cachedCommand(sequence: number): ProposedCommand | undefined;
  /** What another member has proposed here, where it is still at hand: by the bytes of its entry. */
  takeForwardedCommand(data: Uint8Array): ProposedCommand | undefined;
  /** The proposal of this run with that sequence number was answered by the log. */
  resolve(sequence: number, result: unknown): void;
  reject(sequence: number, error: Error): void;
  /** Installs the change in raft; with node id 0 when the state refused it. */
  confChange(change: ConfChange): void;
  /** The members are others than before. */
  membersChanged(): void;
  /** An entry without content: the first of a term (or a membership change that raft refused). */
  emptyEntry(entry: Entry): void;
  leaseGranted(ttlSeconds: number): void;
  leaseRevoked(id: bigint): void;
  /** A later run of this member has written to the log: nothing of this one is applied any more. */
  outdated(): void;
  /** Where the state loads: some of the entries have been applied, and the state stands behind them. */
  applied(): void;
}

/**
 * Applies committed entries to the state, in order, each once, and answers the proposals of this run. A refusal by
 * the state is an answer; anything else that is thrown must end the member, for it would let members diverge.
 */
export class Applier {
  readonly #state: StateMachine;
  readonly #clock: Clock;
  readonly #log: Log;
  #incarnation: Omit<CommandId, "sequence">;
  /** The sequence number of an entry that this run has proposed; 0 for any other. */
  #ownSequence: (entry: Uint8Array) => number;
  readonly #slowMs: number;
  readonly #observer: NodeObserver | undefined;
  readonly #sink: ApplierSink;
  #isStopped = false;
  /** For metrics. */
  slowTotal = 0;

  constructor(options: {
    readonly state: StateMachine;
    readonly clock: Clock;
    readonly log: Log;
    /** Tells the commands of this run from those of others, whose waiters are not here. */
    readonly incarnation: Omit<CommandId, "sequence">;
    readonly slowMs: number;
    readonly observer: NodeObserver | undefined;
    readonly sink: ApplierSink;
  }) {
    this.#state = options.state;
    this.#clock = options.clock;
    this.#log = options.log;
    this.#incarnation = options.incarnation;
    this.#ownSequence = sequenceReader(options.incarnation);
    this.#slowMs = options.slowMs;
    this.#observer = options.observer;
    this.#sink = options.sink;
  }

  /** Commands are proposed under another run from now on. */
  beginIncarnation(incarnation: Omit<CommandId, "sequence">): void {
    this.#incarnation = incarnation;
    this.#ownSequence = sequenceReader(incarnation);
  }

  /**
   * A promise where the state has to load what the commands touch, or one of them takes many turns; the next call waits for
   * it.
   */
  applyEntries(entries: readonly Entry[]): MaybePromise<void> {
    const { loader } = this.#state;
    return loader === undefined
      ? this.#applyNow(entries, undefined)
      : this.#applyWithPrefetch(loader, entries);
  }

  /** `commands`: those of the entries where they have been decoded, in step with them. `isLoaded`: as for StateMachine.apply. */
  #applyNow(
    entries: readonly Entry[],
    commands: readonly (ProposedCommand | undefined)[] | undefined,
    isLoaded = true,
  ): MaybePromise<void> {
    let nowMs = this.#clock.nowMs();
    this.#state.lessor.observe(nowMs);
    for (const [i, entry] of entries.entries()) {
      const endMs = this.#applyEntry(entry, commands?.[i], nowMs, isLoaded);
      if (endMs instanceof Promise) return this.#applyRemaining(endMs, entries, i);
      nowMs = endMs;
    }
  }

  /** Goes on when the entry at `at` has ended. */
  async #applyRemaining(ended: Promise<unknown>, entries: readonly Entry[], at: number): Promise<void> {
    await ended;
    const rest = entries.slice(at + 1);
    if (this.#isStopped || rest.length === 0) return;
    const { loader } = this.#state;
    if (loader === undefined) await this.#applyNow(rest, undefined);
    // What was loaded for the rest is gone.
    else await this.#applyWithPrefetch(loader, rest);
  }

  /**
   * Commands that touch single keys are loaded for and applied together, as many as fit in memory. One that reads ranges is
   * alone: what it will find depends on those before it.
   */
  async #applyWithPrefetch(loader: EngineLoader, entries: readonly Entry[]): Promise<void> {
    for (let at = 0; at < entries.length && !this.#isStopped; ) {
      const batch = this.#batchFrom(entries, at);
      const startMs = this.#clock.nowMs();
      const loaded = await this.#prefetch(loader, batch);
      if (batch.prefetches.length > 0) this.#observer?.loaded(this.#clock.nowMs() - startMs);
      if (this.#isStopped) return;
      // A single transaction may touch more than fits.
      const count = Math.max(1, loaded);
      await this.#applyNow(entries.slice(at, at + count), batch.commands, loaded > 0);
      at += count;
      this.#sink.applied();
    }
  }

  #batchFrom(entries: readonly Entry[], from: number): Batch {
    const commands: (ProposedCommand | undefined)[] = [];
    const prefetches: PrefetchRequest[] = [];
    const prefetchEnds: number[] = [];
    for (let at = from; at < entries.length && prefetches.length < BATCH_PREFETCH_MAX; at++) {
      const proposed = this.#commandOf(entries[at] as Entry);
      const requests =
        proposed === undefined
          ? []
          : this.#state.prefetchRequests(proposed.command, this.#isOurs(proposed.id));
      const isAlone =
        !hasOnlyCurrentKeys(requests) ||
        (proposed !== undefined && this.#state.isAppliedInSlices(proposed.command));
      if (isAlone && at > from) break;
      commands.push(proposed);
      for (const request of requests) prefetches.push(request);
      prefetchEnds.push(prefetches.length);
      // What the commands behind it touch depends on the version.
      if (isAlone || proposed?.command.kind === "clusterVersion") break;
    }
    return { commands, prefetches, prefetchEnds };
  }

  /**
   * For how many of the commands all is loaded, from the first on. A transaction may turn out to be refused by the number of
   * keys alone: then nothing else of it is loaded.
   */
  async #prefetch(loader: EngineLoader, { commands, prefetches, prefetchEnds }: Batch): Promise<number> {
    if (prefetches.length === 0) return commands.length;
    const counts = prefetches.filter(({ kind }) => kind === "count");
    if (counts.length > 0) {
      await loader.load(counts);
      if (!commands.every((each) => each === undefined || this.#state.isWithinKeyLimit(each.command)))
        return commands.length;
    }
    const loaded = await loader.load(prefetches);
    if (loaded === prefetches.length) return commands.length;
    const count = prefetchEnds.findIndex((upTo) => upTo > loaded);
    // What the state asks first.
    if (count === 0) await loader.load(counts);
    return count;
  }

  /** Nothing is applied any more. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Begun at `startMs`; answers when it ended, which is when the next one begins. */
  #applyEntry(
    entry: Entry,
    decoded: ProposedCommand | undefined,
    startMs: number,
    isLoaded: boolean,
  ): MaybePromise<number> {
    this.#state.beginEntry(entry);
    if (entry.type !== entryType.normal) {
      const change = entry.type === entryType.confChange ? decodeConfChangeEntry(entry.data) : undefined;
      if (change === undefined) this.#logMalformed(entry);
      else this.#applyConfChange(change, entry.data);
      return this.#clock.nowMs();
    }
    const proposed = decoded ?? this.#commandOf(entry);
    if (proposed === undefined) {
      if (entry.data.length === 0) this.#sink.emptyEntry(entry);
      else this.#logMalformed(entry);
      return this.#clock.nowMs();
    }
    const { id, command, caller } = proposed;
    const verdict = this.#state.recordCommandId(id);
    if (verdict !== "first") {
      this.#skipCommand(id, verdict);
      return this.#clock.nowMs();
    }
    const succeeded = this.#applyCommand(command, caller, this.#pendingSequence(id, entry.data), isLoaded);
    return succeeded instanceof Promise
      ? succeeded.then((hasSucceeded) => this.#recordApplied(entry, command, hasSucceeded, startMs))
      : this.#recordApplied(entry, command, succeeded, startMs);
  }

  /** Who still waits has lost the answer to a snapshot, or proposes under a run that is over. */
  #skipCommand(id: CommandId, verdict: Exclude<DedupVerdict, "first">): void {
    if (!this.#isOurs(id)) return;
    if (verdict === "outdated") this.#sink.outdated();
    else this.#sink.reject(id.sequence, new RequestError("timeoutLeaderFailed"));
  }

  /** It changes nothing, on every member alike (state/decode-entry.ts). */
  #logMalformed({ index, term, type, data }: Entry): void {
    this.#log.error("the log has an entry that no version can have written; it changes nothing", {
      index,
      term,
      type,
      sizeBytes: data.length,
    });
  }

  #recordApplied(entry: Entry, { kind }: Command, succeeded: boolean, startMs: number): number {
    const endMs = this.#clock.nowMs();
    this.#observer?.applied(kind, succeeded, endMs - startMs);
    if (endMs - startMs > this.#slowMs) {
      this.slowTotal++;
      this.#log.warn("apply request took too long", { kind, index: entry.index, tookMs: endMs - startMs });
    }
    return endMs;
  }

  #applyConfChange(change: ConfChange, data: Uint8Array): void {
    const { id } = decodeMemberChange(change.context);
    const sequence = this.#pendingSequence(id, data);
    // It has a number among the commands of its run, and raft sees to it that it comes once.
    if (id.proposer !== 0n) this.#state.recordCommandId(id);
    try {
      this.#state.applyConfChange(change);
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      this.#sink.confChange({ ...change, nodeId: 0n });
      if (sequence > 0) this.#sink.reject(sequence, error);
      return;
    }
    this.#sink.confChange(change);
    this.#sink.membersChanged();
    if (sequence > 0) this.#sink.resolve(sequence, this.#state.membership.list());
  }

  /** The command of an entry, if it holds one that means something. One that this member has proposed need not be decoded again. */
  #commandOf({ type, data }: Entry): ProposedCommand | undefined {
    if (type !== entryType.normal || data.length === 0) return undefined;
    const sequence = this.#ownSequence(data);
    const isPending = sequence > 0 && this.#sink.matches(sequence, data);
    const cached = isPending ? this.#sink.cachedCommand(sequence) : this.#sink.takeForwardedCommand(data);
    return cached ?? decodeCommandEntry(data);
  }

  /** False: the state refused the command. `sequence` is 0 if no caller on this member waits for it. */
  #applyCommand(
    command: Command,
    caller: ProposedCommand["caller"],
    sequence: number,
    isLoaded: boolean,
  ): MaybePromise<boolean> {
    let result: unknown;
    try {
      result = this.#state.apply(command, sequence > 0, isLoaded, caller);
    } catch (error) {
      return this.#rejectProposal(sequence, error);
    }
    return result instanceof Promise
      ? result.then(
          (value) => this.#resolveProposal(command, sequence, value),
          (error: unknown) => this.#rejectProposal(sequence, error),
        )
      : this.#resolveProposal(command, sequence, result);
  }

  /** What is the same on every member is an answer. */
  #rejectProposal(sequence: number, error: unknown): false {
    if (!(error instanceof RequestError) || error.kind !== "request") throw error;
    if (sequence > 0) this.#sink.reject(sequence, error);
    return false;
  }

  #resolveProposal(command: Command, sequence: number, result: unknown): true {
    if (command.kind === "leaseRevoke") this.#sink.leaseRevoked(command.request.id);
    else if (command.kind === "leaseGrant") this.#sink.leaseGranted(command.ttl);
    if (sequence > 0) this.#sink.resolve(sequence, result);
    return true;
  }

  /**
   * Returns the sequence number of the pending proposal that the entry contains, or 0. The id alone is not enough: a process that
   * was reverted to an earlier memory snapshot uses ids again for different commands.
   */
  #pendingSequence(id: CommandId, data: Uint8Array): number {
    return this.#isOurs(id) && this.#sink.matches(id.sequence, data) ? id.sequence : 0;
  }

  #isOurs(id: CommandId): boolean {
    return id.incarnationId === this.#incarnation.incarnationId && id.proposer === this.#incarnation.proposer;
  }
}
