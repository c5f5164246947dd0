/** Checks the timing guarantees of leases against the history that clients observed. */

import type { Violation } from "./violation.ts";

/**
 * All calls concerning one lease, and the times at which it was observed alive or gone. All times are on one
 * clock.
 */
export interface LeaseHistory {
  readonly lease: string;
  /** The TTL that the server granted. */
  readonly ttlSeconds: number;
  readonly grant: LeaseCall;
  readonly renewals: readonly (LeaseCall & { readonly outcome: "renewed" | "gone" | "unknown" })[];
  /** The revocations, including those with an unknown outcome but not those that were definitely rejected. */
  readonly revokes: readonly LeaseCall[];
  readonly observations: readonly LeaseObservation[];
  /** The remaining TTLs that members reported. */
  readonly reportedTtls?: readonly ReportedTtl[];
}

export interface ReportedTtl {
  readonly callMs: number;
  readonly ttlSeconds: number;
}

export interface LeaseCall {
  readonly callMs: number;
  /** Infinity if the outcome is unknown. */
  readonly returnMs: number;
}

/**
 * An observation of the lease, or of an attached key that nothing else deletes or overwrites. "gone" means
 * that it no longer existed by `atMs`. "alive" means that a linearizable read saw it at or after `atMs`.
 */
export interface LeaseObservation {
  readonly kind: "gone" | "alive";
  readonly atMs: number;
}

export interface LeaseCheckOptions {
  /** Maximum drift of the members' clocks relative to the observer's. 0.05 means 5 %. */
  readonly driftMax: number;
  /**
   * The time from which the cluster has a leader and no faults, so that expired leases must be removed.
   * Infinity disables that check.
   */
  readonly quietFromMs: number;
  /** Maximum time that an expired lease may remain in a fault-free cluster, in milliseconds. */
  readonly boundMs: number;
}

/**
 * Checks that leases neither expire early nor live forever.
 *
 * A lease must last for its full TTL after each acknowledged renewal, and for any remaining TTL that a member
 * reported. It must be gone within a bound after the last renewal that may have succeeded, allowing for a new
 * leader that restarts its TTL.
 */
export function checkLeases(leases: readonly LeaseHistory[], options: LeaseCheckOptions): Violation[] {
  return leases.flatMap((lease) => checkLease(lease, options));
}

function checkLease(history: LeaseHistory, options: LeaseCheckOptions): Violation[] {
  const violations: Violation[] = [];
  const { lease, grant, renewals, revokes, observations, reportedTtls = [] } = history;
  const ttlMs = history.ttlSeconds * 1000;
  const violate = (guarantee: string, detail: string): void => {
    violations.push({
      guarantee: `lease: ${guarantee}`,
      detail: `lease ${lease} of ${history.ttlSeconds} s: ${detail}`,
    });
  };
  const revokedFromMs = Math.min(...revokes.map((revoke) => revoke.callMs));
  const renewed = renewals.filter((renewal) => renewal.outcome === "renewed");

  const gone = [
    ...observations.filter((seen) => seen.kind === "gone").map((seen) => seen.atMs),
    ...renewals.filter((renewal) => renewal.outcome === "gone").map((renewal) => renewal.returnMs),
  ];
  const goneByMs = Math.min(...gone);
  if (goneByMs < revokedFromMs) {
    // The server started counting at some time after the call, and its clock may have run fast.
    const starts = [grant, ...renewed].filter((call) => call.returnMs !== Number.POSITIVE_INFINITY);
    const safeUntilMs = Math.max(
      ...starts.map((call) => call.callMs + ttlMs / (1 + options.driftMax)),
      ...reportedTtls.map((time) => time.callMs + (time.ttlSeconds * 1000) / (1 + options.driftMax)),
    );
    if (goneByMs < safeUntilMs) {
      violate("never early", `gone by ${goneByMs} ms, but guaranteed until ${Math.floor(safeUntilMs)} ms`);
    }
  }
  for (const renewal of renewed) {
    if (renewal.callMs > goneByMs)
      violate("stays expired", `renewed at ${renewal.callMs} ms, gone by ${goneByMs} ms`);
  }
  for (const seen of observations) {
    if (seen.kind !== "alive") continue;
    if (seen.atMs > goneByMs) violate("stays expired", `alive at ${seen.atMs} ms, gone by ${goneByMs} ms`);
    const revoke = revokes.find((call) => call.returnMs < seen.atMs);
    if (revoke !== undefined)
      violate("stays revoked", `alive at ${seen.atMs} ms, revoked by ${revoke.returnMs} ms`);
  }
  const lastMs = Math.max(grant.callMs, ...[grant, ...renewals].map((call) => lastMoment(call, options)));
  const overMs = Math.max(lastMs, options.quietFromMs) + ttlMs * (1 + options.driftMax) + options.boundMs;
  const late = observations.find((seen) => seen.kind === "alive" && seen.atMs > overMs);
  if (late !== undefined)
    violate("eventually expires", `alive at ${late.atMs} ms, but due to be gone by ${Math.ceil(overMs)} ms`);
  return violations;
}

/**
 * Returns the latest time at which a call can have taken effect. A call without a response takes effect
 * before the fault-free period starts.
 */
function lastMoment(call: LeaseCall, options: LeaseCheckOptions): number {
  return call.returnMs === Number.POSITIVE_INFINITY
    ? Math.max(call.callMs, options.quietFromMs)
    : call.returnMs;
}
