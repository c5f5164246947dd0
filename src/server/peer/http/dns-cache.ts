/**
 * Resolves peer host names so that a slow or unreachable DNS server does not stall connections to other
 * peers.
 *
 * A DNS lookup can block a thread of libuv's small thread pool for many seconds, and so hold up other
 * lookups. This module therefore limits concurrent lookups, merges lookups of the same name, and falls back
 * to the last known addresses.
 */

import { type LookupAddress, type LookupOptions, lookup } from "node:dns";
import type { LookupFunction } from "node:net";
import { type Clock, SystemClock, type Timer } from "../../../lib/clock.ts";

type LookupDone = (error: NodeJS.ErrnoException | null, addresses: LookupAddress[]) => void;
export type LookupAll = (hostname: string, options: LookupOptions & { all: true }, done: LookupDone) => void;

/** Maximum number of concurrent DNS lookups, not counting those that are considered hanging. */
const CONCURRENT_LOOKUPS_MAX = 2;
/**
 * Time after which a DNS lookup is considered hanging, in milliseconds. A hanging lookup no longer counts
 * towards the normal limit on concurrent lookups, only towards a higher overall limit.
 */
const HANGING_MS = 500;
const RUNNING_MAX = 4;
/** Maximum number of concurrent DNS lookups of names whose previous lookup hung. */
const SLOW_LOOKUPS_MAX = 1;
/**
 * How long a caller waits for a fresh DNS result before it gets the cached addresses. Without cached
 * addresses, TIMEOUT_MS applies.
 */
const CACHE_FALLBACK_MS = 100;
const TIMEOUT_MS = 4_000;
/** Maximum number of cached host names, which is well above the number of members in a cluster. */
const CACHED_NAMES_MAX = 256;

interface Waiter {
  readonly done: LookupDone;
  readonly timer: Timer;
}

interface PendingLookup {
  readonly hostname: string;
  readonly waiters: Set<Waiter>;
  isHanging: boolean;
}

/**
 * A DNS resolver with a fallback cache. Pass its `lookup` property as the `lookup` option of `net.connect`.
 */
export class DnsCache {
  readonly #lookupAll: LookupAll;
  readonly #clock: Clock;
  readonly #running = new Map<string, PendingLookup>();
  readonly #queue = new Map<string, PendingLookup>();
  /** Addresses from the last successful lookup of each host name. */
  readonly #cache = new Map<string, LookupAddress[]>();
  /** Host names whose last lookup took longer than HANGING_MS. */
  readonly #slow = new Set<string>();

  /** Creates an empty DNS cache. Tests can replace the system resolver with `lookupAll`. */
  constructor(lookupAll: LookupAll = lookup, clock: Clock = new SystemClock()) {
    this.#lookupAll = lookupAll;
    this.#clock = clock;
  }

  readonly lookup: LookupFunction = (hostname, options, done) => {
    this.#resolve(hostname, (error, addresses) => {
      const family = options.family === 4 || options.family === "IPv4" ? 4 : options.family === 6 ? 6 : 0;
      const matching = addresses.filter((each) => family === 0 || each.family === family);
      const [first] = matching;
      if (error !== null || first === undefined) {
        done(error ?? failure("ENOTFOUND", `no address found for ${hostname}`), "", 0);
      } else if (options.all === true) done(null, matching);
      else done(null, first.address, first.family);
    });
  };

  #resolve(hostname: string, done: LookupDone): void {
    let pending = this.#running.get(hostname) ?? this.#queue.get(hostname);
    if (pending === undefined) {
      pending = { hostname, waiters: new Set(), isHanging: false };
      this.#queue.set(hostname, pending);
    }
    const { waiters } = pending;
    const waiter: Waiter = {
      done,
      timer: this.#clock.after(this.#cache.has(hostname) ? CACHE_FALLBACK_MS : TIMEOUT_MS, () => {
        waiters.delete(waiter);
        this.#complete(hostname, done, failure("ETIMEOUT", `DNS lookup of ${hostname} timed out`), []);
      }),
    };
    waiters.add(waiter);
    this.#startQueued();
  }

  /**
   * Passes the result of a DNS lookup to one waiting caller. If the lookup failed or timed out, the caller
   * gets the cached addresses, if any. An ENOTFOUND error is always passed on, because it means that the name
   * does not exist.
   */
  #complete(
    hostname: string,
    done: LookupDone,
    error: NodeJS.ErrnoException | null,
    addresses: LookupAddress[],
  ): void {
    const cached = error === null || error.code === "ENOTFOUND" ? undefined : this.#cache.get(hostname);
    if (cached === undefined) done(error, addresses);
    else done(null, cached);
  }

  #startQueued(): void {
    for (const pending of this.#queue.values()) {
      const running = [...this.#running.values()];
      const timely = running.filter(({ isHanging }) => !isHanging).length;
      if (timely >= CONCURRENT_LOOKUPS_MAX || running.length >= RUNNING_MAX) return;
      const slow = running.filter(({ hostname }) => this.#slow.has(hostname)).length;
      if (this.#slow.has(pending.hostname) && slow >= SLOW_LOOKUPS_MAX) continue;
      this.#queue.delete(pending.hostname);
      this.#begin(pending);
    }
  }

  #begin(pending: PendingLookup): void {
    const { hostname, waiters } = pending;
    this.#running.set(hostname, pending);
    const hanging = this.#clock.after(HANGING_MS, () => {
      pending.isHanging = true;
      this.#slow.add(hostname);
      this.#startQueued();
    });
    this.#lookupAll(hostname, { all: true }, (error, addresses) => {
      hanging.cancel();
      this.#running.delete(hostname);
      if (!pending.isHanging) this.#slow.delete(hostname);
      if (error === null && addresses.length > 0) this.#remember(hostname, addresses);
      for (const { done, timer } of waiters) {
        timer.cancel();
        this.#complete(hostname, done, error, error === null ? addresses : []);
      }
      this.#startQueued();
    });
  }

  #remember(hostname: string, addresses: LookupAddress[]): void {
    if (this.#cache.size >= CACHED_NAMES_MAX) this.#cache.clear();
    if (this.#slow.size >= CACHED_NAMES_MAX) this.#slow.clear();
    this.#cache.set(hostname, addresses);
  }
}

function failure(code: string, text: string): NodeJS.ErrnoException {
  return Object.assign(new Error(text), { code });
}
