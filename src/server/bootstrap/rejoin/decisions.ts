/**
 * The rules by which a member that was started with --rejoin creates, joins or recovers a cluster, given what its peers
 * report. They do no I/O. A peer that does not respond may hold the data, so it never counts as empty.
 */

import type { Member } from "../../../codec/index.ts";
import { hexId } from "../../../lib/text/format.ts";
import { comparableUrl, type InitialMembers } from "../../config/index.ts";
import type { RejoinStatus } from "../../peer/index.ts";

/** The outcome of asking one member for its status. */
export interface Report {
  readonly name: string;
  readonly status: RejoinStatus | Error;
}

/** Why a member cannot start yet, and what the operator can do about it. */
export interface Wait {
  readonly kind: "wait";
  readonly reason: string;
  readonly hint: string;
}

export type EmptyStep =
  | { readonly kind: "join"; readonly clusterId: bigint; readonly leaderUrls: readonly string[] }
  | { readonly kind: "create" }
  | Wait;

export const wait = (reason: string, hint: string): Wait => ({ kind: "wait", reason, hint });

/** Decides what a member without data does. `reports` has one element for each other member that it knows of. */
export function stepWithoutData(
  initial: InitialMembers,
  recoverFrom: string | undefined,
  reports: readonly Report[],
): EmptyStep {
  const withData = statusesOf(reports).filter(({ clusterId }) => clusterId !== 0n);
  const clusterIds = [...new Set(withData.map(({ clusterId }) => hexId(clusterId)))];
  if (clusterIds.length > 1) {
    return wait(
      `the listed members belong to different clusters: ${describe(reports)}`,
      "Correct --initial-cluster, or move aside the data directories of the cluster that you do not need.",
    );
  }
  const led = withData.find(({ leaderUrls }) => leaderUrls.length > 0);
  if (led !== undefined) return { kind: "join", clusterId: led.clusterId, leaderUrls: led.leaderUrls };
  if (withData.length > 0) {
    return wait(
      `the cluster has no leader: ${describe(reports)}`,
      "Start the members that are down. If a majority has lost its data, restart the survivor with --recover-from=ITS-NAME.",
    );
  }
  if (!reports.every(isEmpty)) {
    return wait(
      `a member that does not respond may have data: ${describe(reports)}`,
      "Start all members in --initial-cluster with --rejoin, and check that they can reach each other's peer URLs. If an unlisted member is permanently gone, restart this member.",
    );
  }
  return stepIfAllEmpty(initial, recoverFrom, reports);
}

/**
 * Only the member with the lowest peer URL creates a cluster, and the others join it. All must have the same list, or
 * two members could each be the lowest in their own.
 */
function stepIfAllEmpty(
  { state, members, self }: InitialMembers,
  recoverFrom: string | undefined,
  reports: readonly Report[],
): EmptyStep {
  if (state === "existing" || recoverFrom !== undefined) {
    const flag = state === "existing" ? "--initial-cluster-state=existing" : `--recover-from=${recoverFrom}`;
    return wait(
      `no listed member has data, and ${flag} does not allow creating a cluster`,
      `Restore a backup on one member. To create an empty cluster instead, remove ${flag}.`,
    );
  }
  const ownList = sortedUrls(members.flatMap(({ peerUrls }) => peerUrls));
  const other = statusesOf(reports).find(
    ({ listedUrls }) => sortedUrls(listedUrls).join() !== ownList.join(),
  );
  if (other !== undefined) {
    return wait(
      `the member at ${other.peerUrls.join(",")} has another --initial-cluster: ${other.listedUrls.join(",")}`,
      "To create a cluster, restart all members with the same --initial-cluster.",
    );
  }
  if (sortedUrls(self.peerUrls)[0] === ownList[0]) return { kind: "create" };
  return wait(
    `no listed member has data, and the member at ${ownList[0]} has not created the cluster yet`,
    "If this lasts, read that member's log.",
  );
}

/** Decides whether the only member of a restored cluster may start for the first time. */
export function stepAfterRestore(reports: readonly Report[]): { readonly kind: "start" } | Wait {
  if (reports.every(isEmpty)) return { kind: "start" };
  return wait(
    `this member was restored as a new cluster, but other members may have data: ${describe(reports)}`,
    "To use the restored data, start all other members with --rejoin and empty data directories. To keep their data instead, move this member's data directory aside and do not restore it again. If an unlisted member is permanently gone, restart this member.",
  );
}

/**
 * Decides what the member that --recover-from names does. It starts as usual if the members that still have their data
 * can form a quorum.
 *
 * @param voters - The other voters according to this member's data, and whether this member is a voter.
 * @param reports - One element for each other member that is listed or is in this member's data.
 */
export function stepOfSurvivor(
  clusterId: bigint,
  voters: { readonly others: readonly Member[]; readonly hasSelf: boolean },
  reports: readonly Report[],
): { readonly kind: "start" | "recover" } | Wait {
  const alive = statusesOf(reports).filter((status) => status.clusterId === clusterId);
  const aliveUrls = new Set(sortedUrls(alive.flatMap(({ peerUrls }) => peerUrls)));
  const isAlive = ({ peerUrls }: Member): boolean => sortedUrls(peerUrls).some((url) => aliveUrls.has(url));
  const own = Number(voters.hasSelf);
  const hasQuorum = 2 * (voters.others.filter(isAlive).length + own) > voters.others.length + own;
  if (hasQuorum || alive.some(({ leaderUrls }) => leaderUrls.length > 0)) return { kind: "start" };
  if (reports.every(isEmpty)) return { kind: "recover" };
  return wait(
    `--recover-from needs every other member to confirm that it has no data: ${describe(reports)}`,
    "Start all other members with --rejoin. If several still have data, name the one with the newest data, and move the others' data directories aside. If an unlisted member is permanently gone, restart this member.",
  );
}

export function sortedUrls(urls: readonly string[]): string[] {
  return urls.map(comparableUrl).sort();
}

function statusesOf(reports: readonly Report[]): RejoinStatus[] {
  return reports.flatMap(({ status }) => (status instanceof Error ? [] : [status]));
}

export function isEmpty({ status }: Report): boolean {
  return !(status instanceof Error) && status.clusterId === 0n;
}

function describe(reports: readonly Report[]): string {
  const describeOne = ({ name, status }: Report): string => {
    if (status instanceof Error) return `${name} is unavailable (${status.message})`;
    return status.clusterId === 0n
      ? `${name} is empty`
      : `${name} has data of cluster ${hexId(status.clusterId)}`;
  };
  return reports.map(describeOne).join("; ");
}
