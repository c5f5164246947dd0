/** Makes the requests that build large responses take turns. */

import { grpcCode, StatusError } from "../../../../lib/errors.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { CallContext } from "../../transport/transport.ts";

/**
 * Waits for an event-loop iteration in which no other large response is built and memory is free. Reads that share a read barrier
 * otherwise resume together, and many large ones would block Raft for seconds. Rejects if the client has left.
 */
export async function waitForResponseTurn({
  call,
  memory,
}: {
  readonly call: CallContext;
  readonly memory: ClientMemory;
}): Promise<void> {
  do {
    if (memory.responses.isOverdrawn) await memory.responses.waitForCapacity(call);
    await memory.responseTurns.next(call);
  } while (memory.responses.isOverdrawn && !call.isCancelled);
  if (call.isCancelled) throw new StatusError(grpcCode.canceled, "the client closed the connection");
}
