import type { Duplex } from "node:stream";

/** Node's undocumented socket handle. A TLS handle refers to the underlying TCP handle as `_parent`. */
interface Handle {
  readonly _parent?: Handle;
  /** Bytes of the current write that the kernel has not yet accepted. */
  readonly writeQueueSize?: number;
}

/**
 * Makes the progress of a large write visible on a TLS socket, so that a slow reader is not mistaken for an
 * idle client.
 *
 * Node checks `writeQueueSize` before it times out a connection. On a TLS handle that value stays constant
 * until the whole write is sent, so this replaces it with the value of the underlying TCP handle.
 */
export function exposeWriteProgress(socket: Duplex): void {
  const handle = (socket as { readonly _handle?: Handle | null })._handle;
  const parent = handle?._parent;
  if (parent !== undefined)
    Object.defineProperty(handle, "writeQueueSize", { get: () => parent.writeQueueSize });
}
