/** Keeps the commands that remove members from dropping the only copy of the history that undo needs. */

import { setTimeout as sleep } from "node:timers/promises";
import { Flags } from "@oclif/core";
import type { Member } from "../../client/index.ts";
import type { Connected } from "../framework/connected.ts";
import { givenEndpoints, type Reach, readReach } from "../framework/longer-history.ts";
import type { Output } from "../framework/output/output.ts";
import { confirm } from "../framework/terminal/confirm.ts";
import { urlsOf } from "./member-health.ts";
import { memberLabel } from "./members.ts";

const RETRY_MS = 500;
/** Share of the history by which members can differ permanently, because they cut and delete their files independently. */
const TOLERATED_SHARE = 0.1;

interface Removal {
  /** All members, including those that leave. */
  readonly members: readonly Member[];
  readonly leaving: readonly Member[];
}

export const dropHistoryFlag = Flags.boolean({
  char: "y",
  description:
    "Remove the member even if it has history for undo that no other member has copied within --timeout.",
});

/** Waits for the handover until `--timeout`, and then asks whether to drop the history. Throws like `confirm`. */
export async function confirmHandover(
  connected: Connected,
  removal: Removal,
  out: Output,
  yes: boolean,
): Promise<void> {
  const loss = await waitForHandover(connected, removal, out, connected.timeoutMs);
  if (loss === undefined) return;
  if (yes) out.notice(`dropping ${loss}`);
  else
    out.notice(
      "the other members copy the history in the background; to keep it, retry later or increase --timeout",
    );
  await confirm({ action: `drop ${loss}`, yes });
}

/**
 * Waits until undo reaches as far back on a member that stays as on those that leave. Members that do not respond are
 * ignored, so that a dead member can always be removed.
 *
 * @returns A description of the history that the removal would still lose after `waitMs`, if any.
 */
export async function waitForHandover(
  connected: Connected,
  { members, leaving }: Removal,
  out: Output,
  waitMs: number,
): Promise<string | undefined> {
  const endMs = performance.now() + waitMs;
  const staying = members.filter(({ id }) => !leaving.some((member) => member.id === id));
  const reaches = new Map<bigint, Reach>();
  const ask = async (endpoint?: string): Promise<void> => {
    const reach = await readReach(connected, endpoint);
    if (reach !== undefined) reaches.set(reach.header.memberId, reach);
  };
  const longestOf = (group: readonly Member[]) =>
    group.flatMap(({ id }) => reaches.get(id) ?? []).sort((a, b) => a.revision - b.revision)[0];
  await ask();
  // Revision 1 is the empty store, so no member can have more.
  if (longestOf(staying)?.revision === 1) return undefined;
  // The advertised addresses may be unreachable from this host.
  const given = givenEndpoints(connected);
  const urls = [...new Set([...given, ...members.flatMap((member) => urlsOf(member, connected))])];
  for (let isFirst = true; ; isFirst = false) {
    await Promise.all(urls.map(ask));
    const [old, kept] = [longestOf(leaving), longestOf(staying)];
    if (old === undefined || kept === undefined || kept.revision <= old.revision) return undefined;
    const owner = memberLabel(leaving.find(({ id }) => id === old.header.memberId)!);
    const loss = `the history for undo of revisions ${old.revision + 1} to ${kept.revision}, which ${owner} has but the remaining members lack`;
    if (performance.now() >= endMs) {
      if (!isTolerated(old, kept)) return loss;
      out.notice(`dropping ${loss}`);
      return undefined;
    }
    if (isFirst) out.notice(`waiting until another member has copied the history for undo from ${owner}`);
    await sleep(RETRY_MS);
  }
}

function isTolerated(old: Reach, kept: Reach): boolean {
  return (
    kept.revision - old.revision <= TOLERATED_SHARE * (old.header.revision - old.revision) &&
    kept.timeMs - old.timeMs <= TOLERATED_SHARE * (Date.now() - old.timeMs)
  );
}
