import { lstat, unlink } from "node:fs/promises";
import { connect } from "node:net";

/**
 * Takes the file of a unix socket away that nobody listens on any more, as of a process that was killed: a server could not listen
 * there. One that answers is left, and so is a file that is no socket.
 */
export async function freeSocketPath(path: string): Promise<void> {
  const isSocket = await lstat(path).then(
    (found) => found.isSocket(),
    () => false,
  );
  if (isSocket && !(await isAnswering(path))) await unlink(path);
}

function isAnswering(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ path });
    socket.once("error", ({ code }: NodeJS.ErrnoException) => resolve(code !== "ECONNREFUSED"));
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
  });
}
