/** The account of all memory that the clients of one member can hold. See ../DESIGN.md. */

import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { Clock, Timer } from "../../../lib/clock.ts";
import { IntMap } from "../../../lib/collections/int-map.ts";
import type { Logger } from "../../../lib/logger.ts";
import { type Metrics, noMetrics } from "../../../lib/metrics/metrics.ts";
import { acceptedSocketOf } from "../../../lib/node-internals.ts";
import { remoteAddressOf } from "../../../lib/remote-address.ts";
import { BoundedCache } from "../../util/bounded-cache.ts";
import { ByteSemaphore } from "../../util/byte-semaphore.ts";
import { ClientAccount, costBytes, type Pools } from "./client-account.ts";
import { MemoryPool } from "./memory-pool.ts";
import { ResponsePool } from "./response-pool.ts";
import { UserShares } from "./user-shares.ts";
import { YieldQueue } from "./yield-queue.ts";

/** The fraction of the member's client memory that each use gets. */
const shares = {
  connections: 3 / 8,
  requests: 3 / 16,
  /** Unread responses can reach twice this share before clients are disconnected immediately. */
  responses: 5 / 32,
  decompression: 1 / 16,
  /** Each of the two caches. */
  cache: 1 / 64,
  /** Reads of single keys and of lists from disk, each. They reserve for values of the maximum size, and so use far less. */
  diskReads: 1 / 4,
  historyScans: 1 / 8,
} as const;
/** Number of requests of the maximum size that always fit, however large `--max-request-bytes` is. */
const LARGEST_REQUESTS_MIN = 4;
/** A connection with more than this fraction of the memory for connections is the first to lose. */
const OUTSIZED_SHARE = 1 / 8;
const CHECK_INTERVAL_MS = 1_000;

export interface ClientMemoryOptions {
  /** The member's memory for clients (`MemoryBudget.clientBytes`). */
  readonly bytesMax: number;
  /** Maximum size of one request message, in bytes. */
  readonly messageBytesMax: number;
  /** Maximum size of one response, in bytes (`MemoryBudget.responseBytesMax`). */
  readonly responseBytesMax: number;
  readonly isAuthEnabled: () => boolean;
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics?: Metrics;
}

/** The state of one use of client memory, for the metrics. */
export interface MemoryUse {
  readonly name: string;
  readonly bytes: number;
  readonly bytesMax: number;
  /** Number of requests and connections that have been dropped to free memory. */
  readonly dropCount: number;
}

export class ClientMemory implements Pools {
  readonly clock: Clock;
  /** Connections, their buffered input, and their streams, including cancelled ones whose handlers still run. */
  readonly connections: MemoryPool;
  /** Requests that are arriving, waiting or being handled. */
  readonly requests: MemoryPool;
  readonly responses: ResponsePool;
  readonly responseBytesMax: number;
  readonly decompression: ByteSemaphore;
  /** Suspects decompress separately, so that other clients never wait behind them. */
  readonly suspectDecompression: ByteSemaphore;
  readonly isAuthEnabled: () => boolean;
  /** Reads from disk. Single keys do not wait behind lists, nor lists behind scans of the whole history. */
  readonly diskReads: Readonly<Record<"keys" | "lists" | "scans", ByteSemaphore>>;
  /** The part of `diskReads.scans` that one user can take. */
  readonly scanShares: UserShares;
  /** Queues for converting JSON. Responses have their own, so that a flood of requests does not delay them. */
  readonly requestTurns: YieldQueue;
  readonly responseTurns: YieldQueue;
  readonly #bytesMax: number;
  readonly #caches: BoundedCache<unknown>[] = [];
  readonly #accountsBySocket = new WeakMap<Duplex, ClientAccount>();
  readonly #accounts = new IntMap<ClientAccount>();
  #lastNumber = 0;
  #checkTimer: Timer | undefined;
  #isReadingSuspended = false;
  #resumesNewestFirst = false;

