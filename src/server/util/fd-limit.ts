/**
 * Finds the operating system's limit on open files. The server uses it to decide how many
 * connections to accept.
 */

import { processLimitsText } from "../../lib/fs/fs.ts";

/** Returns the maximum number of file descriptors (files and sockets) that this process may have open. */
export function descriptorsMax(): number {
  return softLimitIn(processLimitsText()) ?? reportedLimit();
}

/** Parses the soft limit on open files from the contents of Linux's /proc/self/limits. */
export function softLimitIn(limitsText: string): number | undefined {
  const found = /^Max open files\s+(\d+|unlimited)/m.exec(limitsText)?.[1];
  if (found === undefined) return undefined;
  return found === "unlimited" ? Number.POSITIVE_INFINITY : Number(found);
}

/**
 * Reads the limit on open files from Node's diagnostic report. This takes several milliseconds, so it is only
 * a fallback for systems without /proc. Returns Infinity on Windows, which has no such limit.
 */
function reportedLimit(): number {
  const report = process.report.getReport() as { userLimits?: { open_files?: { soft?: number | string } } };
  const soft = report.userLimits?.open_files?.soft;
  return typeof soft === "number" ? soft : Number.POSITIVE_INFINITY;
}
