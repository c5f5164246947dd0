/** Streams a large unary response of the JSON gateway or the REST API at the speed at which the client reads it. */

import type { ServerResponse } from "node:http";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { Sized } from "../../memory/response-pool.ts";
import { jsonBatches } from "../io/chunked-json.ts";
import { markResultKnown } from "../io/in-flight-responses.ts";
import { StreamBackpressure } from "../io/stream-backpressure.ts";

export interface LargeResponse {
  /** The JSON form of `message`, in pieces that are generated on demand. */
  readonly json: Iterable<string>;
  readonly message: Sized;
  readonly memory: ClientMemory;
}

/**
 * Sends a message as a JSON body with chunked encoding. Resolves when the response has ended or the
 * connection has closed. Only the message and one batch of JSON are in memory, and both count as unread.
 */
export async function sendLargeResponse(res: ServerResponse, response: LargeResponse): Promise<void> {
  const { json, message, memory } = response;
  const account = memory.accountOf(res.req.socket);
  const output = new StreamBackpressure(res, account);
  account.addUnread(message.length);
  try {
    markResultKnown(res);
    res.writeHead(200, { "Content-Type": "application/json" });
    for await (const batch of jsonBatches(json, memory)) {
      if (res.destroyed) return;
      if (!output.write(batch)) await output.drained();
    }
    res.end();
  } catch (error) {
    // The status line has been sent, so closing the connection is the only way to signal the failure.
    res.destroy();
    throw error;
  } finally {
    account.addUnread(-message.length);
  }
}
