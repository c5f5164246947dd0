/** The watch workload of the simulation. Its histories are checked by test/support/checkers/watch.ts. */

import { EMPTY, fromUtf8 } from "../../../src/lib/bytes.ts";
import type { WatchDelivery, WatchStream } from "../../../src/server/mvcc/index.ts";
import type { WatchHistory, WatchSeen } from "../../support/checkers/index.ts";
import type { VirtualTime } from "../environment/virtual-time.ts";
import type { FullMember } from "../members/full-member.ts";
import type { Random } from "../random.ts";
import type { ClientTransport } from "./client-transport.ts";
import { eventSeen } from "./requests.ts";

/**
 * A client with one long-lived watch. When the stream breaks, or at random, it resumes from its last revision
 * on a random member. It sometimes reads slowly, to cause backpressure.
 */
export class WatchClient {
  readonly #id: number;
  readonly #transport: ClientTransport;
  readonly #time: VirtualTime;
  readonly #random: Random;
  readonly #isOver: () => boolean;
  readonly #key: string;
  readonly #rangeEnd: string;
  readonly #prevKv: boolean;
  #startRevision: number;
  #responses: WatchSeen[] = [];
  /** The next revision to request, or 0 if it is not known yet. */
  #next: number;
  #stream: { readonly member: FullMember; readonly stream: WatchStream } | undefined;
  #epoch = 0;
  #isOpened = false;
  /**
   * Set while the watch is known to be up to date. It holds the member's snapshot restore count at that time,
   * because a later restore invalidates the knowledge.
   */
  #upToDateAt: number | undefined;
  #isHealed = false;

  constructor(options: {
    readonly id: number;
    readonly transport: ClientTransport;
    readonly time: VirtualTime;
    readonly random: Random;
    readonly isOver: () => boolean;
    readonly startRevision: number;
  }) {
    const { random } = options;
    this.#id = options.id;
    this.#transport = options.transport;
    this.#time = options.time;
    this.#random = random;
    this.#isOver = options.isOver;
    const [key, rangeEnd] = random.pick([
      ["k", "l"],
      ["k0", ""],
      ["a", "\0"],
      ["k1", "k3"],
    ] as const);
    this.#key = key;
    this.#rangeEnd = rangeEnd;
    this.#prevKv = random.chance(0.5);
    this.#startRevision = options.startRevision;
    this.#next = options.startRevision;
  }

  get history(): WatchHistory {
    return {
      client: this.#id,
      key: this.#key,
      rangeEnd: this.#rangeEnd,
      startRevision: this.#startRevision,
      prevKv: this.#prevKv,
      responses: this.#responses,
    };
  }

  /** Discards the recorded responses, while no stream is open. The client still resumes from its last revision. */
  restartHistory(): void {
    this.#responses = [];
    this.#startRevision = this.#next;
    this.#isOpened = false;
  }

  /** The next revision that the watch expects. All earlier revisions have been delivered. */
  get nextRevision(): number {
    return this.#next;
  }

  async run(): Promise<void> {
    while (!this.#isOver()) {
      if (this.#stream === undefined || this.#stream.member.client === undefined) this.#open();
      else if (!this.#isHealed && this.#random.chance(0.1)) this.#close();
      else if (this.#random.chance(0.3)) this.#requestProgress();
      await this.#transport.sleep(this.#random.around(300));
    }
    this.#close();
  }

  /** Stops switching members and stops reading slowly. */
  settle(): void {
    this.#isHealed = true;
  }

  /** Records a final progress notification, so that the checker requires all events up to `revision`. */
  finish(revision: number): void {
    if (this.#responses.length > 0) this.#see({ kind: "progress", atMs: this.#time.nowMs, revision });
  }

  #close(): void {
    const open = this.#stream;
    this.#stream = undefined;
    this.#epoch++;
    if (open !== undefined && !open.member.process.isKilled)
      open.member.process.run(() => open.stream.close());
  }

  #open(): void {
    this.#close();
    this.#upToDateAt = undefined;
    const member = this.#transport.pick(this.#random);
    if (member === undefined) return;
    const epoch = this.#epoch;
    member.process.run(() => {
      const node = member.client;
      if (node === undefined || epoch !== this.#epoch) return;
      if (this.#isOpened && this.#next > 0)
        this.#see({ kind: "resumed", atMs: this.#time.nowMs, fromRevision: this.#next });
      this.#isOpened = true;
      let stream: WatchStream | undefined;
      stream = node.watchHub.openStream({
        send: (delivery) => {
          if (epoch === this.#epoch) this.#delivered(delivery, member.restores);
          return this.#isHealed || !this.#appliesBackpressure(member, () => stream?.resume());
        },
      });
      this.#stream = { member, stream };
      stream.create({
        key: fromUtf8(this.#key),
        rangeEnd: this.#rangeEnd === "" ? EMPTY : fromUtf8(this.#rangeEnd),
        startRevision: this.#next,
        progressNotify: true,
        filters: [],
        prevKv: this.#prevKv,
        watchId: 0,
        fragment: false,
      });
    });
  }

  /** Occasionally applies backpressure for a while. Returns true if it does. */
  #appliesBackpressure(member: FullMember, resume: () => void): boolean {
    if (!this.#random.chance(0.02)) return false;
    this.#upToDateAt = undefined;
    member.process.post(this.#random.around(400), "slow reader", resume);
    return true;
  }

  #requestProgress(): void {
    const open = this.#stream;
    if (open !== undefined) open.member.process.run(() => open.stream.requestProgress());
  }

  #delivered(delivery: WatchDelivery, restores: number): void {
    const { revision, events } = delivery;
    const atMs = this.#time.nowMs;
    if (delivery.canceled) {
      const wasUpToDate = this.#upToDateAt === restores;
      this.#see({ kind: "compacted", atMs, compactRevision: delivery.compactRevision, wasUpToDate });
      this.#next = Math.max(this.#next, delivery.compactRevision);
      this.#stream = undefined;
      this.#epoch++;
    } else if (delivery.created) {
      this.#see({ kind: "created", atMs, revision });
      if (this.#next === 0) this.#upToDateAt = restores;
      if (this.#next === 0) this.#next = revision + 1;
    } else if (events.length === 0) {
      this.#see({ kind: "progress", atMs, revision });
      this.#upToDateAt = restores;
      this.#next = Math.max(this.#next, revision + 1);
    } else {
      this.#see({ kind: "events", atMs, revision, events: events.map(({ event }) => eventSeen(event)) });
      this.#next = Math.max(this.#next, events.at(-1)!.event.kv.modRevision + 1);
    }
  }

  #see(seen: WatchSeen): void {
    this.#responses.push(seen);
  }
}
