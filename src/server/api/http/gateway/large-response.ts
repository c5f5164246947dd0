/** Streams a large unary response of the JSON gateway or the REST API at the speed at which the client reads it. */

import type { ServerResponse } from "node:http";
import type { Clock, Timer } from "../../../../lib/clock.ts";
import { responseBudgetOf } from "../../transport/response-budget.ts";
import { jsonBatches } from "../io/chunked-json.ts";
import { markResultKnown } from "../io/in-flight-responses.ts";

/**
 * Interval between checks of how fast a client reads a large JSON response. It is short because a stalled
 * client holds memory that other requests may be waiting for.
 */
const CHECK_INTERVAL_MS = 2_000;
/**
 * Fraction of a large HTTP response that a client must read between two periodic checks of its speed. A
 * slower client may be disconnected while other responses wait for memory.
 */
const READ_FRACTION_MIN = 0.02;

export interface LargeResponse {
  /** The JSON form of `message`, in pieces that are generated on demand. */
  readonly json: Iterable<string>;
  readonly message: Buffer;
  /** Called just before the connection is closed because the client reads too slowly. */
  readonly onStalled: () => void;
  readonly clock: Clock;
}

/**
 * Sends a protobuf message as a JSON body with chunked encoding. Resolves when the response has ended or the
 * connection has closed.
 *
 * Only the protobuf message and one batch of JSON are in memory. The message counts toward the budget for unread
 * responses, and so does a batch while it waits for the client.
 */
export async function sendLargeResponse(res: ServerResponse, response: LargeResponse): Promise<void> {
  const { json, message, clock } = response;
  const budget = responseBudgetOf(clock);
  const writer = new PacedWriter(res, response);
  budget.add(message.length);
  try {
    markResultKnown(res);
    res.writeHead(200, { "Content-Type": "application/json" });
    for await (const batch of jsonBatches(json, clock)) {
      if (res.destroyed) return;
      await writer.write(batch);
    }
    res.end();
  } catch (error) {
    // The status line has been sent, so closing the connection is the only way to signal the failure.
    res.destroy();
    throw error;
  } finally {
    writer.close();
    budget.add(-message.length);
  }
}

/**
 * Writes a large HTTP response in batches, and disconnects a client that reads too slowly while other
 * responses are waiting for memory. A client counts as slow only if the server spends most of its time
 * waiting for that client, so a busy server does not blame its clients.
 */
class PacedWriter {
  readonly #res: ServerResponse;
  readonly #response: LargeResponse;
  #timer: Timer;
  /**
   * Bytes of the response that the connection has accepted since the client's reading speed was last checked.
   */
  #sentBytes = 0;
  /**
   * Time that the server has waited for the client to read the response since the client's speed was last
   * checked, in milliseconds. A wait that is still in progress is not included.
   */
  #waitedMs = 0;
  /**
   * The time at which the server began to wait for the client to read more of the response, or undefined if
   * it is not waiting.
   */
  #waitStartMs: number | undefined;

  constructor(res: ServerResponse, response: LargeResponse) {
    this.#res = res;
    this.#response = response;
    this.#timer = this.#scheduleCheck();
  }

  /** Resolves when the response can accept another batch or has closed. */
  async write(batch: Buffer): Promise<void> {
    const res = this.#res;
    const { clock } = this.#response;
    if (!res.write(batch)) {
      responseBudgetOf(clock).add(batch.length);
      this.#waitStartMs = clock.nowMs();
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          res.off("drain", wake).off("close", wake);
          resolve();
        };
        res.on("drain", wake).on("close", wake);
      });
      this.#waitedMs += clock.nowMs() - this.#waitStartMs;
      this.#waitStartMs = undefined;
      responseBudgetOf(clock).add(-batch.length);
    }
    this.#sentBytes += batch.length;
  }

  close(): void {
    this.#timer.cancel();
  }

  #scheduleCheck(): Timer {
    const { clock } = this.#response;
    const budget = responseBudgetOf(clock);
    const { resumedCount } = budget;
    return clock.after(CHECK_INTERVAL_MS, () =>
      this.#check(budget.hasWaiters || budget.resumedCount > resumedCount),
    );
  }

  #check(isMemoryShort: boolean): void {
    const { message, onStalled, clock } = this.#response;
    const nowMs = clock.nowMs();
    const waitedMs = this.#waitedMs + nowMs - (this.#waitStartMs ?? nowMs);
    const isSlow = waitedMs > CHECK_INTERVAL_MS / 2 && this.#sentBytes < message.length * READ_FRACTION_MIN;
    if (isSlow && isMemoryShort) {
      onStalled();
      this.#res.destroy();
      return;
    }
    this.#sentBytes = 0;
    this.#waitedMs = 0;
    if (this.#waitStartMs !== undefined) this.#waitStartMs = nowMs;
    this.#timer = this.#scheduleCheck();
  }
}
