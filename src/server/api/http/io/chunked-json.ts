/**
 * Lets the JSON gateway (the etcd API as JSON over HTTP) convert large responses without blocking the event
 * loop.
 */

import { jsonChunks } from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { responseYieldQueueOf } from "./yield-queue.ts";

/**
 * Response messages of at least this many bytes are converted to JSON incrementally, because the conversion
 * takes a millisecond or more.
 */
export const LARGE_BYTES = 1 << 16;

/**
 * Approximate number of JSON characters generated before yielding to the event loop. With keys of a few
 * bytes, this takes a few milliseconds.
 */
const BATCH_LENGTH = 1 << 15;

/**
 * Converts a protobuf message of any size to JSON, one batch at a time as the caller requests them. Yields to
 * the event loop between batches. Throws DecodeError if the message is malformed.
 */
export async function* jsonBatches(type: string, message: Buffer, clock: Clock): AsyncGenerator<Buffer> {
  let text = "";
  for (const piece of jsonChunks(type, message)) {
    text += piece;
    if (text.length < BATCH_LENGTH) continue;
    yield Buffer.from(text);
    text = "";
    await responseYieldQueueOf(clock).next(clock);
  }
  if (text !== "") yield Buffer.from(text);
}
