import { processLimitsText } from "./fs.ts";

/** How many descriptors (files, sockets) this process may have at a time. */
export function descriptorsMax(): number {
  return softLimitIn(processLimitsText()) ?? reportedLimit();
}

/** The soft limit in the text of Linux's /proc/self/limits. */
export function softLimitIn(limitsText: string): number | undefined {
  const found = /^Max open files\s+(\d+|unlimited)/m.exec(limitsText)?.[1];
  if (found === undefined) return undefined;
  return found === "unlimited" ? Number.POSITIVE_INFINITY : Number(found);
}

/** Node's report costs some milliseconds: it is for where there is no file to read. Windows has no such limit. */
function reportedLimit(): number {
  const report = process.report.getReport() as { userLimits?: { open_files?: { soft?: number | string } } };
  const soft = report.userLimits?.open_files?.soft;
  return typeof soft === "number" ? soft : Number.POSITIVE_INFINITY;
}
