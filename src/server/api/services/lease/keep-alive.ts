/**
 * The server side of the Lease API's LeaseKeepAlive method, the stream on which clients renew their leases.
 */

import {
  encodeLeaseKeepAliveResponse,
  type LeaseKeepAliveRequest,
  type LeaseKeepAliveResponse,
} from "../../../../codec/index.ts";
import { limits } from "../../../../lib/limits.ts";
import { headerAt } from "../../response-header.ts";
import type { DuplexStream } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";

interface PendingRenewal {
  readonly response: LeaseKeepAliveResponse;
  isReady: boolean;
}

/** Serves one LeaseKeepAlive stream. Leases are renewed concurrently, but the responses are sent in request order. */
export class KeepAliveCall {
  // Renewals run concurrently because a client renews all its leases on one stream, and one renewal may have
  // to wait for the Raft log. As in etcd, a response reports the store's revision from before the renewal.

  readonly #stream: DuplexStream;
  readonly #context: ServiceContext;
  readonly #pending: PendingRenewal[] = [];
  /**
   * Number of lease renewals in progress on all of this member's LeaseKeepAlive streams. A renewal counts
   * until it finishes, even if its stream has closed.
   */
  readonly #total: { pendingCount: number };
  /** True once a lease renewal on this stream has passed the permission check. */
  #isAdmitted = false;
  #isHalfClosed = false;
  #isClosed = false;
  #stopRequiringLeader: (() => void) | undefined;

  constructor(stream: DuplexStream, context: ServiceContext, total: { pendingCount: number }) {
    this.#total = total;
    this.#stream = stream;
    this.#context = context;
  }

  open(decode: (bytes: Buffer) => LeaseKeepAliveRequest): void {
    this.#stopRequiringLeader = this.#context.guard.monitorLeader(this.#stream, () => this.#close());
    this.#stream.context.onCancel(() => this.#close());
    this.#stream.onDrain(() => this.#resumeReading());
    this.#stream.onHalfClose(() => {
      this.#isHalfClosed = true;
      this.#endIfDone();
    });
    this.#stream.onMessage((message) => {
      try {
        this.#receive(decode(message).id);
      } catch (error) {
        this.#close();
        throw error;
      }
    });
  }

  #receive(id: bigint): void {
    if (this.#isClosed) return;
    const { node } = this.#context;
    const renewal: PendingRenewal = {
      response: { header: headerAt(node.kv.currentRevision, node), id, ttl: 0 },
      isReady: false,
    };
    this.#pending.push(renewal);
    this.#total.pendingCount++;
    const renewed = this.#renew(id);
    this.#stream.context.holdUntil?.(renewed);
    renewed.then(
      (ttl) => {
        if (this.#isClosed) this.#total.pendingCount--;
        renewal.response.ttl = ttl;
        renewal.isReady = true;
        this.#sendReady();
      },
      (error: Error) => {
        this.#total.pendingCount--;
        if (this.#isClosed) return;
        this.#close();
        this.#stream.end(error);
      },
    );
    if (!this.#canRead()) this.#stream.pause();
  }

  async #renew(id: bigint): Promise<number> {
    const { node, credentials } = this.#context;
    return await credentials.authorize(
      this.#stream.context,
      (caller) => node.authorizer.assertLease(id, caller),
      () => {
        this.#isAdmitted = true;
        return node.leases.renew(id);
      },
    );
  }

  #sendReady(): void {
    if (this.#isClosed) return;
    let ready = 0;
    let isWritable = true;
    for (const renewal of this.#pending) {
      if (!renewal.isReady) break;
      isWritable = this.#stream.send(encodeLeaseKeepAliveResponse(renewal.response));
      ready++;
    }
    this.#pending.splice(0, ready);
    this.#total.pendingCount -= ready;
    if (isWritable) this.#resumeReading();
    else this.#stream.pause();
    this.#endIfDone();
  }

  #resumeReading(): void {
    if (this.#canRead()) this.#stream.resume();
  }

  /**
   * Returns whether the server may read another request from this LeaseKeepAlive stream. This limits the
   * number of lease renewals in progress.
   */
  #canRead(): boolean {
    // Every stream may have one renewal in progress. It may have more only after it has passed a permission
    // check.
    if (this.#pending.length === 0) return true;
    return (
      this.#isAdmitted &&
      this.#pending.length < limits.keepAlivesInFlightPerStreamMax &&
      this.#total.pendingCount < limits.keepAlivesInFlightMax
    );
  }

  #close(): void {
    this.#isClosed = true;
    this.#total.pendingCount -= this.#pending.filter(({ isReady }) => isReady).length;
    this.#pending.length = 0;
    this.#stopRequiringLeader?.();
  }

  #endIfDone(): void {
    if (!this.#isHalfClosed || this.#isClosed || this.#pending.length > 0) return;
    this.#close();
    this.#stream.end();
  }
}
