/**
 * The state of a member that was started with --rejoin and may not take part in Raft yet. It polls its peers, and
 * reports on its peer port whether it has data.
 */

import { RequestError } from "../../../lib/errors.ts";
import { secretBytes } from "../../../lib/secure-random.ts";
import type { InitialMember } from "../../config/index.ts";
import { createRejoinClient, openWaitingPeerPort, type RejoinClient } from "../../peer/index.ts";
import type { StartContext } from "../start-context.ts";
import { isEmpty, type Report, type Wait } from "./decisions.ts";
import { DiallingMembers } from "./dialling-members.ts";
import { urlsInFlags } from "./join-handler.ts";

const POLL_INTERVAL_MS = 500;
/** Waiting is normal while a cluster forms, so it is logged as a warning only at this interval. */
const WARNING_INTERVAL_MS = 30_000;

export interface WaitOptions {
  readonly context: StartContext;
  /** Opens the metrics ports, whose health checks report `reason()`. Resolves with a function that closes them. */
  readonly openWaitingPorts: (reason: () => string) => Promise<() => Promise<void>>;
  readonly signal: AbortSignal | undefined;
}

/** What one attempt to leave the waiting state can use. */
export interface Attempt {
  /** The random value that this member reports in its status during the attempt. */
  readonly id: string;
  readonly client: RejoinClient;
  /** Asks the given members for their status, concurrently. */
  survey(members: readonly InitialMember[]): Promise<Report[]>;
  /** Like `survey`. If all given members are empty, also asks the other members that try to connect to this one. */
  surveyCluster(members: readonly InitialMember[]): Promise<Report[]>;
}

/**
 * Repeats `tryOnce` until it returns something other than a Wait. The ports are closed again when this settles.
 *
 * @param clusterId - The cluster that this member's data belongs to, or 0n if it has no data.
 * @throws RequestError `stopped` if the signal is aborted.
 */
export async function waitForPeers<Step extends { readonly kind: string }>(
  { context, openWaitingPorts, signal }: WaitOptions,
  clusterId: bigint,
  tryOnce: (attempt: Attempt) => Promise<Step | Wait>,
): Promise<Step> {
  const { config, clock, connectionClock, log, tls, rejoinWaiting } = context;
  // A waiting member opens no Raft connections, so its polls must show that it has data.
  const announcedUrls = clusterId === 0n ? [] : config.peers.self.peerUrls;
  const client = createRejoinClient(tls.peer, clock, { signal, announcedUrls });
  const survey: Attempt["survey"] = (members) => Promise.all(members.map((each) => reportOf(client, each)));
  const dialling = new DiallingMembers(clock);
  const surveyCluster: Attempt["surveyCluster"] = async (members) => {
    const reports = await survey(members);
    if (!reports.every(isEmpty)) return reports;
    const unlisted = await dialling.findOthers([config.peers.self, ...members]);
    return await survey([...members, ...unlisted]);
  };
  let attempt = "";
  let reason = "the other members have not been asked yet";
  let warnedMs = clock.nowMs();
  const closePeerPort = await openWaitingPeerPort({
    config,
    tls: tls.peer,
    clock: connectionClock,
    log: log.forModule("peer"),
    rejoin: {
      status: () => ({ ...urlsInFlags(config), clusterId, leaderUrls: [], attempt }),
      join: async () => ({ reason: "this member is not the leader" }),
    },
    onDialled: (peerUrls) => dialling.record(peerUrls),
  });
  dialling.markPortOpen();
  let closeOtherPorts: (() => Promise<void>) | undefined;
  try {
    rejoinWaiting.value = 1;
    closeOtherPorts = await openWaitingPorts(() => reason);
    tls.watch();
    for (;;) {
      attempt = secretBytes(16).toString("hex");
      const step = await tryOnce({ id: attempt, client, survey, surveyCluster });
      attempt = "";
      if (signal?.aborted === true) throw new RequestError("stopped");
      if (!isWait(step)) return step;
      const isOverdue = clock.nowMs() - warnedMs >= WARNING_INTERVAL_MS;
      if (isOverdue) warnedMs = clock.nowMs();
      if (isOverdue || step.reason !== reason)
        log[isOverdue ? "warn" : "info"]("waiting for the other members", {
          reason: step.reason,
          hint: step.hint,
        });
      reason = step.reason;
      await new Promise<void>((resolve) => clock.after(POLL_INTERVAL_MS, resolve));
    }
  } finally {
    rejoinWaiting.value = 0;
    await Promise.all([closePeerPort(), closeOtherPorts?.()]);
  }
}

function isWait(step: { readonly kind: string }): step is Wait {
  return step.kind === "wait";
}

/** Tries the member's peer URLs concurrently, so that a poll has a bounded duration. Returns the first status or the last error. */
async function reportOf(client: RejoinClient, { name, peerUrls }: InitialMember): Promise<Report> {
  const status = await Promise.any(peerUrls.map((url) => client.statusAt(url))).catch(
    ({ errors }: AggregateError): Error => errors.at(-1) ?? new Error("it has no peer URL"),
  );
  return { name, status };
}
