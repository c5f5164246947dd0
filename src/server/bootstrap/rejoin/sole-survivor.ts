/**
 * Starts a member that has --rejoin and is to supply the data of the whole cluster, either because --recover-from names
 * it or because it was restored from a backup. It does so only after all other members have confirmed that they are empty.
 */

import { removeDurably, writeAtomically } from "../../../lib/fs/file-operations.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { InitialMember, InitialMembers } from "../../config/index.ts";
import { recoverMembership, type StateMachine } from "../../state/index.ts";
import { haveSameUrls } from "../cluster-bootstrap.ts";
import type { RecoveredLog } from "../force-new-cluster.ts";
import type { MemberStorage } from "../open-storage.ts";
import { stepAfterRestore, stepOfSurvivor } from "./decisions.ts";
import { type WaitOptions, waitForPeers } from "./waiting-member.ts";

/** Returns whether the state has exactly one member, and that member has the peer URLs in this member's flags. */
export function isOnlyMember({ membership }: StateMachine, { self }: InitialMembers): boolean {
  return membership.size === 1 && membership.list().every((member) => haveSameUrls(member, self));
}

/** Waits until a restored cluster of one member cannot become a second cluster in addition to that of the listed members. */
export async function waitAfterRestore(options: WaitOptions, { identity }: MemberStorage): Promise<void> {
  const { members, self } = options.context.config.peers;
  const others = members.filter((member) => member !== self);
  await waitForPeers(options, identity.clusterId, async ({ surveyCluster }) =>
    stepAfterRestore(await surveyCluster(others)),
  );
}

/**
 * Applies --recover-from, and returns the log with which the member starts. A marker file keeps the flag from acting
 * again until the member has started without it.
 *
 * @param removeOthers - Makes this member the only one in its cluster.
 */
export async function recoverIfNamed(
  options: WaitOptions,
  { identity, state, opened, paths }: MemberStorage,
  removeOthers: () => Promise<RecoveredLog>,
): Promise<RecoveredLog> {
  const { config, fs, log } = options.context;
  const { members: listed, self, recoverFrom } = config.peers;
  const hasRecovered = (await fs.stat(paths.recoveryMarker)) !== undefined;
  if (recoverFrom !== self.name) {
    if (hasRecovered) await removeDurably(fs, paths.recoveryMarker);
    return opened;
  }
  if (hasRecovered) {
    log.warn(
      "ignoring --recover-from, which has already taken effect; to use it again, first start once without it",
    );
    return opened;
  }
  const { members } = recoverMembership(state, opened.entries, opened.hardState.commit);
  const own = members.find(({ id }) => id === identity.memberId);
  // A member that is missing from its own data is still catching up, or was removed.
  if (own === undefined) return opened;
  const recorded = members.filter((member) => member !== own);
  const voters = { others: recorded.filter(({ isLearner }) => !isLearner), hasSelf: !own.isLearner };
  const others: InitialMember[] = [
    ...listed.filter((member) => member !== self),
    ...recorded
      .filter((member) => !listed.some((each) => haveSameUrls(each, member)))
      .map(({ id, name, peerUrls }) => ({ name: name || hexId(id), peerUrls })),
  ];
  const { kind } = await waitForPeers(options, identity.clusterId, async ({ surveyCluster }) =>
    stepOfSurvivor(identity.clusterId, voters, await surveyCluster(others)),
  );
  if (kind === "start") return opened;
  const recovered = await removeOthers();
  await writeAtomically(fs, paths.recoveryMarker, new Uint8Array(0));
  log.warn("--recover-from removed all other members, because they have no data; they will join again", {
    index: state.appliedIndex,
    revision: state.store.currentRevision,
  });
  return recovered;
}
