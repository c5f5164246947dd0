/** Runs archivers against a scripted cluster, a store in memory and a simulated disk, with a clock that the test advances. */

import assert from "node:assert/strict";
import type { ArchiverOptions } from "../../../../src/cli/archive/archiver-context.ts";
import {
  Archiver,
  ChainReader,
  chooseNewest,
  type RestorableChain,
  readCatalog,
} from "../../../../src/cli/archive/index.ts";
import { collect, type ObjectStore } from "../../../../src/cli/archive/store/index.ts";
import type { ArchivedEntry, FollowRequest, FollowResponse } from "../../../../src/codec/index.ts";
import { MetricsRegistry } from "../../../../src/server/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { MemoryStore } from "../../../support/archive/memory-store.ts";
import { timelineOf } from "../../../support/archive/timeline.ts";
import { settleIo, until, untilSucceeds } from "../../../support/harness/polling.ts";
import { sampleOf } from "../../../support/metrics.ts";

export const SECRET = "secret/key=secret-value";
export const INTERVAL_MS = 5_000;
export const forever = new Promise<never>(() => {});

export function clusterError(code: string): Error {
  return Object.assign(new Error(`the member responded with ${code}`), { code });
}

/** Serves Archive.Follow from a log in which each entry creates a revision. */
export class ScriptedCluster {
  readonly log: ArchivedEntry[] = [];
  timeline = timelineOf(1, 0);
  /** False for a timeline that began before timelines had secrets. */
  hasSecret = true;
  term = 2;
  /** Positions before this index are rejected. */
  compactedIndex = 0;
  /** If set, ends every stream and rejects new ones. */
  error: Error | undefined;
  /** Number of streams that have been opened for a base. */
  bases = 0;
  /** The times at which an archiver has reported that its archive is up to date. */
  readonly reportsMs: number[] = [];
  readonly #clock: SimClock;
  #changed = Promise.withResolvers<void>();

  constructor(clock: SimClock) {
    this.#clock = clock;
    this.write();
  }

  write(
    count = 1,
    data = Buffer.from(`${SECRET} ${this.timeline.id} ${this.term} ${this.log.length}`),
  ): void {
    for (let i = 0; i < count; i++)
      this.log.push({
        index: this.log.length + 1,
        term: this.term,
        type: 0,
        data,
        timeMs: this.#clock.wallMs(),
      });
    this.#wake();
  }

  baseAt(index: number): Buffer {
    return Buffer.from(`${SECRET} ${this.timeline.id} at ${index} `.padEnd(5_000, "."));
  }

  async *follow(
    { position, checkpointIntervalMs }: FollowRequest,
    signal: AbortSignal,
  ): AsyncGenerator<FollowResponse> {
    let index = position?.index ?? this.log.length;
    if (this.error !== undefined) throw this.error;
    if (position === undefined) {
      this.bases++;
      const base = this.baseAt(index);
      const start = {
        clusterId: 1n,
        position: this.#positionOf(index),
        revision: index,
        sizeBytes: base.length,
        timeline: this.timeline,
        timelineSecret: this.hasSecret ? `known to members of ${this.timeline.id}` : "",
      };
      yield { kind: "baseStart", ...start, timeMs: this.#clock.wallMs() };
      for (let at = 0; at < base.length; at += 1_000)
        yield { kind: "baseData", data: base.subarray(at, at + 1_000) };
      yield { kind: "baseEnd", sizeBytes: base.length };
    } else if (position.timelineId !== this.timeline.id || this.log[index - 1]?.term !== position.term) {
      throw clusterError("OUT_OF_RANGE");
    }
    let isCheckpointDue = true;
    const timer = this.#clock.every(checkpointIntervalMs || INTERVAL_MS, () => {
      isCheckpointDue = true;
      this.#wake();
    });
    const wake = () => this.#wake();
    signal.addEventListener("abort", wake);
    try {
      for (;;) {
        signal.throwIfAborted();
        if (this.error !== undefined) throw this.error;
        if (index < this.compactedIndex) throw clusterError("OUT_OF_RANGE");
        if (index < this.log.length) {
          const entries = this.log.slice(index, index + 3);
          index += entries.length;
          yield { kind: "entries", entries, position: this.#positionOf(index) };
        } else if (isCheckpointDue) {
          isCheckpointDue = false;
          yield { kind: "checkpoint", index, revision: index, timeMs: this.#clock.wallMs() };
        } else await this.#changed.promise;
      }
    } finally {
      timer.cancel();
      signal.removeEventListener("abort", wake);
    }
  }

  #positionOf(index: number) {
    return { timelineId: this.timeline.id, index, term: this.log[index - 1]!.term, entryHash: "" };
  }

