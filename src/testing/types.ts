/**
 * The public types of `metastore-kv/testing`. They mention no type of the server, so the package needs no type
 * declarations for the server.
 */

import type { ConnectOptions, MetaStoreClient } from "../index.ts";

/** The options that {@link startCluster} and {@link startServer} have in common. */
export interface MemberOptions {
  /**
   * Flags of `metastore serve`, by name without the leading dashes, such as `{ "max-txn-ops": 1000 }`.
   * Environment variables are not read.
   */
  readonly flags?: Readonly<Record<string, string | number | boolean>> | undefined;
  /**
   * Receives each line of the server log, without the newline, and the name of the member that wrote it. Lines
   * are JSON unless the flag `log-format` is `console`. Default: the log is discarded.
   */
  readonly log?: ((line: string, member: string) => void) | undefined;
  /**
   * Called when a member stops because of a fatal error, such as a disk failure or its removal from the
   * cluster. The process keeps running. Without this callback, `close()` rejects with the error.
   */
  readonly onFatal?: ((error: Error, member: string) => void) | undefined;
}

/** The options of {@link startCluster}. */
export interface ClusterOptions extends MemberOptions {
  /** Number of members, from 1 to 9. Default: 1. */
  readonly members?: number | undefined;
}

/**
 * The options of {@link startServer}.
 *
 * @experimental
 */
export interface ServerOptions extends MemberOptions {
  /** Directory of the member's data. It is created if it does not exist, and is never removed. */
  readonly dataDir: string;
  /**
   * Port on 127.0.0.1 on which the member serves clients. Default: a free port. To listen on another address
   * or with TLS, set the flag `listen-client-urls` instead.
   */
  readonly port?: number | undefined;
  /**
   * Aborts {@link startServer}, which otherwise waits indefinitely for a quorum. It has no effect once the
   * server has started.
   */
  readonly signal?: AbortSignal | undefined;
}

/** A lease id, a lease, or an object that holds a lease: a lock, a leadership or a session. */
export type LeaseTarget =
  | bigint
  | {
      /** The id of the lease. */
      readonly id: bigint;
    }
  | {
      /** The id of the holder's current lease, if it has one. */
      readonly leaseId: bigint | undefined;
    };

/** A cluster that runs in the calling process. Create it with {@link startCluster}. */
export interface TestCluster extends AsyncDisposable {
  /** The client address of each member as `127.0.0.1:PORT`. Any etcd client can connect to them. */
  readonly endpoints: readonly string[];
  /** The members, in the order of {@link TestCluster.endpoints}. The first member always exists. */
  readonly members: readonly [TestMember, ...TestMember[]];
  /**
   * Creates a client, which is destroyed when the cluster is closed.
   *
   * @param options - The client's options. `endpoints` defaults to all members.
   */
  connect(options?: ConnectOptions): MetaStoreClient;
  /**
   * Waits until there is a leader that a majority has confirmed, and returns it.
   *
   * @throws Error if too many members are killed, paused or isolated for a majority, or after 30 seconds.
   */
  leader(): Promise<TestMember>;
  /**
   * Discards the history before a revision. Watches and reads that need that history fail.
   *
   * @param revision - Default: the current revision. Nothing happens if it is already compacted.
   * @returns The revision, once every member that can reach the leader has applied the compaction.
   * @throws Error if the revision is in the future or there is no leader.
   */
  compact(revision?: number): Promise<number>;
  /**
   * Ends a lease now and deletes its keys, even if a client keeps it alive. Resolves once every member that
   * can reach the leader has deleted the keys. The holder learns of the loss later, so wait for its signal or event.
   *
   * @param target - A lock, a leadership, a session, a lease or a lease id.
   * @throws Error if the lease does not exist or there is no leader.
   */
  expireLease(target: LeaseTarget): Promise<void>;
  /**
   * Lets time pass for all leases without waiting. Resolves once the leader has finished its attempts to
   * revoke the leases that have expired.
   *
   * The clocks of clients do not move, so a lease that is kept alive also expires if `durationMs` exceeds its
   * remaining time.
   *
   * @param durationMs - The time to skip, in milliseconds.
   * @throws Error if there is no leader, or if the leader changes meanwhile. In the second case it is unknown
   *   whether the time was skipped.
   */
  advanceLeaseTime(durationMs: number): Promise<void>;
  /** Resets every client connection. The members keep running, and clients can reconnect immediately. */
  dropConnections(): Promise<void>;
  /**
   * Partitions one client from all members. Its connections stay open, but nothing passes through them or through
   * new ones. Other clients are not affected. What was sent meanwhile may still arrive after the reconnection.
   *
   * @param client - A client of this cluster, from {@link TestCluster.connect} or from the library's `connect()`.
   * @returns A function that ends the partition.
   * @throws Error if the client has an endpoint that is not one of {@link TestCluster.endpoints}.
   */
  cutOff(client: MetaStoreClient): Promise<() => Promise<void>>;
  /**
   * Destroys the clients from {@link TestCluster.connect}, stops the members and removes their files. Calling
   * it again returns the same promise.
   *
   * @throws The first fatal error of a member, unless {@link MemberOptions.onFatal} is set. Everything is closed
   *   nevertheless.
   */
  close(): Promise<void>;
}

/** A member of a {@link TestCluster}, with methods that inject faults. */
export interface TestMember {
  /** The member's name: `m1`, `m2` and so on. */
  readonly name: string;
  /** The member's id, as in the cluster's member list. */
  readonly id: bigint;
  /** The client address as `127.0.0.1:PORT`. It stays the same across restarts. */
  readonly endpoint: string;
  /**
   * Stops the member as if its process had crashed. Its connections are reset, requests in flight get no
   * response, and leadership is not transferred. Its data is kept. Does nothing if the member is not running.
   */
  kill(): Promise<void>;
  /**
   * Starts the member again from its data, after killing it if it is running. Resolves once the member serves
   * clients. If the member cannot reach a majority, resolves once it is waiting for one.
   */
  restart(): Promise<void>;
  /**
   * Freezes the member, like SIGSTOP. Its timers stop and its connections stay open, but it sends no responses.
   *
   * @throws Error if the member is not running.
   */
  pause(): Promise<void>;
  /** Continues after {@link TestMember.pause}. The member then handles what was sent to it meanwhile. */
  resume(): Promise<void>;
  /**
   * Blocks Raft traffic between this member and the others, until {@link TestMember.heal} is called. Clients
   * can still reach the member. The isolation outlasts a restart.
   */
  isolate(): Promise<void>;
  /**
   * Reconnects the member to the others after {@link TestMember.isolate}. It then catches up in the background.
   */
  heal(): Promise<void>;
}

/**
 * A durable member that runs in the calling process. Create it with {@link startServer}.
 *
 * @experimental
 */
export interface EmbeddedServer extends AsyncDisposable {
  /** The addresses on which the member serves clients, as `HOST:PORT` or Unix socket URLs. */
  readonly endpoints: readonly string[];
  /**
   * Creates a client, which is destroyed when the server is closed.
   *
   * @param options - The client's options. `endpoints` defaults to this member.
   */
  connect(options?: ConnectOptions): MetaStoreClient;
  /**
   * Shuts down gracefully: tries to transfer leadership, gives requests in flight a limited time to finish,
   * unlocks the data directory and destroys the clients from {@link EmbeddedServer.connect}. Calling it again
   * returns the same promise.
   *
   * @throws The member's fatal error, if it had one and {@link MemberOptions.onFatal} is not set.
   */
  close(): Promise<void>;
}
