/**
 * One share of a member's memory for clients. It records who holds how much, and decides who loses its memory when
 * the share is used up. ../DESIGN.md explains the order.
 */

import type { Clock } from "../../../lib/clock.ts";
import type { Logger } from "../../../lib/logger.ts";

/** Fraction of a pool that is freed at a time, so that not every request has to search all holds. */
const FREED_SHARE = 1 / 16;
/**
 * Untrusted clients lose first if they hold at least this fraction of a pool. Without the threshold, trusted clients
 * could fill the pool and keep everyone else from logging in.
 */
const UNTRUSTED_SHARE = 1 / 16;
/** A hold below this fraction of its pool is small, like that of a client that is logging in. */
const SMALL_SHARE = 1 / 128;
const WARNING_INTERVAL_MS = 10_000;

export interface Holder {
  readonly host: string;
  /** True if the client has authenticated as a user that has a role. */
  readonly isTrusted: boolean;
  /** True if authentication is enabled and the client is not trusted. */
  readonly isSuspect?: boolean;
  /** True if the connection has completed a request, and none of its requests has been dropped. */
  readonly isProven?: boolean;
  onDropped?(): void;
}

/** Memory that one connection or one request holds in a pool. */
export class Hold<H extends Holder = Holder> {
  readonly holder: H;
  /** Makes the owner give up the memory. The owner releases the bytes when they are really free. */
  readonly onDrop: () => void;
  bytes = 0;
  /** When the owner last made progress. A time in the future protects the hold until then. */
  progressAtMs: number;
  /** True if the owner is gone or was told to give up, and the bytes only wait for a handler to finish. */
  isDropped = false;
  /** Position in the pool's list, or -1 if the hold is empty or dropped. */
  index = -1;

  constructor(holder: H, progressAtMs: number, onDrop: () => void) {
    this.holder = holder;
    this.progressAtMs = progressAtMs;
    this.onDrop = onDrop;
  }
}

export interface MemoryPoolOptions {
  /** What the pool holds, for the log and the metrics. */
  readonly name: string;
  readonly bytesMax: number;
  /** A hold above this fraction of the pool loses first, whatever its progress. By default there is no such size. */
  readonly outsizedShare?: number;
  /**
   * Returns the unused memory of another pool. All holders except suspects may use it in addition to `bytesMax`. In a
   * pool that borrows, a suspect therefore takes memory only from other suspects.
   */
  readonly spareBytes?: () => number;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A limit on the total size of holds. At the limit, it drops the large holds that have made no progress for longest. */
export class MemoryPool<H extends Holder = Holder> {
  readonly name: string;
  readonly bytesMax: number;
  /** Size of all holds, including dropped ones that have not been released yet. */
  bytes = 0;
  dropCount = 0;
  /** The holds that can be dropped. An array is used because a Set keeps removed entries alive for longer. */
  protected readonly holds: Hold<H>[] = [];
  protected readonly clock: Clock;
  readonly #outsizedBytes: number;
  readonly #spareBytes: (() => number) | undefined;
  readonly #log: Logger;
  #droppedBytes = 0;
  /** A hold that was not allowed to grow. It is rejected without a search until another hold grows. */
  #rejected: Hold<H> | undefined;
  #warnedAtMs = Number.NEGATIVE_INFINITY;

  constructor({ name, bytesMax, outsizedShare, spareBytes, clock, log }: MemoryPoolOptions) {
    this.name = name;
    this.bytesMax = bytesMax;
    this.#outsizedBytes = bytesMax * (outsizedShare ?? Number.POSITIVE_INFINITY);
    this.#spareBytes = spareBytes;
    this.clock = clock;
    this.#log = log;
  }

  /** Creates an empty hold. */
  open(holder: H, onDrop: () => void): Hold<H> {
    return new Hold(holder, this.clock.nowMs(), onDrop);
  }