  constructor({
    bytesMax,
    messageBytesMax,
    responseBytesMax,
    isAuthEnabled,
    clock,
    log,
    metrics = noMetrics,
  }: ClientMemoryOptions) {
    const poolOf = (name: "connections" | "requests" | "responses", bytesMin = 0) => ({
      name,
      bytesMax: Math.max(bytesMin, Math.floor(bytesMax * shares[name])),
      clock,
      log,
    });
    this.clock = clock;
    this.#bytesMax = bytesMax;
    this.responseBytesMax = responseBytesMax;
    this.connections = new MemoryPool({ ...poolOf("connections"), outsizedShare: OUTSIZED_SHARE });
    this.requests = new MemoryPool({
      ...poolOf("requests", LARGEST_REQUESTS_MIN * messageBytesMax),
      spareBytes: () => Math.max(0, this.connections.bytesMax - this.connections.bytes),
    });
    this.isAuthEnabled = isAuthEnabled;
    this.responses = new ResponsePool(poolOf("responses"), isAuthEnabled);
    this.decompression = new ByteSemaphore(Math.max(2 * messageBytesMax, bytesMax * shares.decompression));
    this.suspectDecompression = new ByteSemaphore(messageBytesMax);
    const diskBytes = bytesMax * shares.diskReads;
    this.diskReads = {
      keys: new ByteSemaphore(diskBytes),
      lists: new ByteSemaphore(diskBytes),
      scans: new ByteSemaphore(bytesMax * shares.historyScans),
    };
    this.scanShares = new UserShares(this.diskReads.scans.bytesMax / 2);
    this.requestTurns = new YieldQueue(clock);
    this.responseTurns = new YieldQueue(clock);
    const byUse = (measure: "bytes" | "bytesMax" | "dropCount") => () =>
      this.uses.map((use) => ({ labels: { use: use.name }, value: use[measure] }));
    metrics.gaugeFrom(
      "metastore_client_memory_bytes",
      "Memory that clients hold or have reserved, in bytes.",
      byUse("bytes"),
      ["use"],
    );
    metrics.gaugeFrom(
      "metastore_client_memory_limit_bytes",
      "Memory from which clients wait or are dropped, in bytes.",
      byUse("bytesMax"),
      ["use"],
    );
    metrics.counterFrom(
      "metastore_client_memory_drops_total",
      "Requests and connections that were dropped to free memory.",
      byUse("dropCount"),
      ["use"],
    );
  }

  /**
   * Returns the account of a connection, and opens it if this is the first use. A TLS socket has the account of the
   * socket that it is layered on.
   */
  accountOf(socket: Duplex, host?: string): ClientAccount {
    const accepted = acceptedSocketOf(socket);
    return this.#accountsBySocket.get(accepted) ?? this.#open(accepted, host);
  }

  /** Makes an in-memory stream, which carries one request of a connection, use that connection's account. */
  share(stream: Duplex, account: ClientAccount): void {
    this.#accountsBySocket.set(stream, account);
  }

  /**
   * Stops reading from suspects and unproven clients for the rest of this event-loop iteration. Node frees the memory of
   * a closed connection only after that, and one iteration can deliver input from thousands of connections.
   */
  onEvicted(): void {
    if (this.#isReadingSuspended) return;
    this.#isReadingSuspended = true;
    const suspended = [...this.#accounts.values()].filter(
      ({ isTrusted, isSuspect, isProven }) => isSuspect || !(isTrusted || isProven),
    );
    for (const account of suspended) account.suspendReading();
    this.clock.defer(() => {
      this.#isReadingSuspended = false;
      // Connections are read in the order in which they resume. It alternates, so that no end of the list starves.
      this.#resumesNewestFirst = !this.#resumesNewestFirst;
      for (const account of this.#resumesNewestFirst ? suspended.reverse() : suspended)
        account.resumeReading();
    });
  }

  /** Creates a cache whose keys are chosen by clients. */
  createCache<V>(): BoundedCache<V> {
    const cache = new BoundedCache<V>(this.#bytesMax * shares.cache);
    this.#caches.push(cache);
    return cache;
  }

  get uses(): readonly MemoryUse[] {
    const use = (name: string, parts: readonly Pick<MemoryUse, "bytes" | "bytesMax">[]): MemoryUse => ({
      name,
      bytes: parts.reduce((sum, { bytes }) => sum + bytes, 0),
      bytesMax: parts.reduce((sum, { bytesMax }) => sum + bytesMax, 0),
      dropCount: 0,
    });
    const reserved = ({ acquiredBytes, bytesMax }: ByteSemaphore) => ({ bytes: acquiredBytes, bytesMax });
    return [
      this.connections,
      this.requests,
      this.responses,
      use("decompression", [this.decompression, this.suspectDecompression].map(reserved)),
      use("disk_reads", Object.values(this.diskReads).map(reserved)),
      use("caches", this.#caches),
    ];
  }

  #open(socket: Duplex, host = remoteAddressOf(socket as Socket) ?? "unknown"): ClientAccount {
    const account = new ClientAccount(socket, host, this);
    if (socket.destroyed) {
      account.close();
      return account;
    }
    this.#accountsBySocket.set(socket, account);
    const number = ++this.#lastNumber;
    this.#accounts.set(number, account);
    this.#checkTimer ??= this.clock.every(CHECK_INTERVAL_MS, () => this.#check());
    socket.once("close", () => {
      account.close();
      // V8 frees a closed socket late, and the entry would keep the whole connection in memory until then.
      this.#accountsBySocket.delete(socket);
      this.#accounts.delete(number);
      if (this.#accounts.size > 0) return;
      this.#checkTimer?.cancel();
      this.#checkTimer = undefined;
    });
    account.addFixed(costBytes.socket);
    return account;
  }

  #check(): void {
    // A paused socket fills its buffer without an event.
    for (const account of this.#accounts.values()) account.measureInput();
    this.requests.enforceLimit();
    this.responses.checkReaders();
  }
}
