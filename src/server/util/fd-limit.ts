/**
 * Finds the operating system's limit on open files. The server uses it to decide how many
 * connections to accept.
 */

import { processLimitsText } from "../../lib/fs/fs.ts";

/** The result of `reportedLimit()`, once it has been needed. */
let fallbackLimit: number | undefined;

/** Returns the maximum number of file descriptors (files and sockets) that this process may have open. */
export function descriptorsMax(): number {
  // Windows has no such limit.
  if (process.platform === "win32") return Number.POSITIVE_INFINITY;
  const limit = softLimitIn(processLimitsText());
  if (limit !== undefined) return limit;
  fallbackLimit ??= reportedLimit();
  return fallbackLimit;
}

/** Parses the soft limit on open files from the contents of Linux's /proc/self/limits. */
export function softLimitIn(limitsText: string): number | undefined {
  const found = /^Max open files\s+(\d+|unlimited)/m.exec(limitsText)?.[1];
  if (found === undefined) return undefined;
  return found === "unlimited" ? Number.POSITIVE_INFINITY : Number(found);
}

/**
 * Reads the limit on open files from Node's diagnostic report, for systems without /proc. The report blocks the thread, and looks up
 * the host name of each open socket (nodejs/node#46060). A member therefore asks for the limit before it opens sockets.
 */
function reportedLimit(): number {
  const report = process.report.getReport() as { userLimits?: { open_files?: { soft?: number | string } } };
  const soft = report.userLimits?.open_files?.soft;
  return typeof soft === "number" ? soft : Number.POSITIVE_INFINITY;
}
