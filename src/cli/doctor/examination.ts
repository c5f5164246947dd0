/**
 * Gathers the cluster state that the checks of `metastore doctor` share, such as the members and whether
 * there is a quorum.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { Endpoint, MetaStoreClient, MetaStoreError, TlsOptions } from "../../client/index.ts";
import type { MemberMetrics, MemberSample, MemberStatus, MetricsRequester } from "../../monitor/index.ts";
import type { CommandLines } from "./command-lines.ts";
import type { Outcome } from "./finding.ts";

/** A member of the cluster, whether or not it responds. */
export interface ListedMember extends MemberSample {
  /** The member's name, or its id if the name is empty, ambiguous or unsuitable as a command's argument. */
  readonly label: string;
  /** The client address at which `doctor` contacts the member. Undefined if the member has no usable client URL. */
  readonly address: Endpoint | undefined;
  readonly client: MetaStoreClient | undefined;
}

/** A member that has responded to a status request. */
export interface LiveMember extends ListedMember {
  readonly status: MemberStatus;
  readonly address: Endpoint;
  readonly client: MetaStoreClient;
}

/** The inputs that the checks of `doctor` can use even if the cluster's member list could not be read. */
export interface Tools {
  readonly commands: CommandLines;
  readonly http: MetricsRequester;
  readonly tls: TlsOptions | undefined;
  /** The endpoints that the user specified. */
  readonly endpoints: readonly Endpoint[];
  readonly deadline: Deadline;
}

export interface Examination extends Tools {
  readonly members: readonly ListedMember[];
  readonly live: readonly LiveMember[];
  /** Resolves with the result of `confirmQuorum`. */
  readonly hasQuorum: Promise<boolean | undefined>;
  /**
   * Resolves with the state of each responding member, after a short wait for it to apply the committed Raft
   * entries.
   */
  readonly progress: Promise<readonly Progress[]>;
}

/** The time by which `doctor` must have finished all its requests. */
export class Deadline {
  readonly #atMs: number;

  constructor(durationMs: number) {
    this.#atMs = performance.now() + durationMs;
  }

