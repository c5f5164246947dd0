/** The checks of `metastore doctor` for the heap and the disk of each member. */

import { setTimeout as sleep } from "node:timers/promises";
import { diskStallPrefix } from "../../lib/api/member-sample.ts";
import {
  formatCount,
  formatMs,
  formatSize,
  type MemberMetrics,
  quantileOf,
  slowFsyncMs,
} from "../../monitor/index.ts";
import { checkMetrics, type Examination, isInSync, type LiveMember } from "./examination.ts";
import { type Outcome, percentText } from "./finding.ts";

/**
 * `doctor` warns if a member uses more than this fraction of its V8 heap limit. The Prometheus alert
 * MetaStoreHeapFilling has the same threshold.
 */
const heapRatioMax = 0.85;
const heapReadings = 4;
const heapIntervalMs = 250;
/** `doctor` reports a slow disk only after at least this many slow fsync calls, so that it ignores a few outliers. */
const slowSyncsMin = 5;

export function checkHeap(examination: Examination): Promise<Outcome[]> {
  const { http, deadline } = examination;
  return checkMetrics(examination, async ({ label, address }, { heapUsedBytes, heapLimitBytes }) => {
    if (heapUsedBytes === undefined || heapLimitBytes === undefined)
      return [{ notApplicable: "etcd members have no JavaScript heap to check" }];
    // The used size includes garbage, so the lowest of several readings counts.
    let usedBytes = heapUsedBytes;
    for (let i = 1; i < heapReadings && usedBytes > heapLimitBytes * heapRatioMax; i++) {
      await sleep(Math.min(heapIntervalMs, deadline.timeoutMs));
      const metrics = await http.metrics(address, deadline.timeoutMs);
      if (metrics === undefined)
        return [{ notChecked: `the heap of ${label} was high, and could not be read again` }];
      usedBytes = Math.min(usedBytes, metrics.heapUsedBytes ?? usedBytes);
    }
    if (usedBytes <= heapLimitBytes * heapRatioMax) return [];
    const message = `Member ${label} uses ${formatSize(usedBytes)} of its JavaScript heap of ${formatSize(heapLimitBytes)} (${percentText(usedBytes / heapLimitBytes)}). It crashes if the heap fills up.`;
    const text = `Give ${label} more memory and restart it. If Node is started with a heap limit of your own, remove that limit.`;
    return [{ id: "heap-high", member: label, message, fix: [{ text }] }];
  });
}

/** Returns the 99th percentile of the fsync latency if it is too high, and otherwise undefined. */
function slowFsync({ fsync }: MemberMetrics): { readonly p99Ms: number; readonly syncs: number } | undefined {
  if (fsync === undefined) return undefined;
  const p99Ms = (quantileOf(fsync, 0.99) ?? 0) * 1_000;
  const syncs = fsync.counts.at(-1) ?? 0;
  const fastSyncs =
    fsync.counts[fsync.bounds.findIndex((seconds) => seconds * 1_000 >= slowFsyncMs)] ?? syncs;
  return p99Ms >= slowFsyncMs && syncs - fastSyncs >= slowSyncsMin ? { p99Ms, syncs } : undefined;
}

/** Checks that each member's disk completes its operations, and that it does so quickly. */
export async function checkFsync(examination: Examination): Promise<Outcome[]> {
  return [...examination.live.flatMap(stalledDisk), ...(await checkFsyncLatency(examination))];
}

function stalledDisk({ label, status }: LiveMember): Outcome[] {
  const stall = status.errors.find((error) => error.startsWith(diskStallPrefix));
  if (stall === undefined) return [];
  const message = `The disk of member ${label} has stalled: ${stall.slice(diskStallPrefix.length)}. Requests to this member may time out.`;
  const text = `Check the disk and the kernel log on the host of ${label}. The member continues when the disk responds. If the disk is broken, replace the member.`;
  return [{ id: "disk-stalled", member: label, message, fix: [{ text }] }];
}

function checkFsyncLatency(examination: Examination): Promise<Outcome[]> {
  return checkMetrics(examination, async (member, metrics) => {
    const { label } = member;
    if (metrics.fsync === undefined) return [{ notChecked: `${label} reports no fsync times` }];
    const slow = slowFsync(metrics);
    if (slow === undefined) return [];
    const message = `The disk of member ${label} is slow: the 99th percentile of its ${formatCount(slow.syncs)} fsync calls since it started is ${formatMs(slow.p99Ms)}. It should be below 10 ms.`;
    const text = `Stop other programs that use the disk of ${label}, or move its data directory to a dedicated SSD. A restart of the member resets the measurement.`;
    return [
      { id: "slow-fsync", member: label, message, fix: [{ text }] },
      ...(await slowLeader(member, examination)),
    ];
  });
}

/** Suggests another leader if the member with the slow disk is the leader and another voter has a faster disk. */
async function slowLeader(
  { id, label, status }: LiveMember,
  { progress, commands }: Examination,
): Promise<Outcome[]> {
  if (status.leaderId !== id) return [];
  const successor = (await progress)
    .filter(isInSync)
    .map(({ member }) => member)
    .find(
      ({ isLearner, metrics }) => !isLearner && metrics?.fsync && slowFsync(metrics) === undefined,
    )?.label;
  if (successor === undefined) return [];
  const message = `The leader, ${label}, has a slow disk, which can delay writes and cause elections. The disk of ${successor} is faster.`;
  const fix = [{ text: "Transfer the leadership.", command: commands.connected(["leader move", successor]) }];
  return [{ id: "slow-leader", member: label, message, fix }];
}
