/** Polls the cluster with the cluster monitor, and runs all checks of `metastore doctor` concurrently. */

import type { EndpointStatus, MetaStoreError } from "../../client/index.ts";
import type { TimelineRecord } from "../../lib/timeline.ts";
import {
  ClusterObserver,
  type ClusterSample,
  conflictText,
  failureText,
  isLateText,
  MetricsRequester,
} from "../../monitor/index.ts";
import type { Connected } from "../framework/connected.ts";
import { causeText } from "../framework/errors/connection-diagnosis.ts";
import { checkAuthentication } from "./authentication.ts";
import { checkCertificates } from "./certificates.ts";
import { checkChangeLog } from "./change-log.ts";
import { checkClocks } from "./clocks.ts";
import type { CommandLines } from "./command-lines.ts";
import { checkHashes, checkVersions } from "./consistency.ts";
import {
  awaitProgress,
  confirmQuorum,
  Deadline,
  type Examination,
  isDenied,
  type ListedMember,
  type LiveMember,
  type Tools,
} from "./examination.ts";
import { checkExposure } from "./exposure.ts";
import { type Finding, listText, type Outcome } from "./finding.ts";
import { checkIdentity } from "./identity.ts";
import { checkLag, checkMembers, checkQuorum, noQuorumFix } from "./members.ts";
import { checkPrefixQuotas } from "./prefix-quotas.ts";
import { checkProtection } from "./protection.ts";
import { checkRecovery, newestData, type Source } from "./recovery.ts";
import { type Report, toReport } from "./report.ts";
import { checkFsync, checkHeap } from "./resources.ts";
import { checkAlarms, checkCompaction, checkQuota } from "./storage.ts";
import { checkTlsFiles } from "./tls-files.ts";

const checks: Record<string, (examination: Examination) => Outcome[] | Promise<Outcome[]>> = {
  quorum: checkQuorum,
  members: checkMembers,
  lag: checkLag,
  alarms: checkAlarms,
  quota: async (examination) => [...checkQuota(examination), ...(await checkPrefixQuotas(examination))],
  compaction: async (examination) => [
    ...checkCompaction(examination),
    ...(await checkChangeLog(examination)),
  ],
  protection: checkProtection,
  heap: checkHeap,
  fsync: checkFsync,
  clocks: checkClocks,
  certificates: async (examination) => [
    ...(await checkCertificates(examination, examination.members)),
    ...checkTlsFiles(examination),
  ],
  exposure: checkExposure,
  versions: checkVersions,
  hashes: checkHashes,
  authentication: checkAuthentication,
};

/** The fraction of the timeout of `doctor` for which one status poll waits for a member's response. */
const pollShare = 0.2;
const pollsMax = 4;

/**
 * Examines the cluster within the client's timeout, without changing anything.
 * @param sources - The data directories, the archive and the snapshot to compare with the members if there is no quorum.
 * @param archive - The check of the cluster's archive, which has its own timeout.
 * @throws MetaStoreError if no member reports its status and one of them rejects the credentials.
 */
export async function diagnose(
  connected: Connected,
  commands: CommandLines,
  sources: Promise<readonly Source[]> = Promise.resolve([]),
  archive?: { findings(timeline: TimelineRecord | undefined, commands: CommandLines): Promise<Outcome[]> },
): Promise<Report> {
  const { client, library, options, timeoutMs } = connected;
  const deadline = new Deadline(timeoutMs * 0.95);
  const endpoints = library.parseEndpoints(options.endpoints ?? client.endpoints);
  const tools = { commands, deadline, endpoints, tls: options.tls, http: new MetricsRequester(options.tls) };
  const observer = new ClusterObserver({
    library,
    connect: options,
    timeoutMs,
    sampleWaitMs: timeoutMs * pollShare,
  });
  try {
    const sample = await poll(observer, deadline, timeoutMs);
    const identity = checkIdentity(sample);
    if (sample.conflict !== undefined) return reportOf({ identity }, conflictText);
    const checkArchive = async () =>
      archive && { archive: await archive.findings(sample.timeline, commands) };
    const members = listedMembers(sample, observer);
    const live = members.filter((member): member is LiveMember => !!member.status && !!member.client);
    if (live.length === 0) {
      const outcomes = await diagnoseUnreachable(connected, tools);
      return reportOf(
        { ...outcomes, ...(await checkArchive()), recovery: newestData(await sources, commands) },
        "no member reported its status",
      );
    }
    const [hasQuorum, progress] = [confirmQuorum(live, deadline), awaitProgress(live, deadline)];
    const examination = { ...tools, members, live, hasQuorum, progress };
    const results = Object.entries(checks).map(
      async ([name, check]) => [name, await check(examination)] as const,
    );
    const [outcomes, recovery] = await Promise.all([
      Promise.all(results),
      sources.then((each) => checkRecovery(examination, each)),
    ]);
    return reportOf({ identity, ...Object.fromEntries(outcomes), ...(await checkArchive()), recovery }, "");
  } finally {
    observer.close();
    tools.http.close();
  }
}