  #wake(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}

export interface Process {
  readonly archiver: Archiver;
  readonly fs: SimFs;
  /** The messages of the log, each followed by its fields. */
  readonly lines: string[];
  readonly result: Promise<boolean>;
  metric(name: string): Promise<number>;
  /** Stops the archiver as SIGTERM does, and returns its result. */
  stop(): Promise<boolean>;
}

export class Fixture {
  readonly clock = new SimClock();
  readonly cluster = new ScriptedCluster(this.clock);
  readonly store = new MemoryStore();
  identities: string[] = [];

  /** Starts an archiver. After a crash of its disk, it can no longer reach the cluster or the store, like a killed process. */
  start(
    options: Partial<ArchiverOptions> & { readonly fs?: SimFs; readonly cluster?: ScriptedCluster } = {},
  ): Process {
    const { fs = new SimFs({ seed: 1 }), cluster = this.cluster } = options;
    const { clock, store } = this;
    const reachable: ObjectStore = {
      url: store.url,
      put: (...args) => (fs.isCrashed ? forever : store.put(...args)),
      delete: (...args) => (fs.isCrashed ? forever : store.delete(...args)),
      get: (...args) => store.get(...args),
      list: (...args) => store.list(...args),
    };
    const lines: string[] = [];
    const record = (message: string, fields = {}) => void lines.push(`${message} ${JSON.stringify(fields)}`);
    const metrics = new MetricsRegistry();
    const archiver = new Archiver({
      async *follow(request, { signal }) {
        if (fs.isCrashed) await forever;
        yield* cluster.follow(request, signal);
      },
      async reportArchived() {
        if (cluster.error !== undefined) throw cluster.error;
        cluster.reportsMs.push(clock.nowMs());
      },
      store: reachable,
      destination: store.url,
      encryption: { kind: "plaintext" },
      spoolPath: "/spool",
      spoolBytesMax: 1_000_000,
      intervalMs: INTERVAL_MS,
      baseEveryMs: 1e12,
      keepMs: 1e12,
      objectBytes: 3_000,
      clock,
      log: { debug: record, info: record, warn: record, error: record },
      metrics,
      ...options,
      fs,
    });
    const stopped = Promise.withResolvers<void>();
    const result = archiver.run(stopped.promise);
    const stop = async () => {
      stopped.resolve();
      await settleIo();
      // This brings the last checkpoint. More time could end the wait for the uploads on a busy host.
      clock.advance(INTERVAL_MS);
      return await result;
    };
    return {
      archiver,
      fs,
      lines,
      result,
      stop,
      metric: (name) => sampleOf(metrics, `metastore_archive_${name}`),
    };
  }

  /** Lets time pass until `isMet` returns true. */
  async until(isMet: () => boolean | Promise<boolean>, stepMs = INTERVAL_MS): Promise<void> {
    const probe = async () => {
      if (await isMet()) return true;
      this.clock.advance(stepMs);
      return false;
    };
    await until(probe, `${isMet}`);
  }

  /** Lets time pass until the archive restores the cluster's whole log. */
  untilArchived(): Promise<void> {
    return untilSucceeds(async () => {
      this.clock.advance(INTERVAL_MS);
      await this.assertArchived();
    });
  }

  /** Throws unless the latest point consists of a base and of exactly the cluster's later entries. */
  async assertArchived(): Promise<void> {
    await this.assertReachesEnd(chooseNewest(await readCatalog(this.store)).chain);
  }

  /** Throws unless a chain consists of a base and of exactly the cluster's later entries. */
  async assertReachesEnd(chain: RestorableChain): Promise<void> {
    const { index } = chain.restorable.start;
    const reader = new ChainReader({ store: this.store, chain, identities: this.identities });
    assert.deepEqual(await collect(reader.base()), this.cluster.baseAt(index));
    const entries: ArchivedEntry[] = [];
    for await (const event of reader.log()) {
      if (event.kind === "entries") entries.push(...event.entries);
      else assert.equal(event.index, index + entries.length);
    }
    assert.deepEqual(entries, this.cluster.log.slice(index));
  }

  /** Returns "ok", "incomplete" or the damage of each chain. */
  async chainStates(): Promise<string[]> {
    const { chains } = await readCatalog(this.store);
    return chains.map(({ damage, restorable }) => damage ?? (restorable === undefined ? "incomplete" : "ok"));
  }

  keys(kind: string): string[] {
    return [...this.store.objects.keys()].filter((key) => key.includes(`/${kind}-`)).sort();
  }
}

/** Returns the paths of all files in a spool. */
export async function filesIn(fs: SimFs, path = "/spool"): Promise<string[]> {
  if ((await fs.stat(path))?.kind !== "directory") return [path];
  const names = await fs.readDirectory(path);
  return (await Promise.all(names.map((name) => filesIn(fs, `${path}/${name}`)))).flat();
}
