/** Keeps one watch of all keys open, and hands its changes to the writer of the current timeline. It sends etcd only reads. */

import { setTimeout as sleep } from "node:timers/promises";
import { CompactedError, type MetaStoreClient, type MetaStoreError } from "../client/index.ts";
import { gapsIn } from "../history/change-files/index.ts";
import type { Metrics } from "../lib/metrics/metrics.ts";
import { hexId } from "../lib/text/format.ts";
import { Recording, type RecordingOptions } from "./recording.ts";
import { runsOf } from "./runs.ts";
import { Streaks } from "./streaks.ts";
import { readHeader } from "./timeline.ts";
import { TimelineWriter } from "./timeline-writer.ts";

/** Interval between the reads of the cluster's revision, between rounds of upkeep, and between attempts to watch. */
const INTERVAL_MS = 1_000;
/** Time after which a member that has changes to send counts as stuck. */
const SILENCE_MS_MAX = 15_000;
/** Lag from which no merge starts. A recorder that keeps up has a lag of up to 3 s. */
const MERGE_LAG_MS_MAX = 4_000;

/**
 * Size up to which a response is received in one piece. Fragments bound the recorder's memory, but etcd takes up to a millisecond per
 * event to divide a response, so the recorder asks for them only after it has met a larger one.
 */
export const WHOLE_RESPONSE_BYTES_MAX = 8 * 1024 * 1024;
/** Minimum time for which the recorder then keeps asking for fragments, because each change of the mode needs a new watch. */
const FRAGMENTS_MS_MIN = 10_000;
/** etcd is silent while it divides a response, and continues with that work if the watch is closed. */
const FRAGMENT_SILENCE_MS_MAX = 120_000;

export interface RecorderOptions extends RecordingOptions {
  /** A client without a namespace. */
  readonly client: MetaStoreClient;
  /** A second client, whose `maxResponseBytes` is {@link WHOLE_RESPONSE_BYTES_MAX}. */
  readonly limitedClient: MetaStoreClient;
  readonly metrics: Metrics;
}

