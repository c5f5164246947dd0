import type { Duplex } from "node:stream";

/** The part of a connection that Node does not describe; one of TLS has that of the connection below. */
interface Handle {
  readonly _parent?: Handle;
  /** What the system still has to send of the write under way. */
  readonly writeQueueSize?: number;
}

/**
 * Whether a client goes on reading is seen by what is left of a write; Node itself looks there before it calls a connection idle.
 * Over TLS a write is left as a whole until its last byte has gone: the connection below tells.
 */
export function showWriteProgress(socket: Duplex): void {
  const handle = (socket as { readonly _handle?: Handle | null })._handle;
  const below = handle?._parent;
  if (below !== undefined)
    Object.defineProperty(handle, "writeQueueSize", { get: () => below.writeQueueSize });
}
