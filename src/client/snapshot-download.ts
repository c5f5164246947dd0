/** Reads long streams from one member: a backup (Maintenance.Snapshot), and the source of an archive (Archive.Follow). */

import { Metadata, type ServiceError } from "@grpc/grpc-js";
import { decodeSnapshotResponse, type SnapshotResponse } from "../codec/index.ts";
import { corruptSourceText, DecodeError, errorTable, grpcCode } from "../lib/errors.ts";
import { publishRetry } from "./diagnostics.ts";
import { isMemberUnavailable, isTokenRejection } from "./errors.ts";
import { toRangeRequest } from "./kv/requests.ts";
import type { ResolvedOptions } from "./options.ts";
import { abortedFailure, onAbort, unlessAborted } from "./transport/abort.ts";
import type { Authenticator } from "./transport/authenticator.ts";
import { backoffMs } from "./transport/backoff.ts";
import { CallFailure, toCallFailure } from "./transport/call-failure.ts";
import type { Connection, ReadCall } from "./transport/connection.ts";
import type { EndpointPool } from "./transport/endpoint-pool.ts";
import { methods, snapshotPath, withLeaderRequired } from "./transport/methods.ts";

/** @internal */
export interface DownloadOptions {
  readonly pool: EndpointPool;
  readonly authenticator: Authenticator;
  readonly resolved: ResolvedOptions;
  /**
   * The member to download from. If undefined, the endpoints are tried in the client's failover order until
   * one responds.
   */
  readonly connection: Connection | undefined;
  /** Maximum time to wait for the next message, in milliseconds. */
  readonly idleTimeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Whether a failure of `connection` makes later calls start with another endpoint, as it does without `connection`. */
  readonly movesOnFailure?: boolean;
}

/** Attempts to find a member that can send a current backup. One address can lead to several members. */
const quorumTriesMin = 4;
const noBytes = Buffer.alloc(0);

/**
 * A backup that is being downloaded from one member. Create it with {@link MaintenanceClient.snapshot}, and
 * iterate over it only once.
 *
 * The server sends data only as fast as it is consumed. The last 32 bytes are the SHA-256 of all preceding
 * bytes. The backup is complete only if the iteration ends without an error.
 */
export class SnapshotDownload implements AsyncIterable<Buffer> {
  /** The number of bytes received so far. */
  receivedBytes = 0;
  /** The server's estimate of the number of remaining bytes, or undefined before the first chunk. */
  remainingBytes: number | undefined;
  /**
   * The etcd storage version of the data. It is empty before the first chunk, and if the server is too old to
   * report it.
   */
  version = "";
  readonly #download: Download<SnapshotResponse>;

  /** @internal Prepares the download of a backup. Nothing is sent until it is iterated. */
  constructor(options: DownloadOptions) {
    this.#download = new Download(snapshotPath, noBytes, decodeSnapshotResponse, options);
  }

  /** The address, such as `host:port`, of the member that sends the backup. */
  get endpoint(): string {
    return this.#download.endpoint;
  }

  /**
   * Whether the backup has every write that was acknowledged before the download began. It is false before the first
   * chunk, and if no endpoint could confirm that with a quorum, so that the backup may be stale.
   */
  get isCurrent(): boolean {
    return this.#download.isCurrent;
  }

  /**
   * Starts the download. It fails over to another endpoint only before the first byte has arrived.
   *
   * @returns The chunks of the backup, in order.
   * @throws {@link MetaStoreError} if the download fails, times out or is cancelled.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer, void> {
    for await (const message of this.#download) {
      this.version = message.version;
      this.remainingBytes = message.remainingBytes;
      this.receivedBytes += message.blob.length;
      if (message.blob.length > 0) yield message.blob;
    }
  }
}

/** @internal A server-streaming call. It fails over to another endpoint only before its first message has arrived. */
export class Download<Message> implements AsyncIterable<Message> {
  /** The address of the member that the call was last sent to. */
  endpoint: string;
  /** Whether the member that sends a backup had caught up with its cluster. */
  isCurrent = false;
  readonly #path: string;
  readonly #request: Buffer;
  readonly #decode: (bytes: Buffer) => Message;
  readonly #options: DownloadOptions;
  /** True unless the caller has chosen the member. */
  readonly #movesOn: boolean;
  #metadata = new Metadata();
  #hasReceived = false;