export class Recorder {
  readonly #options: RecorderOptions;
  readonly #recording: Recording;
  readonly #startedAtMs: number;
  readonly #stop = new AbortController();
  /** The last failure of each task, so that one that repeats is logged once. */
  readonly #failures = new Map<string, string>();
  #writer: TimelineWriter | undefined;
  #clusterRevision = 0;
  /** Since when the cluster has had revisions that the watch has not delivered. */
  #behindSinceMs = Number.POSITIVE_INFINITY;
  /** It doubles with each timeout, because etcd is also silent while it prepares a very large response. */
  #silenceMsMax = SILENCE_MS_MAX;
  /** True if a read suggests another timeline. A proxy can keep a watch open during a restore. */
  #isCheckNeeded = false;
  /** While the watch asks for fragments, the time after which it may stop doing so. */
  #fragmentsUntilMs: number | undefined;

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.#recording = new Recording(options);
    this.#startedAtMs = options.clock.wallMs();
    this.#declareMetrics();
  }

  /**
   * Records until `stop` resolves. Every failure after `onOpen` is retried.
   * @throws DirectoryLocked if another recorder uses the directory, or the error of the disk if it cannot be opened.
   */
  async run(stop: Promise<unknown>, onOpen: () => void): Promise<void> {
    const recording = this.#recording;
    try {
      await recording.open();
      const last = recording.timelines.at(-1);
      this.#writer =
        last &&
        new TimelineWriter(
          last,
          recording,
          this.#options,
          await Streaks.load(last.directory, last.lastRevision + 1),
        );
      onOpen();
      void stop.then(() => this.#stop.abort());
      await Promise.all([
        this.#repeat("could not record changes; will retry", () => this.#record()),
        this.#repeat("could not read the cluster's revision; will retry", () => this.#poll()),
        this.#repeat("could not maintain the files; will retry", () => this.#maintain()),
      ]);
    } finally {
      await recording.close();
    }
  }

  async #repeat(failureMessage: string, task: () => Promise<void>): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted) {
      try {
        await task();
        this.#failures.delete(failureMessage);
      } catch (error) {
        const reason = (error as Error).message;
        if (!signal.aborted && reason !== this.#failures.get(failureMessage))
          this.#options.log.warn(failureMessage, { reason });
        this.#failures.set(failureMessage, reason);
      }
      await sleep(INTERVAL_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  async #maintain(): Promise<void> {
    await this.#recording.removeUnwanted(this.#pause);
    // A merge takes about a third of the CPU time, and can wait. Changes cannot, because etcd may compact them.
    if (this.#lagMs() < MERGE_LAG_MS_MAX) await this.#recording.merge(this.#pause);
  }

  /** Returns the time since the files were last known to be complete. */
  #lagMs(): number {
    return this.#options.clock.wallMs() - (this.#writer?.savedAtMs || this.#startedAtMs);
  }

  readonly #pause = async (): Promise<void> => {
    await this.#options.clock.timeSlices.next();
    this.#stop.signal.throwIfAborted();
  };

  /** Records until a failure. After a gap, it watches again immediately, because the next compaction may follow soon. */
  async #record(): Promise<void> {
    while (!this.#stop.signal.aborted) await this.#watch();
  }

  /** Records for as long as one watch lasts. */
  async #watch(): Promise<void> {
    const writer = this.#writer ?? (await this.#beginTimeline());
    // Otherwise etcd would send the same backlog again for each attempt.
    await this.#recording.assertFreeSpace();
    await writer.flush();
    try {
      await this.#receive(writer);
    } catch (error) {
      if ((error as MetaStoreError).etcdCode === "responseTooLarge") {
        this.#fragmentsUntilMs = this.#options.clock.nowMs() + FRAGMENTS_MS_MIN;
        return;
      }
      if (!(error instanceof CompactedError) || error.compactRevision === 0) throw error;
      // The compaction revision itself has no previous values. A restore can look like a compaction, so the next watch checks that.
      await writer.skipTo(error.compactRevision, "etcd has compacted them");
    } finally {
      await writer.flush();
    }
  }

  async #receive(writer: TimelineWriter): Promise<void> {
    const { client, limitedClient, log } = this.#options;
    const fragment = this.#fragmentsUntilMs !== undefined;
    const watch = (fragment ? client : limitedClient).rawWatch({
      startRevision: writer.savedRevision + 1,
      fragment,
      isOverdue: (silenceMs) => this.#isOverdue(silenceMs),
    });
    const runs = runsOf(watch);
    try {
      while (!(await watch.next()).value?.created) this.#stop.signal.throwIfAborted();
      // The check follows the creation of the watch, so that a restore after the check breaks the watch.
      this.#isCheckNeeded = false;
      const evidence = await writer.timeline.findDivergence(client, writer.savedRevision);
      if (evidence !== undefined) return void (await this.#beginTimeline(evidence));
      await this.#poll();
      log.info("recording changes", {
        fromRevision: writer.savedRevision + 1,
        clusterRevision: this.#clusterRevision,
      });
      this.#failures.clear();
      const startedAfter = writer.receivedRevision;
      for await (const run of runs) {
        if (this.#isCheckNeeded || this.#stop.signal.aborted) return;
        // etcd's gRPC proxy can skip a backlog when it merges two watches. A new watch still gets those revisions.
        const isSkipping = run !== undefined && run.revision > writer.receivedRevision + 1;
        if (isSkipping && writer.receivedRevision > startedAfter) return;
        await (run === undefined ? writer.flushIfDue() : writer.add(run, runs));
        if (this.#endFragments(writer)) return;
      }
    } finally {
      await watch.return(undefined);
    }
  }

  /** Stops asking for fragments once the large responses have been received. Returns true if that needs a new watch now. */
  #endFragments({ receivedRevision }: TimelineWriter): boolean {
    const untilMs = this.#fragmentsUntilMs ?? Number.POSITIVE_INFINITY;
    if (this.#options.clock.nowMs() < untilMs || receivedRevision < this.#clusterRevision) return false;
    this.#fragmentsUntilMs = undefined;
    return true;
  }

  #isOverdue(silenceMs: number): boolean {
    if (this.#fragmentsUntilMs !== undefined && silenceMs <= FRAGMENT_SILENCE_MS_MAX) return false;
    const behindMs = this.#options.clock.nowMs() - this.#behindSinceMs;
    if (Math.min(silenceMs, behindMs) <= this.#silenceMsMax) return false;
    this.#silenceMsMax *= 2;
    return true;
  }

  async #beginTimeline(evidence?: string): Promise<TimelineWriter> {
    const { client, log } = this.#options;
    const timeline = await this.#recording.begin(await readHeader(client));
    if (evidence !== undefined) {
      const fields = { evidence, old: this.#writer?.timeline.directory.path, new: timeline.directory.path };
      log.warn("the cluster was restored or replaced, so its changes go to a new folder", fields);
    }
    this.#writer = new TimelineWriter(timeline, this.#recording, this.#options);
    return this.#writer;
  }

  /** Reads the cluster's revision. Unlike a progress notification, that does not depend on the member that serves the watch. */
  async #poll(): Promise<void> {
    const { client, clock } = this.#options;
    const writer = this.#writer;
    if (writer === undefined) return;
    const [timeMs, knownRevision] = [clock.wallMs(), writer.receivedRevision];
    const { clusterId, revision } = await readHeader(client);
    this.#clusterRevision = revision;
    if (hexId(clusterId) !== writer.timeline.clusterId || revision < knownRevision)
      this.#isCheckNeeded = true;
    else writer.expect(revision, timeMs);
    const isBehind = revision > writer.receivedRevision;
    if (!isBehind) this.#silenceMsMax = SILENCE_MS_MAX;
    this.#behindSinceMs = isBehind ? Math.min(this.#behindSinceMs, clock.nowMs()) : Number.POSITIVE_INFINITY;
  }

  #countGaps(): number {
    if (this.#writer === undefined) return 0;
    const { timeline, savedRevision } = this.#writer;
    return gapsIn(timeline.directory.files, { from: timeline.start.revision + 1, to: savedRevision }, 0)
      .length;
  }

  #declareMetrics(): void {
    const { metrics } = this.#options;
    metrics.gaugeFrom(
      "metastore_record_lag_revisions",
      "Number of revisions that the cluster has reported and that are not in the recorder's files yet.",
      () => Math.max(0, this.#clusterRevision - (this.#writer?.savedRevision ?? 0)),
    );
    metrics.gaugeFrom(
      "metastore_record_lag_seconds",
      "Time since the recorder's files were last known to be complete, in seconds. It also grows while the cluster is unreachable.",
      () => this.#lagMs() / 1_000,
    );
    metrics.gaugeFrom(
      "metastore_record_gaps",
      "Number of spans of revisions that are missing from the recorder's current timeline.",
      () => this.#countGaps(),
    );
    metrics.gaugeFrom(
      "metastore_record_bytes",
      "Size of the recorder's files, in bytes.",
      () => this.#recording.sizeBytes,
    );
  }
}
