/** Request/response calls (RPCs) between members, multiplexed over a Raft stream connection. */

import type { Clock } from "../../../lib/clock.ts";
import { DecodeError, type ErrorName, errorTable, RequestError } from "../../../lib/errors.ts";
import { isException } from "../../../lib/exceptions/connection-boundary.ts";
import type { PeerLimits } from "../limits.ts";
import type { CallFrame } from "./frame.ts";

/** Error code for a call that the peer has certainly not executed. */
export const NOT_EXECUTED = "timeoutConnectionLost";
/** Error code for a call that the peer may or may not have executed. */
const OUTCOME_UNKNOWN = "timeout";

export interface CallsOptions {
  readonly clock: Clock;
  readonly limits: PeerLimits;
  /**
   * Sends a frame. Returns false, without sending it, if the connection is closing or has too much unsent
   * data.
   */
  readonly write: (frame: CallFrame) => boolean;
  /** Executes a remote procedure call received from another member, and resolves with the response body. */
  readonly execute: (method: string, body: Uint8Array) => Promise<Uint8Array>;
  /** Called if a remote procedure call received from another member fails with an unexpected error. */
  readonly onFailure: (method: string, error: unknown) => void;
  /** Called instead of `onFailure` if the error is a bug. It must close the connection. */
  readonly onException: (error: unknown) => void;
}

interface PendingCall {
  readonly request: CallFrame;
  readonly settle: (result: Uint8Array | ErrorName) => void;
}

/** The remote procedure calls on one connection, in both directions. A response travels on the connection of its request. */
export class Calls {
  readonly #options: CallsOptions;
  /**
   * Outgoing calls to the peer that are queued, in order, until fewer than `callsInFlightMax` are in flight.
   */
  readonly #waiting = new Map<number, PendingCall>();
  readonly #inFlight = new Map<number, PendingCall>();
  #lastId = 0;
  #executing = 0;

  constructor(options: CallsOptions) {
    this.#options = options;
  }

  /**
   * Makes a remote procedure call to the peer, and resolves with the response body. Rejects with a
   * RequestError if the call fails or times out.
   */
  call(method: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const { clock, limits } = this.#options;
    if (body.length > limits.callBytesMax) return Promise.reject(new RequestError("requestTooLarge"));
    const id = ++this.#lastId;
    return new Promise((resolve, reject) => {
      const settle: PendingCall["settle"] = (result) => {
        timer.cancel();
        this.#waiting.delete(id);
        this.#inFlight.delete(id);
        if (typeof result === "string") reject(new RequestError(result));
        else resolve(result);
      };
      const timer = clock.after(timeoutMs, () => {
        settle(this.#inFlight.has(id) ? OUTCOME_UNKNOWN : NOT_EXECUTED);
        this.#sendWaiting();
      });
      this.#waiting.set(id, { request: { id, method, body, error: "" }, settle });
      this.#sendWaiting();
    });
  }

  /** Handles an RPC request or response from the peer. Throws DecodeError if its body is too large. */
  receive(frame: CallFrame): void {
    const { id, method, body, error } = frame;
    if (body.length > this.#options.limits.callBytesMax)
      throw new DecodeError(`the body of an RPC message from a peer is too large (${body.length} bytes)`);
    if (method !== "") {
      void this.#respond(frame);
      return;
    }
    const name = Object.hasOwn(errorTable, error) ? (error as ErrorName) : OUTCOME_UNKNOWN;
    this.#inFlight.get(id)?.settle(error === "" ? body : name);
    this.#sendWaiting();
  }

  /**
   * Fails all pending calls to the peer with `error`. If `error` is omitted, each call gets an error that
   * tells whether the peer may have executed it.
   */
  abort(error?: ErrorName): void {
    for (const { settle } of this.#waiting.values()) settle(error ?? NOT_EXECUTED);
    for (const { settle } of this.#inFlight.values()) settle(error ?? OUTCOME_UNKNOWN);
  }

  #sendWaiting(): void {
    for (const [id, call] of this.#waiting) {
      if (this.#inFlight.size >= this.#options.limits.callsInFlightMax) return;
      this.#waiting.delete(id);
      this.#inFlight.set(id, call);
      if (!this.#options.write(call.request)) call.settle(NOT_EXECUTED);
    }
  }

  async #respond({ id, method, body }: CallFrame): Promise<void> {
    const { limits, execute, write, onFailure } = this.#options;
    const fail = (error: ErrorName): void => void write({ id, method: "", body: new Uint8Array(0), error });
    if (this.#executing >= limits.callsInFlightMax) return fail("tooManyRequests");
    this.#executing++;
    try {
      const result = await execute(method, body);
      if (result.length > limits.callBytesMax) fail("requestTooLarge");
      else write({ id, method: "", body: result, error: "" });
    } catch (error) {
      if (isException(error)) return this.#options.onException(error);
      if (error instanceof RequestError) return fail(error.code);
      if (error instanceof DecodeError) return fail(NOT_EXECUTED);
      onFailure(method, error);
      fail(OUTCOME_UNKNOWN);
    } finally {
      this.#executing--;
    }
  }
}
