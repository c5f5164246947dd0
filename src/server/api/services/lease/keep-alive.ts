import {
  decodeLeaseKeepAliveRequest,
  encodeLeaseKeepAliveResponse,
  type LeaseKeepAliveResponse,
} from "../../../../codec/index.ts";
import { limits } from "../../../../lib/limits.ts";
import { headerAt } from "../../response-header.ts";
import type { DuplexStream } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";

interface PendingAnswer {
  readonly response: LeaseKeepAliveResponse;
  isReady: boolean;
}

/**
 * One LeaseKeepAlive call (semantics-watch-lease B3): an answer per request, in order, its header made before the
 * renewal. Renewals of one stream run side by side, because one client keeps all its leases on one stream and a
 * renewal may wait for the log; reading stops while too many wait or the peer takes no answers.
 */
export class KeepAliveCall {
  readonly #stream: DuplexStream;
  readonly #context: ServiceContext;
  readonly #pending: PendingAnswer[] = [];
  /** Shared by all calls. A renewal of a closed call counts until it settles. */
  readonly #total: { pendingCount: number };
  /** True once a renewal has passed the permission check. */
  #isAdmitted = false;
  #isHalfClosed = false;
  #isClosed = false;
  #stopRequiringLeader: (() => void) | undefined;

  constructor(stream: DuplexStream, context: ServiceContext, total: { pendingCount: number }) {
    this.#total = total;
    this.#stream = stream;
    this.#context = context;
  }

  /** Throws RequestError when the guard refuses the call. */
  open(): void {
    this.#stopRequiringLeader = this.#context.guard.admitStream(this.#stream, () => this.#close());
    this.#stream.context.onCancel(() => this.#close());
    this.#stream.onDrain(() => this.#readOn());
    this.#stream.onHalfClose(() => {
      this.#isHalfClosed = true;
      this.#endWhenAnswered();
    });
    this.#stream.onMessage((message) => this.#receive(message));
  }

  #receive(message: Buffer): void {
    if (this.#isClosed) return;
    const { node } = this.#context;
    const id = this.#leaseOf(message);
    const answer: PendingAnswer = {
      response: { header: headerAt(node.kv.currentRevision, node), id, ttl: 0 },
      isReady: false,
    };
    this.#pending.push(answer);
    this.#total.pendingCount++;
    this.#renew(id).then(
      (ttl) => {
        if (this.#isClosed) this.#total.pendingCount--;
        answer.response.ttl = ttl;
        answer.isReady = true;
        this.#answerReady();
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
    return await credentials.admit(
      this.#stream.context,
      (caller) => node.authorizer.assertLease(id, caller),
      () => {
        this.#isAdmitted = true;
        return node.leaseRenew(id);
      },
    );
  }

  #leaseOf(message: Buffer): bigint {
    try {
      return decodeLeaseKeepAliveRequest(message).id;
    } catch (error) {
      this.#close();
      throw error;
    }
  }

  #answerReady(): void {
    if (this.#isClosed) return;
    let ready = 0;
    let hasRoom = true;
    for (const answer of this.#pending) {
      if (!answer.isReady) break;
      hasRoom = this.#stream.send(encodeLeaseKeepAliveResponse(answer.response));
      ready++;
    }
    this.#pending.splice(0, ready);
    this.#total.pendingCount -= ready;
    if (hasRoom) this.#readOn();
    else this.#stream.pause();
    this.#endWhenAnswered();
  }

  #readOn(): void {
    if (this.#canRead()) this.#stream.resume();
  }

  /** One pending renewal is always allowed, so no stream depends on another one to make progress. */
  #canRead(): boolean {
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

  #endWhenAnswered(): void {
    if (!this.#isHalfClosed || this.#isClosed || this.#pending.length > 0) return;
    this.#close();
    this.#stream.end();
  }
}
