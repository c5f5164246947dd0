/** The archiver, which decides when a chain starts, when it ends, and when it is removed. See DESIGN.md. */

import { setMaxListeners } from "node:events";
import { assert } from "../../lib/assert.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";
import { findAdmissionError } from "./admission.ts";
import { ArchiverContext, type ArchiverOptions } from "./archiver-context.ts";
import { declareMetrics } from "./archiver-metrics.ts";
import { bridgeGap } from "./bridge.ts";
import { type Catalog, gapsOf, readCatalog, unreadableChainError } from "./catalog.ts";
import { ChainWriter } from "./chain-writer.ts";
import { FORMAT_VERSION, newChainFolder, parseChainFolder } from "./format.ts";
import { expiredChains, removeChain } from "./retention.ts";
import { type ChainState, Spool, type SpooledChain } from "./spool.ts";

/** Number of intervals between two checks that the store still has a chain. */
const CHECK_EVERY_INTERVALS = 12;
/** Longest interval between two runs of retention, each of which lists the whole archive. */
const RETENTION_INTERVAL_MS_MAX = 3_600_000;
/** Interval between the reports to the cluster, and the delay of an upload from which they stop. */
const REPORT_INTERVAL_MS = 60_000;
const REPLAY_BYTES_MIN_DEFAULT = 512 * 1024 * 1024;
/** Maximum time that a member may be silent while it sends a base. */
const BASE_SILENCE_MS = 10_000;
/** Longest pause after a failed base. Each attempt costs a member a snapshot. */
const BASE_RETRY_DELAY_MS_MAX = 60_000;
/** Maximum times that a stop waits for a last checkpoint, and for the last uploads. */
const STOP_CHECKPOINT_TIMEOUT_MS = 3_000;
const STOP_UPLOAD_TIMEOUT_MS = 15_000;

export class Archiver {
  /** The number of gaps at the last listing of the archive. */
  gaps = 0;
  readonly #options: ArchiverOptions;
  readonly #context: ArchiverContext;
  readonly #spool: Spool;
  readonly #startedMs: number;
  /** The writers of the chains in the spool, oldest first. */
  readonly #writers: ChainWriter[] = [];
  readonly #tasks = new Set<Promise<void>>();
  readonly #ended = new AbortController();
  #isStopping = false;

