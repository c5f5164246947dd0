// Lets one process at a time install or build in a checkout. A second one would delete files that the first is writing.
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const POLL_MS = 100;

/** Runs `work` once no other process holds the lock of the checkout at `root`. The lock is a file with the holder's process ID. */
export async function withBuildLock(root, work) {
  const path = join(root, ".build-lock");
  for (let hasAnnounced = false; !tryLock(path); await sleep(POLL_MS)) {
    if (isAbandoned(path)) rmSync(path, { force: true });
    else if (!hasAnnounced) {
      console.error(`Waiting for another build of MetaStore. If none is running, delete ${path}.`);
      hasAnnounced = true;
    }
  }
  try {
    return await work();
  } finally {
    rmSync(path, { force: true });
  }
}

function tryLock(path) {
  try {
    writeFileSync(path, String(process.pid), { flag: "wx" });
    return true;
  } catch (error) {
    if (error.code === "EEXIST") return false;
    throw error;
  }
}

/** Returns true if the holder has exited without releasing the lock, as after Ctrl-C. */
function isAbandoned(path) {
  try {
    // The file is empty for a moment after its creation.
    const pid = Number(readFileSync(path, "utf8"));
    if (pid !== 0) process.kill(pid, 0);
    // A new container can give this process the ID of the earlier holder.
    return pid === process.pid;
  } catch (error) {
    return error.code === "ESRCH";
  }
}
