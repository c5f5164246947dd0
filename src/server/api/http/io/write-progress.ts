/**
 * A workaround for the way Node measures idle time on TLS sockets. The HTTP server uses it to avoid
 * disconnecting slow HTTPS clients in the middle of a response.
 */

import type { Duplex } from "node:stream";

/** Node's undocumented socket handle. A TLS handle refers to the underlying TCP handle as `_parent`. */
interface Handle {
  readonly _parent?: Handle;
  /** Number of bytes that have been written to the socket but that the kernel has not accepted yet. */
  readonly writeQueueSize?: number;
}

/**
 * Keeps Node from timing out a TLS connection as idle while the client is slowly reading a large write.
 *
 * Node detects write progress by watching the socket handle's `writeQueueSize`. On a TLS handle, that value
 * stays constant until the whole write is sent. This function makes it report the value of the underlying TCP
 * handle instead.
 */
export function exposeWriteProgress(socket: Duplex): void {
  const handle = (socket as { readonly _handle?: Handle | null })._handle;
  const parent = handle?._parent;
  if (parent !== undefined)
    Object.defineProperty(handle, "writeQueueSize", { get: () => parent.writeQueueSize });
}
