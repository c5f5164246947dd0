/** A member's limit on open client streams, which bounds the memory that pending requests can hold. */

import type { Clock } from "../../lib/clock.ts";
import { IntMap } from "../../lib/collections/int-map.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";

/** Heap that one open stream with ordinary headers uses, in bytes, rounded up. */
const STREAM_BYTES = 4_096;
/**
 * Each time a request's headers grow by this many bytes, the request counts as one additional stream toward
 * the limit on open streams. Parsed headers take about twice their size in memory.
 */
const HEADER_BYTES_PER_STREAM = 2_048;
/**
 * The fraction of the stream limit that the server tries to free when too many client streams are open.
 * Freeing many streams at once avoids searching all connections on every new request.
 */
const EVICTED_SHARE = 1 / 16;
/**
 * When the server reaches its limit on open streams, it closes unauthenticated connections first if they hold
 * at least this fraction of the limit. Without this threshold, authenticated clients could fill the limit and
 * keep everyone else from logging in.
 */
const ANONYMOUS_SHARE = 1 / 16;
const WARNING_INTERVAL_MS = 10_000;

/** Returns the maximum number of open client streams for a member that can hold `storeBytes` of data in memory. */
export function streamsMaxOf(storeBytes: number): number {
  return Math.max(limits.streamsMin, Math.floor(storeBytes / 2 / STREAM_BYTES));
}

/**
 * Returns how much a request counts toward the limit on open streams: 1, plus 1 for every 2 KiB of headers.
 */
export function streamWeightOf(headerBytes: number): number {
  return 1 + Math.floor(headerBytes / HEADER_BYTES_PER_STREAM);
}

/** Counts the open streams of one client connection toward the member's limit on open streams. */
export interface StreamAccount {
  /**
   * Counts a new stream toward the member's limit on open streams. Returns false if there is no capacity, in
   * which case the stream must be rejected.
   */
  acquire(weight: number): boolean;
  release(weight: number): void;
  /** Records that the connection has presented valid credentials. */
  markAuthenticated(): void;
  /**
   * Stops counting this connection's streams toward the member's limit on open streams. Calling it again
   * has no effect.
   */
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
 * Limits the total number of open gRPC streams and HTTP requests, so that one client cannot lock out all
 * others.
 *
 * When the limit is reached, the server picks the busiest connection of the host with the most streams. That
 * connection may open no more streams, and is closed if another connection needs capacity.
 *
 * Authenticated connections are normally spared. They are picked only if they fill nearly the whole limit, so
 * that one user cannot block all logins and health checks.
 */
export class StreamLimit {
  readonly #streamsMax: number;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #holders = new IntMap<Holder>();
  #lastId = 0;
  #count = 0;
  /**
   * Caches which connection to close first when the server reaches its limit on open streams. Cleared when
   * another connection opens a stream, or when a connection authenticates.
   */
  #heaviest: Holder | undefined;
  #warnedAtMs = Number.NEGATIVE_INFINITY;

  constructor(streamsMax: number, clock: Clock, logger: Logger) {
    this.#streamsMax = streamsMax;
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Starts counting a client connection's streams toward the member's limit on open streams. The `evict`
   * callback must close the connection; it is called to free capacity for other connections.
   */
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

  /**
   * Makes space for a new stream when the server's limit on open streams is reached. It closes the busiest
   * connections of the client host that has the most streams, preferring unauthenticated connections. Returns
   * false, and closes nothing, if the connection that wants the new stream is itself the busiest.
   */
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
