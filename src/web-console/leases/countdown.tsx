/** Shows the remaining time of a lease, and counts it down between two polls. */

import { useEffect, useState } from "preact/hooks";
import type { Lease } from "../../lib/api/rest-types.ts";
import { Meter } from "../components/index.ts";

/** Interval at which leases are reloaded from the member. */
export const LEASE_POLL_INTERVAL_MS = 2_000;

const units = [
  ["d", 86_400],
  ["h", 3_600],
  ["min", 60],
  ["s", 1],
] as const;

/** Formats a duration with at most two adjacent units: "45 s", "2 min 5 s", "3 h". */
export function formatDuration(seconds: number): string {
  const first = units.findIndex(([, size]) => seconds >= size);
  if (first < 0) return "0 s";
  const [name, size] = units[first]!;
  const [nextName, nextSize] = units[first + 1] ?? ["", 1];
  const remainder = Math.floor((seconds % size) / nextSize);
  return `${Math.floor(seconds / size)} ${name}${remainder > 0 ? ` ${remainder} ${nextName}` : ""}`;
}

/**
 * Shows the remaining time of a lease. It counts down by at most one second after each poll, because a client
 * may have renewed the lease in the meantime.
 */
export function Countdown({ lease }: { readonly lease: Lease }) {
  const [aged, setAged] = useState<Lease>();
  useEffect(() => {
    const timer = setTimeout(() => setAged(lease), 1_000);
    return () => clearTimeout(timer);
  }, [lease]);
  const seconds = Math.max(0, lease.remainingSeconds - (aged === lease ? 1 : 0));
  const share = seconds / lease.ttlSeconds;
  return (
    <span class="countdown">
      <span role="timer">{formatDuration(seconds)}</span>
      <Meter share={share} tone={share < 0.2 ? "warning" : "accent"} />
    </span>
  );
}