  /** Adds bytes to a hold, and drops other holds if necessary. Returns false, and adds nothing, if they do not fit. */
  tryAdd(hold: Hold<H>, bytes: number): boolean {
    if (hold.isDropped) return false;
    if (this.bytes + bytes > this.bytesMax && !this.#makeSpace(hold, bytes)) return false;
    if (hold !== this.#rejected) this.#rejected = undefined;
    this.add(hold, bytes);
    return true;
  }

  /** Enlarges the hold of an arriving request to `bytes`, which counts as progress. Returns false if they do not fit. */
  tryGrowTo(hold: Hold<H>, bytes: number): boolean {
    hold.progressAtMs = this.clock.nowMs();
    return this.tryAdd(hold, bytes - hold.bytes);
  }

  /** Records that `bytes` of a request have arrived. A trickle does not count as progress. */
  recordArrival(hold: Hold<H>, bytes: number): void {
    if (bytes >= hold.bytes * SMALL_SHARE) hold.progressAtMs = this.clock.nowMs();
  }

  /** Changes the size of a hold without checking the limit. A negative number releases bytes. */
  add(hold: Hold<H>, bytes: number): void {
    hold.bytes += bytes;
    this.bytes += bytes;
    if (hold.isDropped) this.#droppedBytes += bytes;
    else if (hold.bytes === 0) this.#unlist(hold);
    else if (hold.index < 0) hold.index = this.holds.push(hold) - 1;
  }

  release(hold: Hold<H>): void {
    this.add(hold, -hold.bytes);
  }

  /** Records that the owner of a hold is gone. Its bytes count until they are released, but it cannot grow. */
  abandon(hold: Hold<H>): void {
    if (hold.isDropped) return;
    this.#unlist(hold);
    hold.isDropped = true;
    this.#droppedBytes += hold.bytes;
  }

  /** Drops holds, if the pool is over its limit because of memory that could not be declined. */
  enforceLimit(): void {
    const bytesMax = this.bytesMax + (this.#spareBytes?.() ?? 0);
    if (this.#liveBytes > bytesMax) this.dropUntil(bytesMax * (1 - FREED_SHARE), () => true);
  }

  /**
   * Drops holds for which `mayDrop` is true, until the others have at most `targetBytes`. Stops early when it is the
   * turn of `requester`.
   */
  protected dropUntil(targetBytes: number, mayDrop: (hold: Hold<H>) => boolean, requester?: Hold<H>): void {
    while (this.#liveBytes > targetBytes) {
      const losers = this.#losers(mayDrop);
      if (losers.length === 0) return;
      for (const hold of losers) {
        if (this.#liveBytes <= targetBytes) return;
        // Dropping one hold can close a connection, which releases others.
        if (hold.index < 0) continue;
        this.#warn(hold);
        if (hold === requester) {
          this.#rejected = hold;
          return;
        }
        this.dropCount++;
        this.abandon(hold);
        hold.holder.onDropped?.();
        hold.onDrop();
      }
    }
  }

  get #liveBytes(): number {
    return this.bytes - this.#droppedBytes;
  }

  #makeSpace(hold: Hold<H>, bytes: number): boolean {
    // Dropped holds are released when their handlers finish. Until then the pool may exceed its limit, mostly in favour
    // of trusted clients and newcomers.
    const isFavoured = hold.holder.isTrusted || hold.bytes < this.bytesMax * SMALL_SHARE;
    const isConfined = this.#spareBytes !== undefined && hold.holder.isSuspect === true;
    const spareBytes = isConfined ? 0 : (this.#spareBytes?.() ?? 0);
    const bytesMax = this.bytesMax + spareBytes;
    if (this.#liveBytes + bytes > bytesMax && hold !== this.#rejected) {
      hold.progressAtMs = Math.max(hold.progressAtMs, this.clock.nowMs());
      const mayDrop = ({ holder }: Hold): boolean => !isConfined || holder.isSuspect === true;
      this.dropUntil(bytesMax - this.bytesMax * FREED_SHARE - bytes, mayDrop, hold);
    }
    const ceilingBytes = spareBytes + this.bytesMax * (isFavoured ? 2 : 1.25);
    return !hold.isDropped && this.#liveBytes + bytes <= bytesMax && this.bytes + bytes <= ceilingBytes;
  }

  /** Returns the holds that lose their memory next, in order. */
  #losers(mayDrop: (hold: Hold<H>) => boolean): Hold<H>[] {
    const nowMs = this.clock.nowMs();
    const all = this.holds.filter((hold) => hold.progressAtMs <= nowMs && mayDrop(hold));
    const narrow = (wider: Hold<H>[], isSpared: (holder: H) => boolean | undefined): Hold<H>[] => {
      const others = wider.filter(({ holder }) => !isSpared(holder));
      return sizeOf(others) >= this.bytesMax * UNTRUSTED_SHARE ? others : wider;
    };
    const untrusted = narrow(all, ({ isTrusted }) => isTrusted);
    const holds = ofHeaviestHost(narrow(untrusted, ({ isProven, isTrusted }) => isProven || isTrusted));
    const bytesMin = sizeOf(holds) / holds.length / 2;
    const excessOf = ({ bytes }: Hold): number => Math.max(0, bytes - this.#outsizedBytes);
    return holds
      .filter(({ bytes }) => bytes >= bytesMin)
      .sort((a, b) => excessOf(b) - excessOf(a) || a.progressAtMs - b.progressAtMs || b.bytes - a.bytes);
  }

  #unlist(hold: Hold<H>): void {
    if (hold.index < 0) return;
    const last = this.holds.pop() as Hold<H>;
    if (last !== hold) {
      this.holds[hold.index] = last;
      last.index = hold.index;
    }
    hold.index = -1;
  }

  #warn({ holder, bytes }: Hold): void {
    const nowMs = this.clock.nowMs();
    if (nowMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return;
    this.#warnedAtMs = nowMs;
    this.#log.warn(
      `the memory for client ${this.name} is used up; rejecting or disconnecting the clients that hold the most without making progress. If the load is legitimate, give the server more memory`,
      { bytesMax: this.bytesMax, host: holder.host, heldBytes: bytes },
    );
  }
}

function sizeOf(holds: readonly Hold[]): number {
  return holds.reduce((sum, { bytes }) => sum + bytes, 0);
}

function ofHeaviestHost<T extends Hold>(holds: readonly T[]): T[] {
  const bytesByHost = new Map<string, number>();
  let heaviest = { host: "", bytes: 0 };
  for (const { holder, bytes: ownBytes } of holds) {
    const bytes = (bytesByHost.get(holder.host) ?? 0) + ownBytes;
    bytesByHost.set(holder.host, bytes);
    if (bytes > heaviest.bytes) heaviest = { host: holder.host, bytes };
  }
  return holds.filter(({ holder }) => holder.host === heaviest.host);
}
