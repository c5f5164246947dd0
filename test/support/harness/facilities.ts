/** Reasons for `skipIf` that name a facility of the operating system. Each is false if this system has the facility. */

import { existsSync } from "node:fs";

const isWindows = process.platform === "win32";
const hasProc = existsSync("/proc/self");

export const missing = {
  fileModes: isWindows && "requires POSIX file modes",
  posixFiles: isWindows && "requires POSIX rules for opening, renaming and removing files",
  posixShell: isWindows && "requires a POSIX shell and its tools",
  unixSockets: isWindows && "requires Unix sockets",
  proc: (process.platform !== "linux" || !hasProc) && "requires Linux's /proc",
  memoryUsage:
    process.platform === "linux" && !hasProc && "requires process.memoryUsage(), which reads /proc on Linux",
} as const;