  /** The remaining time. It is at least 1 ms, so that it is always a valid timeout. */
  get timeoutMs(): number {
    return Math.max(1, this.#atMs - performance.now());
  }

  /** Returns the result of `work`, or undefined if the deadline passes first. */
  async race<T>(work: Promise<T>): Promise<T | undefined> {
    const isOver = new AbortController();
    try {
      return await Promise.race([work, sleep(this.timeoutMs, undefined, { signal: isOver.signal })]);
    } finally {
      isOver.abort();
    }
  }
}

const retryMs = 100;
const leaderPollMs = 250;
/** Maximum wait for a member to catch up, in milliseconds. The wait is shorter if the deadline is near. */
const lagMsMax = 2_000;

/**
 * Returns true if a member serves a linearizable read before the deadline. Otherwise returns false if no responding member knows a
 * leader, and undefined if the time merely ran out. A failed read is repeated, so that an election is not mistaken for the loss of the
 * quorum. A read that is rejected because of the credentials or a CORRUPT alarm counts as served.
 */
export async function confirmQuorum(
  live: readonly LiveMember[],
  deadline: Deadline,
): Promise<boolean | undefined> {
  let isConfirmed = false;
  const hasLeader = live.map(({ status }) => status.leaderId !== undefined);
  // A member notices the loss of the quorum only after an election timeout, and a pending read does not show that.
  const followLeader = async ({ client }: LiveMember, index: number): Promise<void> => {
    while (deadline.timeoutMs > leaderPollMs) {
      await sleep(leaderPollMs, undefined, { ref: false });
      if (isConfirmed) return;
      const status = await client.maintenance
        .status({ timeoutMs: deadline.timeoutMs })
        .catch(() => undefined);
      if (status !== undefined) hasLeader[index] = status.leader !== 0n;
    }
  };
  void Promise.all(live.map(followLeader));
  const read = async ({ client }: LiveMember): Promise<void> => {
    while (!isConfirmed) {
      const error = await client.kv.range("health", { countOnly: true, timeoutMs: deadline.timeoutMs }).then(
        () => undefined,
        (failure: MetaStoreError) => failure,
      );
      if (error === undefined || isDenied(error) || error.etcdCode === "corrupt") isConfirmed = true;
      else if (deadline.timeoutMs <= retryMs) throw error;
      else await sleep(retryMs);
    }
  };
  await Promise.any(live.map(read)).catch(() => undefined);
  return isConfirmed || (hasLeader.includes(true) ? undefined : false);
}

/** Returns whether the server rejected a request because of its credentials. */
export function isDenied({ code, etcdCode }: MetaStoreError): boolean {
  return (
    code === "PERMISSION_DENIED" ||
    code === "UNAUTHENTICATED" ||
    etcdCode === "userEmpty" ||
    etcdCode === "authFailed"
  );
}

/** The state of a member after it was given time to catch up. */
export interface Progress {
  readonly member: LiveMember;
  readonly hasLeader: boolean;
  readonly revision: number;
  /**
   * How many Raft log entries the member still has to apply, out of those committed when `doctor` began to
   * wait for it. Zero or negative once it has caught up.
   */
  readonly missing: number;
  /**
   * How long `doctor` waited for the member to catch up, until it sent the last successful status request.
   */
  readonly waitedMs: number;
}

/**
 * Waits briefly for each responding member to know a leader and catch up, and returns how far each got. A
 * member has caught up once it has applied the entries that were committed before the wait, so new writes do
 * not make it appear to lag.
 */
export function awaitProgress(live: readonly LiveMember[], deadline: Deadline): Promise<Progress[]> {
  const target = Math.max(0, ...live.map(({ status }) => status.index));
  const startedMs = performance.now();
  // At least half of the remaining time is left for the comparison of hashes, which follows.
  const limitMs = Math.min(lagMsMax, deadline.timeoutMs / 2);
  const follow = async (member: LiveMember): Promise<Progress> => {
    const { leaderId, revision, applied } = member.status;
    let last = {
      member,
      hasLeader: leaderId !== undefined,
      revision,
      missing: target - applied,
      waitedMs: 0,
    };
    while (!isInSync(last) && last.waitedMs < limitMs) {
      if (last.waitedMs > 0) await sleep(Math.min(retryMs, limitMs - last.waitedMs));
      const waitedMs = performance.now() - startedMs;
      const status = await member.client.maintenance
        .status({ timeoutMs: deadline.timeoutMs })
        .catch(() => undefined);
      if (status === undefined) break;
      const [hasLeader, missing] = [status.leader !== 0n, target - status.raftAppliedIndex];
      last = { member, hasLeader, revision: status.header?.revision ?? 0, missing, waitedMs };
    }
    return last;
  };
  return Promise.all(live.map(follow));
}

export function isInSync({ hasLeader, missing }: Progress): boolean {
  return hasLeader && missing <= 0;
}

/** Returns a "not checked" result for the `doctor` report for each member that has started but does not respond. */
export function silentMembers({ members }: Examination): Outcome[] {
  return members
    .filter(({ status, clientUrls }) => status === undefined && clientUrls.length > 0)
    .map(({ label }) => ({ notChecked: `${label} does not respond` }));
}

/** Runs `check` on the metrics of every member, and reports the members whose metrics are unavailable. */
export async function checkMetrics(
  examination: Examination,
  check: (member: LiveMember, metrics: MemberMetrics) => Outcome[] | Promise<Outcome[]>,
): Promise<Outcome[]> {
  const outcomes = await Promise.all(
    examination.live.map((member) => (member.metrics ? check(member, member.metrics) : [noMetrics(member)])),
  );
  return [...outcomes.flat(), ...silentMembers(examination)];
}

export function noMetrics({ label, endpoint }: LiveMember): Outcome {
  return { notChecked: `/metrics of ${label} could not be read at ${endpoint}` };
}
