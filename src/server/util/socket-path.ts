/** Prepares the path of a Unix domain socket before a client or peer listener binds to it. */

import { lstat, unlink } from "node:fs/promises";
import { connect } from "node:net";

/**
 * Removes a stale Unix socket file, such as one left by a killed process, so that a server can listen on the
 * path. A socket that still accepts connections is kept, and so is any other kind of file.
 */
export async function freeSocketPath(path: string): Promise<void> {
  const isSocket = await lstat(path).then(
    (found) => found.isSocket(),
    () => false,
  );
  if (isSocket && !(await isListening(path))) await unlink(path);
}

function isListening(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ path });
    socket.once("error", ({ code }: NodeJS.ErrnoException) => resolve(code !== "ECONNREFUSED"));
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
  });
}
