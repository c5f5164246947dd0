/** Migrates the data directory of a release that had no timelines, once the start is known to be possible. */

import type { Member } from "../../codec/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { isTimelineId } from "../../lib/timeline.ts";
import { type EarlierMemberOptions, openEarlierMember, replaceFiles } from "../../migrations/member/index.ts";
import type { FetchMembers } from "../peer/index.ts";
import { membershipInLog } from "../state/index.ts";
import type { DataDir, InspectedWal, MemberIdentity } from "../storage/index.ts";
import type { StartChecks } from "./open-storage.ts";
import type { StartContext } from "./start-context.ts";

const FETCH_TIMEOUT_MS = 2_000;

/**
 * Builds and commits the new files. Returns false if the directory needs none.
 * @throws UsageError if a check fails or a member of the old release is running. The directory is then unchanged.
 */
export async function migrateMember(
  { fs, clock, log, queryMembers }: StartContext,
  directory: DataDir,
  found: InspectedWal,
  {
    openState,
    assertStartable,
  }: Pick<EarlierMemberOptions, "openState"> & Pick<StartChecks, "assertStartable">,
): Promise<boolean> {
  const { member } = directory;
  const { hardState } = found;
  const earlier = await openEarlierMember({
    fs,
    clock,
    member,
    log: found,
    commit: hardState.commit,
    scratchParent: directory.path,
    openState,
  });
  if (earlier === undefined) return false;
  try {
    const { state, entries } = earlier;
    await assertOldMembersStopped(membershipInLog(state, entries).list(), member.identity, (urls) =>
      queryMembers(urls, FETCH_TIMEOUT_MS),
    );
    const opened = { hardState, entries, snapshotRecord: state.position };
    await assertStartable({ ...member, isPristine: false, opened, state });
    log
      .forModule("storage")
      .info("migrating the data directory", { path: directory.path, format: member.format });
    await replaceFiles(fs, directory, earlier, hardState);
  } finally {
    await earlier.close();
  }
  return true;
}

/** A member that has migrated identifies its cluster by the ID of a timeline, and the others never do. */
async function assertOldMembersStopped(
  members: readonly Member[],
  { clusterId }: MemberIdentity,
  fetchMembers: FetchMembers,
): Promise<void> {
  const responses = await Promise.all(
    members.map(({ peerUrls }) => fetchMembers(peerUrls).catch(() => undefined)),
  );
  const running = members.filter(
    (_, at) => responses[at]?.clusterId === clusterId && !isTimelineId(responses[at].clusterFingerprint),
  );
  if (running.length === 0) return;
  const names = running.map(({ name, id }) => name || id.toString(16)).join(", ");
  throw new UsageError(
    `this data directory is from a release that cannot run together with this one, and these members are still running: ${names}`,
    "Stop all members, and then start each with this release. The directory was not changed, so the old release can still start on it.",
  );
}