/** Builds the report, in which the checks without outcomes have the reason `notChecked`. */
function reportOf(outcomes: Record<string, Outcome[]>, notChecked: string): Report {
  const names = ["identity", ...Object.keys(checks)];
  if (outcomes["archive"]) names.push("archive");
  if (outcomes["recovery"]?.length) names.push("recovery");
  return toReport(names.map((name) => [name, outcomes[name] ?? [{ notChecked }]]));
}

/**
 * Requests the status of all members for `doctor`. If a member is slow to respond, tries again a few times,
 * as long as enough of the timeout remains for running the checks.
 */
async function poll(
  observer: ClusterObserver,
  deadline: Deadline,
  timeoutMs: number,
): Promise<ClusterSample> {
  let sample = await observer.sample();
  for (let polls = 1; polls < pollsMax; polls++) {
    const isLate = [sample, ...sample.members, ...(sample.unlisted ?? [])].some(({ failure }) =>
      isLateText(failure),
    );
    const reservedShare = sample.members.some(({ status }) => status !== undefined) ? 0.45 : 0.25;
    if (!isLate || deadline.timeoutMs < timeoutMs * reservedShare) break;
    sample = (await deadline.race(observer.sample())) ?? sample;
  }
  return sample;
}

function listedMembers({ members }: ClusterSample, observer: ClusterObserver): ListedMember[] {
  return members.map((member) => {
    const { id, name } = member;
    const isUsable =
      /^\w[\w.-]*$/.test(name) && members.every((other) => other.id === id || other.name !== name);
    const connection = observer.connectionTo(member);
    return {
      ...member,
      label: isUsable ? name : id,
      address: connection?.address,
      client: connection?.client,
    };
  });
}

/**
 * Returns the outcomes of `doctor` if no member has responded. It looks for the reason and checks the
 * certificates; the other checks cannot run.
 */
async function diagnoseUnreachable(connected: Connected, tools: Tools): Promise<Record<string, Outcome[]>> {
  const { cluster, maintenance } = connected.client;
  const { endpoints, http, deadline } = tools;
  const { timeoutMs } = deadline;
  const [statuses, listError, metrics, certificates] = await Promise.all([
    maintenance.endpointStatus({ timeoutMs }),
    cluster.memberList({ serializable: true, timeoutMs }).then(
      () => undefined,
      (error: MetaStoreError) => error,
    ),
    Promise.all(endpoints.map((endpoint) => http.metrics(endpoint, timeoutMs))),
    checkCertificates(tools, []),
  ]);
  const denial = [listError, ...statuses.map(({ error }) => error)].find((error) => error && isDenied(error));
  if (denial !== undefined) throw denial;
  // A password cannot be verified without a quorum, but /metrics needs no password.
  const leaderless = endpoints.filter((_, index) => metrics[index]?.hasLeader === 0).map(({ name }) => name);
  const finding: Finding =
    leaderless.length > 0 && metrics.every((each) => each?.hasLeader !== 1)
      ? {
          id: "no-quorum",
          message: `The cluster has no quorum: no leader is known at ${listText(leaderless)}. Writes, linearizable reads and logins fail.`,
          fix: noQuorumFix,
        }
      : await unreachable(statuses, connected, tools);
  return { quorum: [finding], certificates };
}

async function unreachable(
  statuses: EndpointStatus[],
  connected: Connected,
  { deadline }: Tools,
): Promise<Finding> {
  const causes = statuses.map(async ({ endpoint, error }) => {
    if (error === undefined)
      return `${endpoint} (the server responded, but did not return the member list in time)`;
    return `${endpoint} (${(await deadline.race(causeText(error, connected))) ?? failureText(error)})`;
  });
  return {
    id: "cluster-unreachable",
    message: `Cannot examine the cluster through ${listText(await Promise.all(causes))}.`,
    fix: [
      { text: "Check --endpoints and the TLS flags. On a slow network, raise --timeout." },
      {
        text: "Check that the members are running, and read their logs. A restarted member does not respond to clients until a majority of the members is running, and a new one until all are.",
      },
    ],
  };
}
