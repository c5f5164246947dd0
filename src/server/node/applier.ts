/**
 * Applies committed log entries to the state machine and completes the proposals that this member has made.
 * This is the last step of a write: the Raft loop calls `Applier.applyEntries`, and the result goes to
 * `PendingProposals.resolve`.
 */

import type { Clock } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import { doublingBounds, type Histogram, noMetrics, type Series } from "../../lib/metrics/metrics.ts";
import { hasOnlyCurrentKeys } from "../mvcc/index.ts";
import { type ConfChange, type Entry, entryType } from "../raft/index.ts";
import {
  type Command,
  type CommandId,
  type CommandKind,
  commandKinds,
  type DedupVerdict,
  decodeCommandEntry,
  decodeConfChangeEntry,
  decodeMemberChange,
  type ProposedCommand,
  type StateMachine,
  specOf,
} from "../state/index.ts";
import type { EngineLoader, PrefetchRequest } from "../storage/index.ts";
import type { MaybePromise } from "../util/maybe-promise.ts";
import type { MemberNode } from "./node.ts";

/**
 * Limits the size of a batch of log commands whose keys are loaded from disk together. No more commands are
 * added once the batch needs this many lookups.
 */
const BATCH_PREFETCH_MAX = 512;

/** The `op` labels of etcd_server_apply_duration_seconds that are not simply the capitalized kind of command. */
const operationNames: Partial<Record<CommandKind, string>> = {
  memberAttributes: "ClusterMemberAttrSet",
  clusterVersion: "ClusterVersionSet",
};

/**
 * Consecutive log commands whose keys are loaded from the disk engine together, before the commands are
 * applied.
 */
interface Batch {
  /** The decoded command of each entry, or undefined for an entry that has none. */
  readonly commands: readonly (ProposedCommand | undefined)[];
  readonly prefetches: readonly PrefetchRequest[];
  /**
   * For each command in the batch, the total number of disk reads that this command and the commands before it need.
   */
  readonly prefetchEnds: readonly number[];
}

/** What an offline replay has instead of a running member. */
type OfflineContext = Pick<MemberNode, "state" | "clock" | "log">;

/**
 * Applies committed entries in log order.
 *
 * If the state machine rejects a command, the rejection is that command's result. Any other exception is
 * fatal to the member, because continuing could make the members diverge.
 */
export class Applier {
  readonly #state: StateMachine;
  readonly #clock: Clock;
  readonly #log: Logger;
  /** Undefined in an offline replay, in which nothing waits for a result. */
  readonly #node: MemberNode | undefined;
  #isStopped = false;
  readonly slowTotal: Series;
  readonly #loadSeconds: Histogram;
  readonly #applySeconds = new Map<CommandKind, { succeeded: Histogram; failed: Histogram }>();

