/**
 * Lets the JSON gateway and the REST API convert large responses to JSON without blocking the event loop.
 */

import type { ClientMemory } from "../../memory/client-memory.ts";

/**
 * Response messages of at least this many bytes are converted to JSON incrementally, because the conversion
 * takes a millisecond or more.
 */
export const LARGE_BYTES = 1 << 16;

/**
 * Approximate number of JSON characters that one step generates. With keys of a few
 * bytes, this takes a few milliseconds.
 */
const BATCH_LENGTH = 1 << 15;

/**
 * Joins lazily generated pieces of JSON into batches, one batch at a time as the caller requests them. Each batch is
 * one step of a time slice.
 */
export async function* jsonBatches(pieces: Iterable<string>, memory: ClientMemory): AsyncGenerator<Buffer> {
  let text = "";
  for (const piece of pieces) {
    text += piece;
    if (text.length < BATCH_LENGTH) continue;
    yield Buffer.from(text);
    text = "";
    await memory.clock.timeSlices.nextInTurn();
  }
  if (text !== "") yield Buffer.from(text);
}
