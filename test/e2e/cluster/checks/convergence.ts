/**
 * Checks that the members of a cluster end up with the same state (equal `HashKV` results) and the same
 * history.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { EventSeen, RevisionEvents } from "../../../support/checkers/index.ts";
import { until } from "../../../support/harness/polling.ts";
import type { Cluster, Member } from "../harness/index.ts";
import { Recorder } from "../workload/recorder.ts";
import { WatchClient } from "../workload/watch-client.ts";

export interface Convergence {
  readonly tookMs: number;
  readonly revision: number;
  readonly compactRevision: number;
}

/**
 * Timeout of one `HashKV` call. Hashing a million records takes seconds on a busy machine, and members
 * respond one at a time.
 */
const HASH_TIMEOUT_MS = 10_000;

/** The part of a member that is needed to request its hash. */
type HashSource = Pick<Member, "name" | "admin">;

/**
 * Waits until all members report the same revision, compaction revision and hash.
 *
 * @throws Error after `limitMs`, with the last result of each member.
 */
export async function converge(
  cluster: { readonly members: readonly HashSource[] },
  limitMs = 10_000,
): Promise<Convergence> {
  const beganMs = performance.now();
  let last = "no member responded";
  while (performance.now() - beganMs < limitMs) {
    const found = await Promise.all(cluster.members.map((member) => hashOf(member)));
    last = found.map((hash, i) => `${cluster.members[i]?.name} ${hash.text}`).join(", ");
    const [first] = found;
    if (first?.revision !== undefined && found.every((hash) => hash.text === first.text)) {
      const { revision, compactRevision } = first;
      return { tookMs: performance.now() - beganMs, revision, compactRevision: compactRevision ?? 0 };
    }
    await sleep(50);
  }
  throw new Error(`the members' hashes did not match within ${limitMs} ms: ${last}`);
}

async function hashOf(
  member: HashSource,
): Promise<{ text: string; revision?: number; compactRevision?: number }> {
  try {
    const { header, hash, compactRevision, hashRevision } = await member.admin.client.maintenance.hashKv(0, {
      timeoutMs: HASH_TIMEOUT_MS,
    });
    // etcd 3.4 does not set `hashRevision`. Fall back to the revision at which the member responded.
    const revision = hashRevision > 0 ? hashRevision : (header?.revision ?? 0);
    // etcd returns -1 if it has never compacted.
    const compacted = Math.max(0, compactRevision);
    return { text: `${revision}/${compacted}: ${hash >>> 0}`, revision, compactRevision: compacted };
  } catch (error) {
    return { text: `(${(error as Error).message})` };
  }
}

/**
 * Returns one member's events in the revision range (`after`, `last`], read with a watch on that member only.
 */
export async function readHistory(
  cluster: Cluster,
  member: Member,
  after: number,
  last: number,
): Promise<RevisionEvents[]> {
  const recorder = new Recorder();
  const singleMember = Object.create(cluster, { upMembers: { get: () => [member] } }) as Cluster;
  const watch = new WatchClient({
    cluster: singleMember,
    recorder,
    seed: 1,
    key: "\0",
    rangeEnd: "\0",
    prevKv: false,
    startRevision: () => after + 1,
    onEvents: (events, atMs) => recorder.log.append(events, atMs),
  });
  if (last <= after) return [];
  const running = watch.run();
  try {
    await until(
      () => (recorder.log.last >= last ? true : undefined),
      `${member.name} sends its history up to revision ${last}`,
      10_000,
    );
  } finally {
    watch.stop();
    await running;
  }
  return recorder.log.revisions;
}

/**
 * Describes the first difference between the event log and a member's history after revision `after`, or
 * returns undefined if they are equal.
 */
export function findHistoryDifference(
  log: readonly RevisionEvents[],
  history: readonly RevisionEvents[],
  after: number,
): string | undefined {
  const expected = log.filter(({ revision }) => revision > after);
  for (let i = 0; i < Math.max(expected.length, history.length); i++) {
    const [left, right] = [describe(expected[i]), describe(history[i])];
    if (left !== right) return `the event log has ${left}, but the member has ${right}`;
  }
  return undefined;
}

function describe(logged: RevisionEvents | undefined): string {
  if (logged === undefined) return "no further revision";
  const event = ({ type, kv }: EventSeen): string =>
    `${type} ${kv.key}=${kv.value} version ${kv.version} created ${kv.createRevision} lease ${kv.lease}`;
  return `revision ${logged.revision}: ${logged.events.map(event).join(", ")}`;
}
