/** Starts a member that has --rejoin and no data: it joins its cluster under a new id, or creates the cluster. */

import { UsageError } from "../../../lib/errors.ts";
import { secretBytes } from "../../../lib/secure-random.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { InitialMember } from "../../config/index.ts";
import { DataDir, type MemberIdentity } from "../../storage/index.ts";
import { bootstrapOf, type ClusterStart, haveSameUrls } from "../cluster-bootstrap.ts";
import type { OpenedMember } from "../first-start.ts";
import type { MemberStorage } from "../open-storage.ts";
import { type EmptyStep, stepWithoutData, type Wait, wait } from "./decisions.ts";
import { type Attempt, type WaitOptions, waitForPeers } from "./waiting-member.ts";

/**
 * Opens the member's storage. A directory that an interrupted start has left without a log is discarded, because the
 * cluster may have removed its id since.
 */
export async function openOrRejoin(
  open: (identify: () => Promise<MemberIdentity>) => Promise<MemberStorage>,
  decide: () => Promise<ClusterStart>,
): Promise<OpenedMember> {
  let begin: ClusterStart | undefined;
  const identify = async (): Promise<MemberIdentity> => {
    begin ??= await decide();
    return begin.identity;
  };
  let storage = await open(identify);
  const { opened, isPristine } = storage;
  const hasLog = opened.snapshotRecord !== undefined || opened.entries.length > 0;
  if (begin === undefined && (isPristine || !hasLog)) {
    storage.discardOnClose();
    await storage.close();
    storage = await open(identify);
  }
  return { storage, begin };
}

/** Waits until this member has been added to a cluster or may create one, however long that takes. */
export async function startWithoutData(options: WaitOptions): Promise<ClusterStart> {
  const { config, fs, log } = options.context;
  const { peers } = config;
  // The lock keeps the directory empty for as long as this member says so. It also detects an unusable directory.
  const directory = await DataDir.open(fs, config.dataDir);
  try {
    if (directory.identity !== undefined)
      throw new UsageError(
        `another process has just written to ${config.dataDir}`,
        "Start this member again.",
      );
    const start = await waitForPeers<ClusterStart>(options, 0n, async (attempt) => {
      const reports = await attempt.surveyCluster(peers.members.filter((member) => member !== peers.self));
      const step = stepWithoutData(peers, peers.recoverFrom, reports);
      if (step.kind === "wait") return step;
      return await (step.kind === "join" ? join(attempt, peers.self, step) : create(attempt, peers.self));
    });
    const { clusterId, memberId } = start.identity;
    log.info(
      start.kind === "join"
        ? "joining the cluster as a new member"
        : "creating a cluster, because no listed member has data",
      { clusterId: hexId(clusterId), memberId: hexId(memberId) },
    );
    return start;
  } finally {
    await directory.close();
  }
}

async function join(
  { id, client }: Attempt,
  self: InitialMember,
  { clusterId, leaderUrls }: Extract<EmptyStep, { kind: "join" }>,
): Promise<ClusterStart | Wait> {
  const failures: string[] = [];
  for (const url of leaderUrls) {
    try {
      const members = await client.join(url, { clusterId, ...self, attempt: id });
      const own = members.find((member) => haveSameUrls(member, self));
      if (own !== undefined) return { kind: "join", identity: { clusterId, memberId: own.id }, members };
    } catch (error) {
      failures.push(`${url}: ${(error as Error).message}`);
    }
  }
  return wait(
    `the leader has not added this member yet: ${failures.join("; ")}`,
    'Members are added once a quorum has been connected for 5 seconds. If this lasts, run "metastore doctor".',
  );
}

/** Creates a cluster of this member alone. Its token is random, so no member of an earlier cluster can connect. */
async function create({ id, survey }: Attempt, self: InitialMember): Promise<ClusterStart | Wait> {
  // Two processes with the same flags would both find that all other members are empty.
  const { status } = (await survey([self]))[0]!;
  if (!(status instanceof Error) && status.attempt === id)
    return bootstrapOf({ self, members: [self], token: secretBytes(16).toString("hex") });
  const found = status instanceof Error ? status.message : "another process responds";
  return wait(
    `this member cannot reach itself at ${self.peerUrls.join(",")}: ${found}`,
    "Check --initial-advertise-peer-urls and its DNS record, and that only one process uses it.",
  );
}
