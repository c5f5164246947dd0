/** The checks of `metastore doctor` that compare the members with each other: their versions and their data. */

import type { MetaStoreError } from "../../client/index.ts";
import { docsPointer } from "../../lib/docs-pointer.ts";
import { failureText, isLateText } from "../../monitor/index.ts";
import { type Examination, isInSync, type LiveMember, noMetrics, silentMembers } from "./examination.ts";
import { type Finding, listText, type Outcome } from "./finding.ts";
import { replaceStep } from "./members.ts";
import { noMajorityStep } from "./storage.ts";

const hashAttemptsMax = 4;

function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): [string, T[]][] {
  const groups = new Map<string, T[]>();
  for (const item of items) groups.set(keyOf(item), [...(groups.get(keyOf(item)) ?? []), item]);
  return [...groups].sort(([, left], [, right]) => right.length - left.length);
}

export function checkVersions(examination: Examination): Outcome[] {
  const { live } = examination;
  const unread = live.filter(({ metrics }) => metrics === undefined);
  const outcomes = [...unread.map(noMetrics), ...silentMembers(examination)];
  // A MetaStore release is known only from /metrics. Without every member's metrics, only API versions count.
  const groups = groupBy(live, ({ metrics, status }) => {
    const release = unread.length === 0 ? metrics?.metastoreVersion : undefined;
    return `${release === undefined ? "" : `MetaStore ${release} with `}etcd API ${status.version}`;
  });
  if (groups.length === 1) return outcomes;
  const parts = groups.map(
    ([version, members]) => `${version} on ${listText(members.map(({ label }) => label))}`,
  );
  const message = `The members run different versions: ${parts.join("; ")}. New features stay off until all members support them.`;
  const text = `Finish the rolling upgrade: restart the older members with the new version, one at a time. See ${docsPointer("operations/upgrading.md")}.`;
  return [{ id: "mixed-versions", message, fix: [{ text }] }, ...outcomes];
}

interface Hash {
  readonly member: LiveMember;
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
}

/** Compares the hashes of the members' data at one revision, which new writes do not affect. */
export async function checkHashes(examination: Examination): Promise<Outcome[]> {
  if (examination.members.length === 1) return [{ notApplicable: "the cluster has one member" }];
  const progress = await examination.progress;
  // Members that are behind are left out, because the others may have compacted the revision that they are at.
  const latest = Math.max(...progress.map(({ revision }) => revision));
  const current = progress.filter((each) => isInSync(each) || each.revision === latest);
  const outcomes = [
    ...progress
      .filter((each) => !current.includes(each))
      .map(({ member }) => ({ notChecked: `${member.label} has not caught up` })),
    ...silentMembers(examination),
  ];
  if (current.length < 2)
    return [
      ...outcomes,
      { notChecked: "comparing data requires at least two members that respond and are up to date" },
    ];
  const members = current.map(({ member }) => member);
  let revision = Math.min(...current.map((each) => each.revision));
  for (let attempt = 1; attempt <= hashAttemptsMax; attempt++) {
    const results = await Promise.all(members.map((member) => hashOf(member, revision, examination)));
    const hashes = results.filter((result) => "hash" in result);
    const failures = results.filter((result) => "error" in result);
    const isComparable =
      groupBy(hashes, (each) => `${each.revision} ${each.compactRevision}`).length <= 1 &&
      failures.every(({ error }) => error.etcdCode !== "compacted" && error.etcdCode !== "futureRevision");
    if (isComparable) return [...mismatches(hashes, examination), ...failures.map(hashFailure), ...outcomes];
    // For the revision of a compaction, only some members return a stored hash. Revision 0, the current
    // revision, avoids that in an idle cluster. A busy cluster has a newer revision in the next attempt.
    revision = attempt === 2 ? 0 : await commonRevision(members, examination);
  }
  return [
    ...outcomes,
    {
      notChecked: `hashes are comparable only if all members are compacted to the same revision, and they were not in any of ${hashAttemptsMax} attempts`,
    },
  ];
}

async function hashOf(
  member: LiveMember,
  revision: number,
  { deadline }: Examination,
): Promise<Hash | { readonly member: LiveMember; readonly error: MetaStoreError }> {
  try {
    const response = await member.client.maintenance.hashKv(revision, { timeoutMs: deadline.timeoutMs });
    const { hash, compactRevision, hashRevision, header } = response;
    return { member, hash, compactRevision, revision: revision || hashRevision || (header?.revision ?? 0) };
  } catch (error) {
    return { member, error: error as MetaStoreError };
  }
}

function hashFailure({
  member,
  error,
}: {
  readonly member: LiveMember;
  readonly error: MetaStoreError;
}): Outcome {
  const cause = failureText(error);
  const advice = isLateText(cause)
    ? "; a member reads all of its data to compute the hash, so raise --timeout"
    : "";
  return { notChecked: `${member.label} returned no hash (${cause})${advice}` };
}

/** Returns the newest revision that all members have applied, or 0 if a member does not respond. */
async function commonRevision(members: readonly LiveMember[], { deadline }: Examination): Promise<number> {
  const statuses = await Promise.all(
    members.map(({ client }) =>
      client.maintenance.status({ timeoutMs: deadline.timeoutMs }).catch(() => undefined),
    ),
  );
  return Math.min(...statuses.map((status) => status?.header?.revision ?? 0));
}

function mismatches(hashes: readonly Hash[], examination: Examination): Finding[] {
  const groups = groupBy(hashes, ({ hash }) => String(hash));
  if (groups.length <= 1) return [];
  const parts = groups.map(
    ([hash, group]) => `${hash} on ${listText(group.map(({ member }) => member.label))}`,
  );
  const values = `At revision ${hashes[0]!.revision}, the hash of the data is ${parts.join("; ")}.`;
  const [, largest] = groups[0]!;
  const voters = examination.members.filter(({ isLearner }) => !isLearner);
  if (2 * largest.filter(({ member }) => !member.isLearner).length <= voters.length) {
    const message = `The members have different data, and no majority of the voting members reported the same hash. ${values}`;
    const retry = { text: "Start any member that is down, and run doctor again to look for a majority." };
    return [
      {
        id: "hash-mismatch",
        message,
        fix: [...(hashes.length < voters.length ? [retry] : []), noMajorityStep],
      },
    ];
  }
  return hashes
    .filter((each) => !largest.includes(each))
    .map(({ member }) => ({
      id: "hash-mismatch",
      member: member.label,
      message: `The data of member ${member.label} differs from that of the majority, so it can return wrong values. ${values}`,
      fix: [
        replaceStep(
          `Stop ${member.label}, move its data directory aside, and replace it.`,
          member,
          examination,
        ),
      ],
    }));
}
