/** Creates and fills the account of client memory in tests that do not start a whole member. */

import { PassThrough } from "node:stream";
import { type Clock, SystemClock } from "../../src/lib/clock.ts";
import { limits } from "../../src/lib/limits.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { ClientMemory, type ClientMemoryOptions } from "../../src/server/api/memory/client-memory.ts";

/** Returns the client memory of a member. By default the member has several GiB. */
export function createMemory(clock: Clock = new SystemClock(), options: Partial<ClientMemoryOptions> = {}) {
  return new ClientMemory({
    bytesMax: 1 << 30,
    messageBytesMax: 0,
    responseBytesMax: limits.responseBytesMax,
    isAuthEnabled: () => false,
    clock,
    log: silentLogger,
    ...options,
  });
}

/** Opens the account of a connection that stays open until the account is evicted. */
export function openAccount(memory: ClientMemory, host = "host") {
  return memory.accountOf(new PassThrough(), host);
}

/** Overdraws the memory for responses, on behalf of a client that is never too slow. Returns a function that frees it. */
export function fillResponses(memory: ClientMemory): () => void {
  const account = openAccount(memory);
  account.addUnread(1.5 * memory.responses.bytesMax);
  return () => account.evict();
}

/** Returns the memory that requests may use now, including what they can borrow from the memory for connections. */
export function requestCapacityOf({ requests, connections }: ClientMemory): number {
  return requests.bytesMax + connections.bytesMax - connections.bytes;
}
