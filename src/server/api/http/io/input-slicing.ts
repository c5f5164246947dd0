/**
 * Shares processing time between HTTP/1.1 and WebSocket connections, as the gRPC server does between its
 * connections. Node parses everything that a socket has received in one step, and a body of one-byte chunks costs
 * about 100 ms per megabyte, even if the request has been rejected.
 */

import type { Duplex } from "node:stream";
import { boundaryOf } from "../../../../lib/exceptions/connection-boundary.ts";
import { ConnectionShare, type FairScheduler } from "../../grpc/index.ts";
import type { ClientAccount } from "../../memory/client-account.ts";

/** Maximum number of bytes that the parser gets at a time. */
const SLICE_BYTES = 8_192;
/** Size from which input waits for processing time. Ordinary requests are smaller, so a flood does not delay them. */
const TIMED_BYTES = 1_024;

/** Splits the bytes that were read from a socket and put back. Call it before the parser is attached. */
export function sliceBufferedInput(socket: Duplex): void {
  if (socket.readableLength <= SLICE_BYTES) return;
  for (const slice of slicesOf(socket.read(socket.readableLength)).reverse()) socket.unshift(slice);
}

/**
 * Makes a socket deliver its input in slices, and only while the scheduler has time left. The socket's readers can
 * pause and resume it as usual. Call it after the parser has been attached.
 */
export function scheduleInput(
  socket: Duplex,
  scheduler: FairScheduler,
  account: Pick<ClientAccount, "measureInput">,
): void {
  const share = new ConnectionShare(scheduler);
  const push = socket.push.bind(socket);
  const pause = socket.pause.bind(socket);
  const resume = socket.resume.bind(socket);
  let isWaiting = false;
  /** Whether the readers want input when the wait ends. */
  let isWanted = false;

  const onTurn = (): void => {
    isWaiting = false;
    if (!isWanted || socket.destroyed) return;
    resume();
    // The stream would start to flow only later, when the scheduler has already resumed all other connections.
    while (socket.readableFlowing === true && socket.read() !== null);
  };
  const wait = (): void => {
    isWaiting = true;
    isWanted = true;
    pause();
    scheduler.pause(() => boundaryOf(socket)?.run(onTurn));
    account.measureInput();
  };

  socket.push = (chunk: Buffer | null) => {
    if (chunk === null || chunk.length < TIMED_BYTES) return push(chunk);
    if (socket.readableFlowing === true && scheduler.isSpent) wait();
    let hasSpace = true;
    for (const slice of slicesOf(chunk)) hasSpace = push(slice);
    if (isWaiting) account.measureInput();
    return hasSpace;
  };
  socket.pause = () => {
    isWanted = false;
    return pause();
  };
  socket.resume = () => {
    if (isWaiting) isWanted = true;
    else if (socket.readableLength >= TIMED_BYTES && scheduler.isSpent) wait();
    else resume();
    return socket;
  };
  socket.prependListener("data", ({ length }: Buffer) => {
    if (length >= TIMED_BYTES) share.measure();
  });
  socket.on("data", ({ length }: Buffer) => {
    if (length >= TIMED_BYTES && share.measure() && socket.readableFlowing === true) wait();
  });
}

function slicesOf(chunk: Buffer): Buffer[] {
  const slices: Buffer[] = [];
  for (let at = 0; at < chunk.length; at += SLICE_BYTES) slices.push(chunk.subarray(at, at + SLICE_BYTES));
  return slices;
}