  constructor(context: MemberNode | OfflineContext) {
    this.#state = context.state;
    this.#clock = context.clock;
    this.#log = context.log;
    this.#node = "proposals" in context ? context : undefined;
    const metrics = this.#node?.metrics ?? noMetrics;
    metrics.gaugeFrom(
      "etcd_server_proposals_applied_total",
      "Index of the last Raft log entry that this member has applied.",
      () => this.#state.appliedIndex,
    );
    this.slowTotal = metrics.counter(
      "etcd_server_slow_apply_total",
      "Number of commands that took longer than --warning-apply-duration to apply.",
    );
    this.#loadSeconds = metrics.histogram(
      "metastore_apply_load_duration_seconds",
      "Time to prefetch the records for a batch of commands from disk before applying it, in seconds.",
      doublingBounds(0.0001, 18),
    );
    const applySeconds = metrics.histogramFamily(
      "etcd_server_apply_duration_seconds",
      "Time to apply one command to the state machine, in seconds.",
      ["version", "op", "success"],
      doublingBounds(0.0001, 20),
    );
    for (const kind of commandKinds) {
      const op = operationNames[kind] ?? kind.charAt(0).toUpperCase() + kind.slice(1);
      this.#applySeconds.set(kind, {
        succeeded: applySeconds({ version: "v3", op, success: "true" }),
        failed: applySeconds({ version: "v3", op, success: "false" }),
      });
    }
  }

  /**
   * Applies committed entries. Returns a promise if keys must be prefetched or if a command is applied over
   * several event-loop iterations. The caller must wait for that promise before calling again.
   */
  applyEntries(entries: readonly Entry[]): MaybePromise<void> {
    const { loader } = this.#state;
    return loader === undefined
      ? this.#applyNow(entries, undefined)
      : this.#applyWithPrefetch(loader, entries);
  }

  /**
   * Applies log entries in order. Unlike `applyEntries`, it does not first load their keys from disk.
   * @param commands - The command of each entry, if it is already decoded.
   * @param isLoaded - Whether the keys that the entries access are already in memory.
   */
  #applyNow(
    entries: readonly Entry[],
    commands: readonly (ProposedCommand | undefined)[] | undefined,
    isLoaded = true,
  ): MaybePromise<void> {
    let nowMs = this.#clock.nowMs();
    this.#state.lessor.observe(nowMs + this.#state.lessor.skippedMs);
    for (const [i, entry] of entries.entries()) {
      const endMs = this.#applyEntry(entry, commands?.[i], nowMs, isLoaded);
      if (endMs instanceof Promise) return this.#applyRemaining(endMs, entries, i);
      nowMs = endMs;
    }
  }

  /**
   * Waits until a log entry that is being applied asynchronously has finished, then applies the entries that
   * follow it.
   */
  async #applyRemaining(ended: Promise<unknown>, entries: readonly Entry[], at: number): Promise<void> {
    await ended;
    const rest = entries.slice(at + 1);
    if (this.#isStopped || rest.length === 0) return;
    const { loader } = this.#state;
    if (loader === undefined) await this.#applyNow(rest, undefined);
    // The keys that were prefetched for the remaining entries have been evicted.
    else await this.#applyWithPrefetch(loader, rest);
  }

  /**
   * Applies log entries in batches, loading each batch's keys from disk first. Commands that access single
   * keys share a batch, as many as fit in memory. A command that reads a range gets its own batch, because
   * its result depends on the commands before it.
   */
  async #applyWithPrefetch(loader: EngineLoader, entries: readonly Entry[]): Promise<void> {
    for (let at = 0; at < entries.length && !this.#isStopped;) {
      const batch = this.#batchFrom(entries, at);
      const startMs = this.#clock.nowMs();
      const loaded = await this.#prefetch(loader, batch);
      if (batch.prefetches.length > 0) this.#loadSeconds.observe((this.#clock.nowMs() - startMs) / 1e3);
      if (this.#isStopped) return;
      // A single transaction may access more than fits in memory, and must still be applied.
      const count = Math.max(1, loaded);
      await this.#applyNow(entries.slice(at, at + count), batch.commands, loaded > 0);
      at += count;
      this.#node?.durable?.scheduleWrite();
      this.#node?.reads.completeRoundIfApplied();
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
        (proposed !== undefined && this.#state.isAppliedAlone(proposed.command));
      if (isAlone && at > from) break;
      commands.push(proposed);
      for (const request of requests) prefetches.push(request);
      prefetchEnds.push(prefetches.length);
      if (isAlone) break;
    }
    return { commands, prefetches, prefetchEnds };
  }

  /**
   * Loads the keys that a batch of commands needs from disk. Returns how many commands at the start of the
   * batch can now be applied. Loading is skipped for a transaction that will be rejected for accessing too
   * many keys.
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
    // The state machine checks the key counts first, so they must be loaded even if nothing else fits.
    if (count === 0) await loader.load(counts);
    return count;
  }

  /** Stops applying entries. */
  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Applies one log entry and returns the time at which it finished. The caller reuses that time as the start
   * time of the next entry.
   */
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
      if (entry.data.length === 0) this.#node?.emptyEntryApplied(entry);
      else this.#logMalformed(entry);
      return this.#clock.nowMs();
    }
    const { id, command } = proposed;
    const verdict = specOf(command).hasId ? this.#state.recordCommandId(id) : "first";
    if (verdict !== "first") {
      this.#skipCommand(id, verdict);
      return this.#clock.nowMs();
    }
    const succeeded = this.#applyCommand(proposed, this.#pendingSequence(id, entry.data), isLoaded);
    return succeeded instanceof Promise
      ? succeeded.then((hasSucceeded) => this.#recordApplied(entry, command, hasSucceeded, startMs))
      : this.#recordApplied(entry, command, succeeded, startMs);
  }

  /**
   * Handles a committed command that must be skipped, because it is a duplicate or because the member that proposed
   * it has since restarted or been removed. A local request that still waits for a duplicate fails with a timeout
   * error, because its outcome is unknown.
   */
  #skipCommand(id: CommandId, verdict: Exclude<DedupVerdict, "first">): void {
    if (!this.#isOurs(id)) return;
    if (verdict === "outdated") this.#node?.proposer.beginIncarnation();
    else this.#node?.proposals.reject(id.sequence, new RequestError("timeoutLeaderFailed"));
  }

  /**
   * Logs an entry that cannot be decoded. Every member ignores such an entry (see `state/decode-entry.ts`).
   */
  #logMalformed({ index, term, type, data }: Entry): void {
    this.#log.error("ignoring a malformed log entry", {
      index,
      term,
      type,
      sizeBytes: data.length,
    });
  }

  #recordApplied(entry: Entry, { kind }: Command, succeeded: boolean, startMs: number): number {
    const endMs = this.#clock.nowMs();
    const seconds = this.#applySeconds.get(kind);
    (succeeded ? seconds?.succeeded : seconds?.failed)?.observe((endMs - startMs) / 1e3);
    if (this.#node !== undefined && endMs - startMs > this.#node.settings.slowApplyMs) {
      this.slowTotal.value++;
      this.#log.warn("apply request took too long", { kind, index: entry.index, tookMs: endMs - startMs });
    }
    return endMs;
  }

  #applyConfChange(change: ConfChange, data: Uint8Array): void {
    const { id } = decodeMemberChange(change.context);
    const sequence = this.#pendingSequence(id, data);
    // The change uses up a sequence number of its incarnation. Raft never delivers it twice, so the verdict
    // is not needed.
    if (id.proposer !== 0n) this.#state.recordCommandId(id);
    try {
      this.#state.applyConfChange(change);
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      // Raft ignores a change with node id 0, and then accepts the next change.
      this.#node?.raft.applyConfChange({ ...change, nodeId: 0n });
      if (sequence > 0) this.#node?.proposals.reject(sequence, error);
      return;
    }
    this.#node?.raft.applyConfChange(change);
    this.#node?.membersChanged();
    if (sequence > 0) this.#node?.proposals.resolve(sequence, this.#state.membership.list());
  }

  /**
   * Returns the command in an entry, or undefined if it holds no valid command. Uses a cached copy if
   * possible, to avoid decoding.
   */
  #commandOf({ type, data }: Entry): ProposedCommand | undefined {
    if (type !== entryType.normal || data.length === 0) return undefined;
    if (this.#node === undefined) return decodeCommandEntry(data);
    const { proposer, proposals, forwarded } = this.#node;
    const sequence = proposer.sequenceOf(data);
    const isPending = sequence > 0 && proposals.matches(sequence, data);
    const cached = isPending ? proposals.cachedCommand(sequence) : forwarded.take(data);
    return cached ?? decodeCommandEntry(data);
  }

  /**
   * Applies a command to the state machine, and returns false if the state machine rejected it.
   * @param sequence - Identifies the local proposal that waits for the result, or 0 if there is none.
   */
  #applyCommand(
    { command, caller, origin, writtenBytesMax }: ProposedCommand,
    sequence: number,
    isLoaded: boolean,
  ): MaybePromise<boolean> {
    let result: unknown;
    try {
      result = this.#state.apply(command, sequence > 0, isLoaded, caller, origin, writtenBytesMax);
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

  /**
   * If the state machine has rejected a command, passes the error to the request that is waiting for the
   * command's result. Rethrows any other kind of error.
   */
  #rejectProposal(sequence: number, error: unknown): false {
    if (!(error instanceof RequestError) || error.kind !== "request") throw error;
    if (sequence > 0) this.#node?.proposals.reject(sequence, error);
    return false;
  }

  #resolveProposal(command: Command, sequence: number, result: unknown): true {
    if (command.kind === "leaseRevoke") this.#node?.leases.revokeApplied(command.request.id);
    else if (command.kind === "leaseGrant") this.#node?.leases.grantApplied(command.ttl);
    else if (command.kind === "beginTimeline") this.#node?.watchHub.revisionBumped();
    else if (command.kind === "compaction" || command.kind === "forget") this.#node?.watchHub.compacted();
    if (sequence > 0) this.#node?.proposals.resolve(sequence, result);
    return true;
  }

  /**
   * If a log entry holds one of this member's pending proposals, returns that proposal's sequence number.
   * Otherwise returns 0. The entry's bytes are compared as well as its id, because ids can repeat after a
   * virtual machine is rolled back.
   */
  #pendingSequence(id: CommandId, data: Uint8Array): number {
    return this.#isOurs(id) && this.#node?.proposals.matches(id.sequence, data) ? id.sequence : 0;
  }

  #isOurs(id: CommandId): boolean {
    return this.#node?.proposer.isOwn(id) ?? false;
  }
}
