/** Writes an HTTP response in the format of Server-Sent Events, with backpressure. */

import type { ServerResponse } from "node:http";
import { type Clock, yieldToEventLoop } from "../../../../../lib/clock.ts";
import type { ClientMemory } from "../../../memory/client-memory.ts";
import { StreamBackpressure } from "../../io/stream-backpressure.ts";

/** Time that an EventSource waits before it reconnects, in milliseconds. */
const RETRY_MS = 1_000;
/** Approximate number of characters that are written to the response in one piece. */
const BATCH_LENGTH = 65_536;

/** One block of an event stream. A block without `event` only updates the client's last event id. */
export interface EventBlock {
  /**
   * The SSE event id. The first block of a connection must have one, or an EventSource would forget its last event
   * id.
   */
  readonly id?: string;
  readonly event?: "put" | "delete" | "ready" | "compacted" | "problem";
  readonly data?: object;
}

/** The HTTP response of a watch, as Server-Sent Events. The first write also sends status 200 and the headers. */
export class EventStream {
  readonly #res: ServerResponse;
  readonly #clock: Clock;
  readonly #output: StreamBackpressure;

  constructor(res: ServerResponse, memory: ClientMemory) {
    this.#res = res;
    this.#clock = memory.clock;
    this.#output = new StreamBackpressure(res, memory.accountOf(res.req.socket));
  }

  /**
   * Sends Server-Sent Events, taking them from `blocks` only as fast as the client reads. Stops if the connection
   * closes.
   */
  async send(blocks: Iterable<EventBlock>): Promise<void> {
    let text = "";
    for (const block of blocks) {
      text += format(block);
      if (text.length < BATCH_LENGTH) continue;
      const isWritable = this.#write(text);
      text = "";
      if (!isWritable) await this.#output.drained();
      await yieldToEventLoop(this.#clock);
      if (this.#res.destroyed) return;
    }
    if (text !== "" && !this.#write(text)) await this.#output.drained();
  }

  /** Sends a comment, which keeps proxies from closing an idle connection. Does nothing if data is waiting. */
  heartbeat(): void {
    if (this.#res.headersSent && this.#res.writableLength === 0) this.#write(": heartbeat\n");
  }

  #write(text: string): boolean {
    return this.#output.write(Buffer.from(begin(this.#res) + text));
  }
}

/** Sends the final Server-Sent Event and ends the response. Also works if nothing has been sent yet. */
export function endEventStream(res: ServerResponse, block: EventBlock): void {
  res.end(begin(res) + format(block));
}

/**
 * Writes the response headers if they have not been sent, and then returns the SSE `retry:` line that starts the
 * stream. Otherwise returns an empty string.
 */
function begin(res: ServerResponse): string {
  if (res.headersSent) return "";
  res.writeHead(200, {
    "Content-Type": "text/event-stream",
    // Proxies must neither cache, compress nor buffer the stream.
    "Cache-Control": "no-store, no-transform",
    "X-Accel-Buffering": "no",
  });
  return `retry: ${RETRY_MS}\n`;
}

function format({ id, event, data }: EventBlock): string {
  const idLine = id === undefined ? "" : `id: ${id}\n`;
  // JSON.stringify escapes line breaks, so stored bytes cannot end the data field.
  return event === undefined ? `${idLine}\n` : `${idLine}event: ${event}\ndata: ${JSON.stringify(data)}\n\n`;
}
