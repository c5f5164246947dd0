/**
 * Stops a member of the local test cluster when the `metastore playground` process that started it dies. This
 * module is preloaded into each member and watches a pipe from that parent process. When the pipe closes, the
 * member shuts down and removes its data.
 */

import { rmdirSync, rmSync } from "node:fs";
import { Socket } from "node:net";
import { dirname } from "node:path";
import { isMainThread } from "node:worker_threads";

/** Standard input, because only the standard streams stay open when a member replaces its process. */
const lifelineDescriptor = 0;
const stopMs = 5_000;
const dataDirFlag = "--data-dir=";

const dataDir = process.argv.find((word) => word.startsWith(dataDirFlag))?.slice(dataDirFlag.length);
let isOrphan = false;

// Node preloads this module into worker threads too.
if (isMainThread) {
  const lifeline = new Socket({ fd: lifelineDescriptor, readable: true, writable: false });
  // Nothing is ever sent, but the socket must be read to detect that it has closed.
  lifeline.resume();
  lifeline.unref();
  lifeline.on("error", onGone);
  lifeline.on("close", onGone);
}

function onGone(): void {
  if (isOrphan) return;
  isOrphan = true;
  process.on("exit", removeData);
  // On Windows, process.kill() ends the process without running its signal and exit handlers.
  if (process.platform === "win32") process.emit("SIGTERM", "SIGTERM");
  else process.kill(process.pid, "SIGTERM");
  setTimeout(() => {
    removeData();
    process.kill(process.pid, "SIGKILL");
  }, stopMs).unref();
}

function removeData(): void {
  if (dataDir === undefined) return;
  rmSync(dataDir, { recursive: true, force: true });
  try {
    // Remove the playground's directory. This succeeds only for the last member; until then the directory is
    // not empty.
    rmdirSync(dirname(dataDir));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== "ENOTEMPTY" && code !== "ENOENT" && code !== "EEXIST") throw error;
  }
}
