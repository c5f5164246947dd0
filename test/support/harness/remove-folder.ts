/** Removes the temporary folders that contain a server's log, which closes asynchronously. */

import { rm } from "node:fs/promises";

/** Removes a folder. It retries, because Windows keeps a file until the file is closed. */
export function removeFolder(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true, maxRetries: 10 });
}
