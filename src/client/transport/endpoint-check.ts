/**
 * Checks that a client's endpoints belong to one cluster and one timeline. Otherwise its calls would reach an arbitrary
 * store, and its locks would not exclude other clients.
 */

import { Metadata } from "@grpc/grpc-js";
import { decodeWatchResponse, encodeWatchRequest } from "../../codec/index.ts";
import { EMPTY, fromUtf8 } from "../../lib/bytes.ts";
import { grpcCode } from "../../lib/errors.ts";
import type { Timer } from "../clock.ts";
import { isMemberUnavailable, mixedEndpointsText } from "../errors.ts";
import type { ResolvedOptions } from "../options.ts";
import { unlessAborted } from "./abort.ts";
import { CallFailure, noResponseInTimeText } from "./call-failure.ts";
import type { Connection } from "./connection.ts";
import { afterSilence } from "./dialer.ts";
import { healthPath, watchPath } from "./methods.ts";

/** Time without any bytes after which another endpoint is left out of a comparison, in milliseconds. */
const silenceMs = 250;
/** Time for which a mismatch is reported without connecting to the endpoints again, in milliseconds. */
const mismatchMs = 500;
/** The identity of a server that reveals none, such as etcd's gRPC proxy. */
const anonymous = "";

/** Compares the endpoints of one list whenever the client is about to use a connection with a new identity. */
export class EndpointCheck {
  readonly #options: ResolvedOptions;
  readonly #connectOthers: (connection: Connection) => Connection[];
  readonly #pending = new Map<Connection, Promise<void>>();
  /** The identity that all responding endpoints had in the last comparison. */
  #agreed: string | undefined;
  #mismatch: { readonly failure: CallFailure; readonly untilMs: number } | undefined;
  #isFirstUse: boolean;

  /**
   * @param connectOthers - Returns a held connection to each of the other endpoints. The check closes and releases them.
   * @param isFirstUse - True if a mismatch is a mistake in the configuration until the endpoints have agreed once. A later
   *   mismatch is temporary, because the members of a restored cluster do not change their timeline simultaneously.
   */
  constructor(
    options: ResolvedOptions,
    connectOthers: (connection: Connection) => Connection[],
    isFirstUse: boolean,
  ) {
    this.#options = options;
    this.#connectOthers = connectOthers;
    this.#isFirstUse = isFirstUse;
  }

  /** Returns true if `connection` can be used without a comparison. */
  isPassedBy({ identity }: Connection): boolean {
    return identity !== undefined && (identity === this.#agreed || identity === anonymous);
  }

  assertNoRecentMismatch(): void {
    if (this.#mismatch && this.#options.clock.nowMs() < this.#mismatch.untilMs) throw this.#mismatch.failure;
  }

  /**
   * Compares an established connection with the other endpoints. Concurrent calls share one comparison.
   *
   * @param timeoutMs - The time after which the caller proceeds without a result.
   * @throws CallFailure if the endpoints differ.
   */
  async compare(connection: Connection, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const pending =
      this.#pending.get(connection) ??
      this.#compare(connection).finally(() => this.#pending.delete(connection));
    this.#pending.set(connection, pending);
    let timer: Timer | undefined;
    const overdue = new Promise<void>((resolve) => {
      timer = this.#options.clock.after(timeoutMs, resolve);
    });
    await unlessAborted(Promise.race([pending, overdue]), signal).finally(() => timer?.cancel());
  }

  async #compare(connection: Connection): Promise<void> {
    const { clock } = this.#options;
    // A proxy keeps the connection open while its members are restored, so an earlier identity may be outdated.
    connection.identity = await identify(connection, this.#options);
    const { identity, endpoint } = connection;
    if (!identity || identity === this.#agreed) return;
    const others = this.#connectOthers(connection).map(async (other) => {
      const close = (): void => other.close();
      const timer = afterSilence(clock, silenceMs, () => other.bytesRead, close);
      const found = await identify(other, this.#options);
      timer.cancel();
      close();
      other.release();
      return { endpoint: other.endpoint, identity: found };
    });
    const known = [{ endpoint, identity }, ...(await Promise.all(others))].filter((each) => each.identity);
    this.#agreed = known.every((each) => each.identity === identity) ? identity : undefined;
    this.#isFirstUse &&= this.#agreed === undefined;
    if (this.#agreed !== undefined) return;
    const list = known.map((each) => `${each.endpoint.name} has ${each.identity}`).sort();
    const text = `${mixedEndpointsText}: ${list.join(", ")}; list only the members of one cluster, or stop the members that a recovery has replaced`;
    const grpc = this.#isFirstUse ? grpcCode.failedPrecondition : grpcCode.unavailable;
    this.#mismatch = { failure: new CallFailure(grpc, text, false), untilMs: clock.nowMs() + mismatchMs };
    throw this.#mismatch.failure;
  }
}

/**
 * Returns the timeline of a MetaStore member or the cluster of an etcd member as a text, or undefined if the member does
 * not respond. Neither request needs credentials or a leader.
 */
async function identify(connection: Connection, options: ResolvedOptions): Promise<string | undefined> {
  const deadlineMs = options.clock.nowMs() + options.connectTimeoutMs;
  try {
    const reply = await connection.unary(healthPath, Buffer.alloc(0), new Metadata(), deadlineMs, undefined);
    if (reply.timelineId !== undefined) return `the timeline ${reply.timelineId}`;
    const { header } = decodeWatchResponse(await firstWatchResponse(connection, options));
    return header?.clusterId ? `the cluster ID ${header.clusterId.toString(16)}` : anonymous;
  } catch (error) {
    return error instanceof CallFailure && isMemberUnavailable(error.grpc) ? undefined : anonymous;
  }
}

/** Requests a watch. Even if etcd rejects it for lack of a token, the response has a header, unlike a unary error. */
function firstWatchResponse(connection: Connection, options: ResolvedOptions): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const finish = (result: Buffer | CallFailure): void => {
      timer.cancel();
      call.cancel();
      if (result instanceof CallFailure) reject(result);
      else resolve(result);
    };
    const call = connection.duplex(watchPath, new Metadata(), { onMessage: finish, onEnd: finish });
    const timer = options.clock.after(options.connectTimeoutMs, () =>
      finish(new CallFailure(grpcCode.deadlineExceeded, noResponseInTimeText, true)),
    );
    const flags = { progressNotify: false, prevKv: false, fragment: false, filters: [] };
    const request = { key: fromUtf8("health"), rangeEnd: EMPTY, startRevision: 0, watchId: 0, ...flags };
    call.send(encodeWatchRequest({ case: "create", request }));
  });
}
