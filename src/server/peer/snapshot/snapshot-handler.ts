/**
 * The HTTP endpoint at which a follower receives a snapshot from the leader. snapshot-receiver.ts parses the
 * request body.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import { AssertionError } from "../../../lib/assert.ts";
import type { Clock } from "../../../lib/clock.ts";
import { DecodeError, isDiskFull } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { PeerHandler } from "../../node/index.ts";
import { readCount, SNAPSHOT_BYTES_HEADER } from "../http/headers.ts";
import { type BufferedResponse, send, textResponse } from "../http/responses.ts";
import type { PeerLimits } from "../limits.ts";
import { countTransferEnd, type PeerMetrics } from "../peer-metrics.ts";
import { SnapshotReceiver } from "./snapshot-receiver.ts";

export interface SnapshotHandlerOptions {
  readonly self: bigint;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly metrics: PeerMetrics;
}

const diskFullLogMessage =
  "not enough disk space for the leader's snapshot; this member cannot catch up until you free space or enlarge the disk";
const diskFullResponseText =
  "the receiver does not have enough disk space for the snapshot; free space on it or enlarge its disk";
const busyResponse = textResponse(503, "this member is receiving too many snapshots; try again later");

/**
 * Handles POST /raft/snapshot. Each peer can have one transfer in flight, and a new transfer aborts the
 * previous one, which the sender has abandoned. Responds with 204 only after the member has stored the
 * snapshot or found that it does not need it.
 */
export class SnapshotHandler {
  readonly #options: SnapshotHandlerOptions;
  readonly #inFlight = new Map<SnapshotReceiver, bigint>();

  constructor(options: SnapshotHandlerOptions) {
    this.#options = options;
  }

  async serve(
    handler: PeerHandler,
    peer: bigint,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const { self, clock, limits, metrics } = this.#options;
    this.abort((each) => each === peer, "the peer started another snapshot transfer");
    if (this.#inFlight.size >= limits.snapshotReceptionsMax) {
      send(request, response, busyResponse, clock);
      return;
    }
    const receiver = new SnapshotReceiver({
      request,
      peer,
      self,
      clock,
      limits,
      onReceived: (bytes) => {
        metrics.of(peer).receivedBytes.value += bytes;
      },
    });
    this.#inFlight.set(receiver, peer);
    metrics.of(peer).snapshotsReceived.inFlight.value++;
    const startMs = clock.nowMs();
    let failure: Error | undefined;
    try {
      if (request.headers.expect !== undefined) response.writeContinue();
      const message = await receiver.message();
      await handler.receiveSnapshot(
        message,
        receiver.chunks(),
        readCount(request.headers, SNAPSHOT_BYTES_HEADER),
      );
    } catch (error) {
      if (error instanceof AssertionError) throw error;
      failure = error instanceof Error ? error : new Error(String(error));
    }
    this.#inFlight.delete(receiver);
    receiver.release();
    countTransferEnd(metrics.of(peer).snapshotsReceived, failure === undefined, clock.nowMs() - startMs);
    if (failure === undefined) {
      // If the member did not need the snapshot, part of the body may be unread. Respond without waiting for
      // it.
      send(request, response, { status: 204, headers: {}, body: "" }, clock);
      return;
    }
    send(request, response, this.#reportFailure(peer, receiver, failure), clock);
  }

  /**
   * Counts and logs the failure of an incoming snapshot transfer, and returns the HTTP response for the
   * sender.
   */
  #reportFailure(peer: bigint, receiver: SnapshotReceiver, failure: Error): BufferedResponse {
    const { log, metrics } = this.#options;
    metrics.of(peer).receiveFailures.value++;
    const isOutOfSpace = isDiskFull(failure);
    log.warn(isOutOfSpace ? diskFullLogMessage : "failed to receive a snapshot from a peer", {
      peer: hexId(peer),
      reason: failure.message,
    });
    const isSendersFault = receiver.error !== undefined || failure instanceof DecodeError;
    if (isSendersFault) return textResponse(400, failure.message);
    if (isOutOfSpace) return textResponse(507, diskFullResponseText);
    return textResponse(500, "the receiver could not store the snapshot; see its log");
  }

  /** Aborts the incoming snapshot transfers from the peers for which `matches` returns true. */
  abort(matches: (peer: bigint) => boolean, reason: string): void {
    for (const [receiver, peer] of this.#inFlight) if (matches(peer)) receiver.abort(reason);
  }
}
