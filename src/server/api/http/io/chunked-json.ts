/**
 * Lets the JSON gateway (the etcd API as JSON over HTTP) convert large responses without blocking the event
 * loop.
 */

import { jsonChunks } from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { responseYieldQueueOf } from "./yield-queue.ts";

/**
 * Approximate number of JSON characters generated before yielding to the event loop. With keys of a few
 * bytes, this takes a few milliseconds.
 */
const BATCH_LENGTH = 1 << 15;

/**
 * Converts a protobuf message of any size to JSON, yielding to the event loop between batches. If `isWanted`
 * returns false, stops early and returns incomplete JSON. Rejects with DecodeError if the message is
 * malformed.
 */
export async function chunkedJson(
  type: string,
  message: Buffer,
  clock: Clock,
  isWanted = (): boolean => true,
): Promise<Buffer> {
  const parts: Buffer[] = [];
  let text = "";
  for (const piece of jsonChunks(type, message)) {
    text += piece;
    if (text.length < BATCH_LENGTH) continue;
    parts.push(Buffer.from(text));
    text = "";
    await responseYieldQueueOf(clock).next(clock);
    if (!isWanted()) break;
  }
  parts.push(Buffer.from(text));
  return Buffer.concat(parts);
}
