/** The process-wide limit on open client streams, which bounds the memory that pending requests can hold. */

import type { Clock } from "../../lib/clock.ts";
import { IntMap } from "../../lib/collections/int-map.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";

/** Heap that one open stream with ordinary headers uses, in bytes, rounded up. */
const STREAM_BYTES = 4_096;
/**
 * A stream counts as one more stream toward the limit for every this many bytes of headers. Parsed headers
 * take about twice their size.
 */
const HEADER_BYTES_PER_STREAM = 2_048;
/**
 * Fraction of the stream limit that one eviction tries to free, so that a flood does not cause a search for
 * every request.
 */
const EVICTED_SHARE = 1 / 16;
/**
 * Anonymous connections are evicted first only if they hold at least this fraction of the stream limit. Every
 * connection starts out anonymous.
 */
const ANONYMOUS_SHARE = 1 / 16;
const WARNING_INTERVAL_MS = 10_000;

/** Returns the process-wide limit on streams for a member that can hold `storeBytes` of data in memory. */
export function streamsMaxOf(storeBytes: number): number {
  return Math.max(limits.streamsMin, Math.floor(storeBytes / 2 / STREAM_BYTES));
}

/** Returns how many streams a request with headers of this size counts as. */
export function streamWeightOf(headerBytes: number): number {
  return 1 + Math.floor(headerBytes / HEADER_BYTES_PER_STREAM);
}

/** One connection's share of the process-wide stream limit. */
export interface StreamAccount {
  /** Counts a new stream. Returns false if the stream must be rejected. */
  acquire(weight: number): boolean;
  release(weight: number): void;
  /** Records that the connection has presented valid credentials. */
  markAuthenticated(): void;
  /** Releases all streams of the connection from the limit. Later calls have no effect. */
  close(): void;
}

interface Holder {
  readonly id: number;
  readonly host: string;
  readonly evict: () => void;
  count: number;
  isAuthenticated: boolean;
  isClosed: boolean;
}

/**
 * Limits the open gRPC streams and HTTP requests of all client connections together.
 *
 * Rejecting every new stream at the limit would let one anonymous client lock out all others. Instead the
 * cost falls on the host that has the most streams, and there on the connection that has the most. That
 * connection's new streams are rejected, and it is closed if any other connection needs capacity.
 *
 * Connections that have authenticated are exempt unless they fill nearly the whole limit themselves.
 * Exempting them even then would let one user lock out all new connections, including logins and health
 * checks.
 */
export class StreamLimit {
  readonly #streamsMax: number;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #holders = new IntMap<Holder>();
  #lastId = 0;
  #count = 0;
  /** The connection that was last found to have the most streams, until another one opens a stream. */
  #heaviest: Holder | undefined;
  #warnedAtMs = Number.NEGATIVE_INFINITY;

  constructor(streamsMax: number, clock: Clock, logger: Logger) {
    this.#streamsMax = streamsMax;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Registers a connection from `host`. `evict` must close the connection. */
  open(host: string, evict: () => void): StreamAccount {
    const holder: Holder = {
      id: ++this.#lastId,
      host,
      evict,
      count: 0,
      isAuthenticated: false,
      isClosed: false,
    };
    this.#holders.set(holder.id, holder);
    return {
      acquire: (weight) => this.#acquire(holder, weight),
      release: (weight) => this.#add(holder, -weight),
      markAuthenticated: () => {
        if (!holder.isAuthenticated) this.#heaviest = undefined;
        holder.isAuthenticated = true;
      },
      close: () => this.#close(holder),
    };
  }

  #acquire(holder: Holder, weight: number): boolean {
    if (holder.isClosed) return false;
    while (this.#count + weight > this.#streamsMax) if (!this.#evictFor(holder)) return false;
    if (this.#heaviest !== holder) this.#heaviest = undefined;
    this.#add(holder, weight);
    return true;
  }

  #add(holder: Holder, weight: number): void {
    if (holder.isClosed) return;
    holder.count += weight;
    this.#count += weight;
  }

  #close(holder: Holder): void {
    this.#add(holder, -holder.count);
    holder.isClosed = true;
    this.#holders.delete(holder.id);
  }

  /** Closes the largest connections of the host that has the most streams. Returns false if `requester` is the largest. */
  #evictFor(requester: Holder): boolean {
    if (this.#heaviest === requester) return false;
    const candidates = this.#holdersOfHeaviestHost().sort((a, b) => b.count - a.count || a.id - b.id);
    const [heaviest = requester] = candidates;
    this.#warn(heaviest);
    this.#heaviest = heaviest;
    const countToReach = this.#count - this.#streamsMax * EVICTED_SHARE;
    for (const holder of candidates) {
      if (holder === requester || this.#count <= countToReach) break;
      this.#close(holder);
      holder.evict();
    }
    return heaviest !== requester;
  }

  #evictableHolders(): Holder[] {
    const holders = this.#holders.values().filter(({ count }) => count > 0);
    const anonymous = holders.filter(({ isAuthenticated }) => !isAuthenticated);
    const anonymousCount = anonymous.reduce((sum, { count }) => sum + count, 0);
    return anonymousCount >= this.#streamsMax * ANONYMOUS_SHARE ? anonymous : holders;
  }

  #holdersOfHeaviestHost(): Holder[] {
    const holders = this.#evictableHolders();
    const counts = new Map<string, number>();
    let heaviest = { host: "", count: 0 };
    for (const { host, count: own } of holders) {
      const count = (counts.get(host) ?? 0) + own;
      counts.set(host, count);
      if (count > heaviest.count) heaviest = { host, count };
    }
    return holders.filter(({ host }) => host === heaviest.host);
  }

  #warn({ host }: Holder): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return;
    this.#warnedAtMs = nowMs;
    this.#logger.warn(
      "reached the limit of open streams; rejecting streams and closing connections of the host that has the most. " +
        "If the load is legitimate, give the server more memory",
      { streamsMax: this.#streamsMax, host },
    );
  }
}
