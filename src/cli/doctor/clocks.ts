/**
 * The check of `metastore doctor` for clock skew and for commit times in the future. It reads the Date header of HTTP responses, which both
 * MetaStore and etcd send.
 */

import type { MetaStoreError } from "../../client/index.ts";
import { failureText, formatAge } from "../../monitor/index.ts";
import { type Examination, type LiveMember, silentMembers } from "./examination.ts";
import type { Outcome } from "./finding.ts";

/** Maximum tolerated difference between two clocks, in milliseconds. etcd warns above the same limit. */
const skewMsMax = 1_000;
const dateResolutionMs = 1_000;

/** Lower and upper bounds for how far a member's clock is ahead of this host's clock, in milliseconds. */
export interface Offset {
  readonly minMs: number;
  readonly maxMs: number;
}

interface Clock extends Offset {
  /** The name or id of the member whose clock was measured, or undefined for the host that runs `doctor`. */
  readonly member?: string;
}

/**
 * Returns lower and upper bounds for how far a server's clock is ahead of this host's. `dateMs` is the Date
 * header of an HTTP response, and `sentMs` and `receivedMs` are the local times of the request and the
 * response.
 */
export function offsetOf(dateMs: number, sentMs: number, receivedMs: number): Offset {
  return { minMs: dateMs - receivedMs, maxMs: dateMs + dateResolutionMs - sentMs };
}

/** Returns whether two clocks differ by more than one second, even after allowing for the error of the measurements. */
export function isSkewed(one: Offset, other: Offset): boolean {
  return Math.max(one.minMs - other.maxMs, other.minMs - one.maxMs) > skewMsMax;
}

async function readClock(
  { label, address }: LiveMember,
  { http, deadline }: Examination,
): Promise<Clock | undefined> {
  const read = async (): Promise<Offset | undefined> => {
    const sentMs = Date.now();
    const dateMs = await http.wallMs(address, deadline.timeoutMs);
    return dateMs === undefined ? undefined : offsetOf(dateMs, sentMs, Date.now());
  };
  // Node caches the Date header, so the first response after a stall of the member can have an old one.
  await read();
  const offset = await read();
  return offset && { ...offset, member: label };
}

export async function checkClocks(examination: Examination): Promise<Outcome[]> {
  const { live } = examination;
  const readings = await Promise.all(live.map((member) => readClock(member, examination)));
  const clocks: Clock[] = [{ minMs: 0, maxMs: 0 }, ...readings.filter((clock) => clock !== undefined)];
  // The reference is the clock that the fewest others contradict. This host wins a tie.
  const contradictions = (clock: Clock): number => clocks.filter((other) => isSkewed(clock, other)).length;
  const reference = clocks.reduce((best, clock) =>
    contradictions(clock) < contradictions(best) ? clock : best,
  );
  const nameOf = ({ member }: Clock): string => (member === undefined ? "this host" : `member ${member}`);
  const findings = clocks.flatMap((clock): Outcome[] => {
    // Two clocks can both be close to the reference and still be too far apart.
    const other = isSkewed(clock, reference)
      ? reference
      : clocks.find(
          (each) => !isSkewed(each, reference) && each.maxMs < clock.minMs && isSkewed(each, clock),
        );
    if (other === undefined) return [];
    const skewMs = (clock.minMs + clock.maxMs - other.minMs - other.maxMs) / 2;
    const message = `The clock of ${nameOf(clock)} is about ${formatAge(Math.abs(skewMs))} ${skewMs > 0 ? "ahead of" : "behind"} that of ${nameOf(other)}. Times in logs and in the history are then wrong, and certificates and JSON Web Tokens can be rejected.`;
    const text =
      'Synchronize the clocks of both with NTP. On a host with systemd, "timedatectl" shows whether NTP is active.';
    return [{ id: "clock-skew", member: clock.member, message, fix: [{ text }] }];
  });
  const unread = live
    .filter((_, index) => readings[index] === undefined)
    .map(({ label, endpoint }) => ({
      notChecked: `the time of ${label} could not be read over HTTP at ${endpoint}`,
    }));
  // This host's clock may be behind, so a time is in the future only if it is so for every clock.
  const aheadMs = Math.max(...clocks.map(({ maxMs }) => maxMs)) + skewMsMax;
  return [
    ...findings,
    ...(await checkCommitTime(examination, aheadMs)),
    ...unread,
    ...silentMembers(examination),
  ];
}

/** Reports the commit time of the current revision if it is more than `toleranceMs` ahead of this host's clock. */
async function checkCommitTime(
  { live, hasQuorum, deadline }: Examination,
  toleranceMs: number,
): Promise<Outcome[]> {
  if (!(await hasQuorum)) return [{ notChecked: "commit times cannot be read without a confirmed quorum" }];
  const revision = Math.max(...live.map(({ status }) => status.revision));
  try {
    const [time] = await Promise.any(
      live.map(({ client }) => client.commitTimes([revision], { timeoutMs: deadline.timeoutMs })),
    );
    const aheadMs = (time?.getTime() ?? 0) - Date.now();
    if (aheadMs <= toleranceMs) return [];
    const message = `Revision ${revision} has the commit time ${time!.toISOString()}, which is ${formatAge(aheadMs)} in the future, because a clock was ahead. --at and --since reject the times that are ambiguous.`;
    const text =
      "Synchronize the clocks of all members with NTP. Meanwhile, select states by revision instead of by time.";
    return [{ id: "commit-time-ahead", message, fix: [{ text }] }];
  } catch (thrown) {
    const errors = (thrown as AggregateError).errors as MetaStoreError[];
    if (errors.some(({ code }) => code === "UNIMPLEMENTED")) return [];
    return [{ notChecked: `the latest commit time could not be read (${failureText(errors[0]!)})` }];
  }
}
