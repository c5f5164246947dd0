/** The workload client that runs watches and records their responses for the watch checker. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ClientDuplexStream } from "@grpc/grpc-js";
import {
  decodeWatchResponse,
  encodeWatchRequest,
  eventType,
  type WatchResponse,
} from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { createPrng, type Prng } from "../../../../src/lib/prng.ts";
import type { EventSeen, WatchSeen } from "../../../support/checkers/index.ts";
import { RawClient } from "../../../support/harness/index.ts";
import type { Cluster, Member } from "../harness/index.ts";
import { messageToModelKeyValue } from "./execute.ts";
import type { Recorder } from "./recorder.ts";

export interface WatchClientOptions {
  readonly cluster: Cluster;
  readonly recorder: Recorder;
  readonly seed: number;
  readonly key: string;
  readonly rangeEnd: string;
  readonly startRevision: () => number;
  readonly prevKv: boolean;
  readonly onEvents?: (events: readonly EventSeen[], atMs: number) => void;
}

/**
 * Maximum random time on one stream before the watch reconnects to a random member. This tests resuming at
 * arbitrary revisions.
 */
const STREAM_LIFETIME_MS = 6_000;

/**
 * Runs one watch after another and records every response. If a stream ends, the watch resumes on a random
 * member.
 */
export class WatchClient {
  readonly #options: WatchClientOptions;
  readonly #prng: Prng;
  readonly #client: number;
  #stream: ClientDuplexStream<Buffer, Buffer> | undefined;
  #isStopped = false;
  eventCount = 0;
  resumeCount = 0;
  compactedCount = 0;

  constructor(options: WatchClientOptions) {
    this.#options = options;
    this.#prng = createPrng(options.seed);
    this.#client = options.recorder.newClient();
  }

  async run(): Promise<void> {
    while (!this.#isStopped) await this.#watch();
  }

  stop(): void {
    this.#isStopped = true;
    this.#stream?.cancel();
  }

  /** Runs one watch until the revision that it needs is compacted or the client is stopped. */
  async #watch(): Promise<void> {
    const { recorder, key, rangeEnd, prevKv } = this.#options;
    const startRevision = this.#options.startRevision();
    const responses: WatchSeen[] = [];
    recorder.watches.push({ client: this.#client, key, rangeEnd, startRevision, prevKv, responses });
    const position = { nextRevision: startRevision, isOver: false };
    while (!this.#isStopped && !position.isOver) {
      const member = this.#pick();
      if (member !== undefined) await this.#runStream(member, position, responses);
      await sleep(10 + this.#prng.below(40));
      if (this.#isStopped || position.isOver || position.nextRevision === 0 || responses.length === 0)
        continue;
      this.resumeCount += 1;
      responses.push({ kind: "resumed", atMs: performance.now(), fromRevision: position.nextRevision });
    }
  }

  /** Runs the watch on one stream to `member`, until the stream ends or its time is up. */
  #runStream(
    member: Member,
    position: { nextRevision: number; isOver: boolean },
    responses: WatchSeen[],
  ): Promise<void> {
    const { key, rangeEnd, prevKv } = this.#options;
    const client = new RawClient(member.endpoint, { "grpc.max_reconnect_backoff_ms": 500 });
    const stream = client.stream("/etcdserverpb.Watch/Watch");
    this.#stream = stream;
    return new Promise((resolve) => {
      const timer = setTimeout(() => stream.cancel(), 500 + this.#prng.below(STREAM_LIFETIME_MS));
      let isEnded = false;
      const end = (): void => {
        if (isEnded) return;
        isEnded = true;
        clearTimeout(timer);
        stream.cancel();
        client.close();
        resolve();
      };
      stream.on("error", end);
      stream.on("end", end);
      stream.on("data", (message: Buffer) => {
        if (isEnded) return;
        const seen = this.#receive(decodeWatchResponse(message), position);
        if (seen !== undefined) responses.push(seen);
        if (seen === undefined || position.isOver) end();
      });
      stream.write(
        encodeWatchRequest({
          case: "create",
          request: {
            key: fromUtf8(key),
            rangeEnd: fromUtf8(rangeEnd),
            startRevision: position.nextRevision,
            progressNotify: true,
            filters: [],
            prevKv,
            watchId: 0,
            fragment: false,
          },
        }),
      );
    });
  }

  /**
   * Converts a response for the history and advances the position. Returns undefined if the server canceled
   * the watch for a reason other than compaction.
   */
  #receive(
    response: WatchResponse,
    position: { nextRevision: number; isOver: boolean },
  ): WatchSeen | undefined {
    const atMs = performance.now();
    const revision = response.header?.revision ?? 0;
    if (response.compactRevision > 0) {
      position.isOver = true;
      this.compactedCount += 1;
      return { kind: "compacted", atMs, compactRevision: response.compactRevision };
    }
    if (response.canceled) return undefined;
    if (response.created) {
      if (position.nextRevision === 0) position.nextRevision = revision + 1;
      return { kind: "created", atMs, revision };
    }
    if (response.events.length === 0) {
      position.nextRevision = Math.max(position.nextRevision, revision + 1);
      return { kind: "progress", atMs, revision };
    }
    const events = response.events.map(
      (event): EventSeen => ({
        type: event.type === eventType.delete ? "delete" : "put",
        kv: messageToModelKeyValue(event.kv),
        prev: event.prevKv === undefined ? undefined : messageToModelKeyValue(event.prevKv),
      }),
    );
    this.eventCount += events.length;
    position.nextRevision = Math.max(position.nextRevision, events.at(-1)!.kv.modRevision + 1);
    this.#options.onEvents?.(events, atMs);
    return { kind: "events", atMs, revision, events };
  }

  #pick(): Member | undefined {
    const { upMembers } = this.#options.cluster;
    return upMembers[this.#prng.below(upMembers.length)];
  }
}