  constructor(options: ArchiverOptions) {
    this.#options = options;
    this.#context = new ArchiverContext(options, declareMetrics(options.metrics, this));
    this.#spool = new Spool(options);
    this.#startedMs = options.clock.nowMs();
    setMaxListeners(0, this.#ended.signal);
  }

  /** The age of the newest point in the store. Neither a late upload nor a clock that is behind makes it seem lower. */
  get ageMs(): number {
    const { clock } = this.#options;
    const stored = this.#newestStored;
    if (stored === undefined) return clock.nowMs() - this.#startedMs;
    return Math.max(clock.wallMs() - stored.point.timeMs, clock.nowMs() - stored.atMs);
  }

  get revision(): number {
    return this.#newestStored?.point.revision ?? 0;
  }

  get spoolBytes(): number {
    return this.#spool.sizeBytes;
  }

  /**
   * Archives until `stop` resolves, and then uploads what it has. Returns whether the store has everything that was
   * received.
   *
   * @throws UsageError if the spool cannot be used, and the error of the cluster or the store if one of them rejects the
   *   archiver before it has worked. Throws CommandError if the archive belongs to another cluster.
   */
  async run(stop: Promise<unknown>, onStarted: () => void = () => {}): Promise<boolean> {
    const { clock, intervalMs } = this.#options;
    await this.#spool.open();
    let intervals = 0;
    const timer = clock.every(intervalMs, () => {
      const isCheckDue = ++intervals % CHECK_EVERY_INTERVALS === 0;
      for (const writer of this.#writers) {
        writer.follower?.flush();
        if (isCheckDue) writer.requestCheck();
      }
    });
    try {
      for (const chain of [...this.#spool.chains]) this.#resume(chain);
      for (const task of [
        this.#probeStore(),
        this.#startChains(),
        this.#retireChains(),
        this.#maintainArchive(),
        this.#reportWhileUpToDate(),
      ])
        this.#spawn(task);
      onStarted();
      const failed = this.#context.failure.then((error) => Promise.reject(error));
      return await Promise.race([stop.then(() => this.#drain()), failed]);
    } finally {
      timer.cancel();
      this.#ended.abort();
      while (this.#tasks.size > 0) await Promise.all(this.#tasks);
      await this.#spool.close();
    }
  }

  get #newestStored(): ChainWriter["stored"] {
    const all = this.#writers.flatMap(({ stored }) => stored ?? []);
    return all.sort((left, right) => left.point.timeMs - right.point.timeMs).at(-1);
  }

  /** The newest chain that has its base. */
  get #current(): ChainWriter | undefined {
    return this.#writers.findLast(({ chain }) => chain.baseBytes !== undefined);
  }

  /** True while a chain that can get no bridge is still on its way to the newest base. A listing would show a gap. */
  get #isCatchingUp(): boolean {
    return this.#writers.some(
      ({ chain, isLive, stored }) =>
        isLive && chain.state!.timelineSecret === "" && (stored?.point.index ?? 0) < this.#current!.baseIndex,
    );
  }

  #spawn(task: Promise<void>): void {
    const guarded = this.#context
      .spawn(task, this.#ended.signal)
      .then(() => void this.#tasks.delete(guarded));
    this.#tasks.add(guarded);
  }

  #addWriter(chain: SpooledChain): ChainWriter {
    const writer = new ChainWriter(this.#context, this.#spool, chain);
    this.#writers.push(writer);
    this.#spawn(
      writer.run(this.#ended.signal).then(() => {
        this.#writers.splice(this.#writers.indexOf(writer), 1);
        this.#context.notify();
      }),
    );
    return writer;
  }

  #resume(chain: SpooledChain): void {
    const writer = this.#addWriter(chain);
    if (chain.baseBytes === undefined) writer.abandon();
    if (writer.isLive)
      this.#options.log.info("continuing a chain", {
        chain: chain.folder,
        index: chain.state?.position.index,
      });
    else writer.retire();
  }

  /** Finds a wrong bucket or wrong credentials even while the cluster is unreachable. The prefix matches nothing. */
  async #probeStore(): Promise<void> {
    const { signal } = this.#ended;
    await this.#context.attempt("check", signal, async () => {
      await readCatalog(this.#options.store, { folder: "v0", signal });
    });
  }

  /** Lets `doctor` and the alert MetaStoreUnprotected count this archiver, but only while its uploads succeed. */
  async #reportWhileUpToDate(): Promise<void> {
    const { reportArchived, intervalMs } = this.#options;
    const { signal } = this.#ended;
    const isUpToDate = () =>
      this.#newestStored !== undefined && this.ageMs <= intervalMs + REPORT_INTERVAL_MS;
    for (;;) {
      await this.#context.until(isUpToDate, signal);
      // The follower already logs the errors of the cluster.
      await reportArchived({ signal }).catch(() => undefined);
      await this.#context.until(() => false, signal, REPORT_INTERVAL_MS);
    }
  }

  /** Returns why a new base is due, or undefined if none is. */
  get #reasonForBase(): string | undefined {
    const current = this.#current;
    if (this.#isStopping) return undefined;
    if (current?.isLive !== true) return "there is no chain that can be continued";
    const { point, replayBytes } = current.follower!.received;
    const { folder, baseBytes = 0 } = current.chain;
    const { version, startMs } = parseChainFolder(folder)!;
    if (version < FORMAT_VERSION) return "the chain has an earlier format";
    if (Math.abs(point.timeMs - startMs) >= this.#options.baseEveryMs) return "--base-every has passed";
    const { replayBytesMin = REPLAY_BYTES_MIN_DEFAULT } = this.#options;
    return replayBytes >= Math.max(replayBytesMin, baseBytes) ? "the log has grown" : undefined;
  }

  async #startChains(): Promise<void> {
    const context = this.#context;
    const { signal } = this.#ended;
    for (let failures = 0; ;) {
      await context.until(() => this.#reasonForBase !== undefined, signal);
      const attempt = { hasStarted: false };
      if (await context.attempt("base", signal, () => this.#startChain(attempt))) {
        failures = 0;
        await context.until(() => false, signal, Math.min(this.#options.intervalMs, BASE_RETRY_DELAY_MS_MAX));
      } else {
        await context.backOff(failures++, signal, attempt.hasStarted ? BASE_RETRY_DELAY_MS_MAX : undefined);
      }
    }
  }

  /** Stores a base. The chain's own stream follows the log meanwhile, so a slow upload cannot lose the position. */
  async #startChain(attempt: { hasStarted: boolean }): Promise<void> {
    const { follow, log } = this.#options;
    const { signal } = this.#ended;
    const reason = this.#reasonForBase;
    const request = { position: undefined, checkpointIntervalMs: 0 };
    const events = follow(request, { timeoutMs: BASE_SILENCE_MS, signal })[Symbol.asyncIterator]();
    let writer: ChainWriter | undefined;
    try {
      const { value: event } = await events.next();
      assert(event?.kind === "baseStart", "the member has not started the stream with a base");
      attempt.hasStarted = true;
      this.#context.hasWorked.cluster = true;
      const { position, revision, timeMs, timeline, timelineSecret } = event;
      await this.#assertAdmitted(timeline, timeMs);
      const point = { index: position.index, term: position.term, revision, timeMs };
      const chain = newChainFolder(timeline, timeMs);
      // The base and the log both start with this value, which the public key does not reveal.
      const secret = secretBytes(32).toString("hex");
      writer = this.#addWriter(
        await this.#spool.create(chain, {
          position,
          point,
          previous: secret,
          replayBytes: 0,
          timelineSecret,
        }),
      );
      log.info("starting a chain", { chain, reason, revision });
      await writer.writeBase(point, secret, events, signal);
      this.#context.counters.bases.value++;
      log.info("stored the base", { chain, revision, sizeBytes: writer.chain.baseBytes });
    } catch (error) {
      writer?.abandon();
      writer?.retire();
      throw error;
    } finally {
      await events.return?.();
    }
  }

  /** Ends the archiver if the archive belongs to another cluster. The segments of earlier timelines are uploaded first. */
  async #assertAdmitted(timeline: TimelineRecord, nowMs: number): Promise<void> {
    const context = this.#context;
    const { signal } = this.#ended;
    const current = this.#current;
    if (current?.isLive && current.chain.state?.position.timelineId === timeline.id) return;
    const admissionError = await findAdmissionError(context, timeline, nowMs, signal);
    if (admissionError === undefined) return;
    const isUploaded = () => this.#writers.every(({ isLost, isUploaded }) => isLost || isUploaded);
    await context.until(isUploaded, signal, STOP_UPLOAD_TIMEOUT_MS);
    throw admissionError;
  }

  /** Ends each chain once a newer one has caught up with the log, or has its base while the older one cannot grow. */
  async #retireChains(): Promise<void> {
    const isReplaced = (writer: ChainWriter): boolean => {
      const current = this.#current;
      if (current === undefined || writer.isRetired) return false;
      if (this.#writers.indexOf(writer) >= this.#writers.indexOf(current)) return false;
      if (!writer.isLive) return true;
      const overlaps = (writer.stored?.point.index ?? 0) >= current.baseIndex;
      return overlaps && current.isLive && current.isUploaded && current.follower!.checkpoints > 0;
    };
    for (;;) {
      await this.#context.until(() => this.#writers.some(isReplaced), this.#ended.signal);
      for (const writer of this.#writers.filter(isReplaced)) writer.retire();
    }
  }

  /** Lists the archive after each base and at intervals, closes and counts its gaps, and removes expired chains. */
  async #maintainArchive(): Promise<void> {
    const context = this.#context;
    const { store, keepMs, baseEveryMs, intervalMs, clock, log } = this.#options;
    const { signal } = this.#ended;
    const periodMs = Math.max(intervalMs, Math.min(keepMs / 4, RETENTION_INTERVAL_MS_MAX));
    for (;;) {
      await context.until(() => this.#current?.stored !== undefined && !this.#isCatchingUp, signal);
      const current = this.#current;
      let catalog!: Catalog;
      await context.retry("retention", signal, async () => {
        catalog = await readCatalog(store, { signal });
      });
      const unreadable = unreadableChainError(catalog);
      if (unreadable !== undefined)
        log.warn("the archive has a chain that is neither read nor removed", { reason: unreadable.message });
      await this.#closeGaps(catalog, current?.chain.state);
      await context.attempt("retention", signal, async () => {
        const policy = { folder: current?.chain.folder ?? "", keepMs, baseEveryMs, nowMs: clock.wallMs() };
        for (const { folder, objects } of expiredChains(catalog, policy)) {
          if (this.#writers.some(({ chain }) => chain.folder === folder)) continue;
          await removeChain(store, objects, signal);
          log.info("removed an expired chain", { chain: folder });
        }
      });
      await context.until(() => this.#current !== current, signal, periodMs);
    }
  }

  /** Closes the newest gaps in the timeline of `state`, as far back as the members have the log, and counts the others. */
  async #closeGaps(catalog: Catalog, state: ChainState | undefined): Promise<void> {
    const { log } = this.#options;
    const { signal } = this.#ended;
    const gaps = gapsOf(catalog);
    let open = gaps.length;
    for (const gap of gaps.toReversed()) {
      if (gap.timeline[0]!.timeline.id !== state?.position.timelineId) continue;
      let isClosed = false;
      await this.#context.retry("bridge", signal, async () => {
        isClosed = await bridgeGap(this.#context, gap, state.timelineSecret, signal);
      });
      const fields = { afterRevision: gap.before.revision, beforeRevision: gap.after.revision };
      if (!isClosed) {
        if (open > this.gaps) log.warn("the archive has a gap", fields);
        break;
      }
      log.info("closed a gap with the members' log", fields);
      open--;
    }
    this.gaps = open;
  }

  async #drain(): Promise<boolean> {
    const context = this.#context;
    const { signal } = this.#ended;
    this.#isStopping = true;
    // An unfinished base is worth waiting for only if no other chain has the entries.
    const isNeeded = ({ isLost, chain }: ChainWriter) =>
      !isLost && (chain.baseBytes !== undefined || this.#current?.isLive !== true);
    const followers = this.#writers.filter(isNeeded).flatMap(({ follower }) => follower ?? []);
    const counts = followers.map(({ checkpoints }) => checkpoints);
    await context.until(
      () =>
        followers.every((each, at) => each.checkpoints > counts[at]! || each.isStopped || each.isRejected),
      signal,
      STOP_CHECKPOINT_TIMEOUT_MS,
    );
    const needed = this.#writers.filter(isNeeded);
    for (const { follower } of needed) follower?.stop();
    const isDrained = () =>
      needed.every(
        ({ isLost, isUploaded, follower }) => isLost || (isUploaded && follower?.isFinished !== false),
      );
    await context.until(isDrained, signal, STOP_UPLOAD_TIMEOUT_MS);
    return isDrained() && (this.#writers.length === 0 || this.#current?.isLost === false);
  }
}
