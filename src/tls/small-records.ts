/**
 * Joins the small TLS records of a connection. Node delivers each record as a separate chunk, thousands per read.
 * The servers let a small chunk skip their time slices, so a flood in small records would otherwise block them.
 */

import type { Duplex } from "node:stream";
import type { Clock } from "../lib/clock.ts";
import { boundaryOf } from "../lib/exceptions/connection-boundary.ts";

const SMALL_RECORD_BYTES = 8_192;
/** Number of small records that a connection delivers immediately in one event-loop iteration. */
const IMMEDIATE_RECORDS_MAX = 4;

/**
 * Makes a socket stop reading after a few small records in one event-loop iteration. The records that it has already
 * read are delivered as one chunk at the end of the iteration.
 */
export function joinSmallRecords(socket: Duplex, clock: Pick<Clock, "defer">): void {
  const push = socket.push.bind(socket);
  let count = 0;
  let held: Buffer[] = [];
  let isFlushing = false;

  const flush = (): void => {
    if (held.length === 0) return;
    const joined = Buffer.concat(held);
    held = [];
    isFlushing = true;
    try {
      // The HTTP server wraps `push` too, and must see the joined chunk.
      if (!socket.destroyed) socket.push(joined);
    } finally {
      isFlushing = false;
    }
  };
  const endIteration = (): void => {
    count = 0;
    const boundary = boundaryOf(socket);
    if (boundary === undefined) flush();
    else boundary.run(flush);
  };

  socket.push = (chunk: Buffer | null) => {
    if (isFlushing) return push(chunk);
    if (chunk === null || chunk.length >= SMALL_RECORD_BYTES) {
      flush();
      return push(chunk);
    }
    if (count++ === 0) clock.defer(endIteration);
    if (count <= IMMEDIATE_RECORDS_MAX) return push(chunk);
    held.push(chunk);
    return false;
  };
}