  constructor(path: string, request: Buffer, decode: (bytes: Buffer) => Message, options: DownloadOptions) {
    this.#path = path;
    this.#request = request;
    this.#decode = decode;
    this.#options = options;
    this.#movesOn = options.connection === undefined || options.movesOnFailure === true;
    this.endpoint = (options.connection ?? options.pool.current()).endpoint.name;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Message, void> {
    const { pool, authenticator, resolved, connection: chosen, signal } = this.#options;
    const deadlineMs = resolved.clock.nowMs() + resolved.timeoutMs;
    let triesLeft = chosen === undefined ? pool.size : 1;
    const roundLength = chosen === undefined ? Math.max(pool.size, quorumTriesMin) : 1;
    /** A member that could not reach a quorum. Its backup may be stale, so all others are tried first. */
    let leaderless: Connection | undefined;
    for (let retries = 0; ; retries++) {
      const isLocalLogin = leaderless !== undefined && retries % (roundLength + 1) === roundLength;
      const wanted = isLocalLogin ? leaderless : chosen;
      if (isLocalLogin) leaderless = undefined;
      const connection = wanted === undefined ? pool.current() : pool.latest(wanted);
      this.endpoint = connection.endpoint.name;
      let failure: CallFailure;
      connection.hold();
      try {
        yield* this.#read(connection, isLocalLogin);
        return;
      } catch (error) {
        if (!(error instanceof CallFailure)) throw error;
        failure = authenticator.checkToken(this.#metadata, error, retries);
      } finally {
        connection.release();
      }
      const isUnavailable = isMemberUnavailable(failure.grpc);
      if (this.#movesOn && isUnavailable && !failure.isAboutCredentials) pool.failOver(connection, failure);
      // A login that is pending when the member loses its leader fails with "leader changed".
      const isLeaderLost =
        failure.isNoLeader || (!failure.isSent && failure.message === errorTable.leaderChanged.text);
      // Authentication is retried until the deadline, because it fails during an election or a change of password.
      const isLogin = failure.isAboutCredentials || isLeaderLost;
      const delayMs = isLogin && retries > 0 ? backoffMs(retries) : 0;
      if (!isLogin) triesLeft--;
      if (isLeaderLost && !isLocalLogin && this.#path === snapshotPath) leaderless = connection;
      const isExhausted = isLogin ? resolved.clock.nowMs() + delayMs >= deadlineMs : triesLeft <= 0;
      const mayReachOther = failure.message === corruptSourceText && retries + 1 < roundLength;
      const isLast = isExhausted && leaderless === undefined && !mayReachOther;
      const error = failure.toError(this.endpoint, false, signal?.reason);
      if (this.#hasReceived || isLast || !isUnavailable) throw error;
      publishRetry(this.#path, delayMs, () => error);
      if (delayMs > 0) await pool.pause(delayMs, signal);
    }
  }

  async *#read(connection: Connection, isLocalLogin: boolean): AsyncGenerator<Message, void> {
    const { pool, authenticator, resolved, idleTimeoutMs, signal } = this.#options;
    if (signal?.aborted) throw abortedFailure(false);
    const connectMs = Math.min(idleTimeoutMs, resolved.connectTimeoutMs);
    await unlessAborted(connection.waitForConnect(connectMs), signal);
    // The connection is established, so this only compares the endpoints.
    if (this.#movesOn && connection.isReady) await pool.waitForConnect(connection, connectMs, signal);
    this.#metadata = isLocalLogin
      ? await authenticator.localMetadata(connection, resolved.timeoutMs, signal)
      : await authenticator.metadata(connection, resolved.timeoutMs, signal);
    const checksQuorum = this.#path === snapshotPath && !isLocalLogin;
    const revisionMin = checksQuorum ? await this.#readRevision(connection) : 0;
    if (signal?.aborted) throw abortedFailure(false);
    // With this header, MetaStore catches up with its cluster before it sends a backup.
    const metadata = checksQuorum ? withLeaderRequired(this.#metadata) : this.#metadata;
    const call = connection.read(this.#path, this.#request, metadata);
    // Cancelling the call emits an error, which would be uncaught without a listener.
    call.on("error", () => {});
    const stopListening = onAbort(signal, () => call.cancel());
    const messages: AsyncIterator<Buffer> = call[Symbol.asyncIterator]();
    try {
      for (;;) {
        const next = await this.#next(messages, call);
        if (next.done === true) return;
        const message = this.#decode(next.value);
        const header = checksQuorum ? (message as SnapshotResponse).header : undefined;
        if (header !== undefined && header.revision < revisionMin) throw noLeaderFailure();
        this.#hasReceived = true;
        this.isCurrent = checksQuorum;
        yield message;
      }
    } catch (error) {
      if (error instanceof DecodeError) {
        throw new CallFailure(grpcCode.internal, `cannot decode a response: ${error.message}`, true);
      }
      throw error instanceof CallFailure ? error : toCallFailure(error as ServiceError);
    } finally {
      stopListening();
      call.cancel();
      // Unread data would keep the call open, and with it the connection.
      call.destroy();
    }
  }

  /**
   * Returns the revision of a linearizable read, which a current backup must have reached. The read is needed if the
   * member does not catch up by itself: etcd never does, and etcd's gRPC proxy drops the `hasleader` header.
   *
   * @throws CallFailure "no leader" if the member is reachable but cannot serve that read, like a learner.
   */
  async #readRevision(connection: Connection): Promise<number> {
    const { resolved, idleTimeoutMs, signal } = this.#options;
    const { path, encode, decode } = methods.range;
    // A proxy forwards a range, but may respond to a request for the member list itself.
    const request = encode(toRangeRequest("\0", { countOnly: true }));
    const deadlineMs = resolved.clock.nowMs() + idleTimeoutMs;
    const metadata = withLeaderRequired(this.#metadata);
    try {
      const { bytes } = await connection.unary(path, request, metadata, deadlineMs, signal);
      return decode(bytes).header?.revision ?? 0;
    } catch (error) {
      const { message } = error as Error;
      const isDenied = isTokenRejection(message) || message === errorTable.permissionDenied.text;
      throw signal?.aborted || !connection.isReady || isDenied ? error : noLeaderFailure();
    }
  }

  async #next(messages: AsyncIterator<Buffer>, call: ReadCall): Promise<IteratorResult<Buffer>> {
    const { idleTimeoutMs, resolved } = this.#options;
    let isTimedOut = false;
    const timer = resolved.clock.after(idleTimeoutMs, () => {
      isTimedOut = true;
      call.cancel();
    });
    try {
      return await messages.next();
    } catch (error) {
      if (!isTimedOut) throw error;
      throw new CallFailure(grpcCode.deadlineExceeded, `no data received for ${idleTimeoutMs} ms`, true);
    } finally {
      timer.cancel();
    }
  }
}

function noLeaderFailure(): CallFailure {
  return new CallFailure(grpcCode.unavailable, errorTable.noLeader.text, false);
}
