/**
 * The check of `metastore doctor` that finds the newest surviving data of a cluster without a quorum, and prints the steps that
 * recover from it.
 */

import type { Word } from "../../lib/text/command-text.ts";
import { hexId } from "../../lib/text/format.ts";
import {
  compareData,
  type DataEnd,
  describeFork,
  describeTimeline,
  isPreferred,
  isReplacedBy,
  type TimelineRecord,
  timelineReason,
  timelineStartMs,
} from "../../lib/timeline.ts";
import { withKnownTimeline } from "../../migrations/tools/backup-timeline.ts";
import { failureText, plainText } from "../../monitor/index.ts";
import type { CommandLines } from "./command-lines.ts";
import type { Examination, ListedMember } from "./examination.ts";
import { listText, type Outcome, type Step } from "./finding.ts";

type Member = Pick<ListedMember, "name" | "isLearner" | "peerUrls"> & { readonly id: bigint };

/** A copy of the cluster's data from which it could be recovered. */
export interface Source extends DataEnd {
  readonly kind: "endpoint" | "directory" | "archive" | "snapshot";
  /** The endpoint, path or URL. */
  readonly location: string;
  readonly timelines: readonly TimelineRecord[];
  /** The term and the index of the last log entry. */
  readonly term: number;
  readonly index: number;
  /** The member list in the data. It is empty for an archive, whose contents are not read. */
  readonly members: readonly Member[];
  /** Undefined for an endpoint or an archive. */
  readonly clusterId?: bigint;
  /** The member that holds the data. Undefined for an archive or a snapshot. */
  readonly memberId?: bigint;
  /** The files with the secret keys that a restore needs. */
  readonly keyFiles?: readonly string[] | undefined;
  /** True for the archive of the context or the environment. It is compared with other sources, but is no reason for a recovery. */
  readonly isDefault?: boolean;
}

/** Compares the running members with the sources that the user has named. Returns nothing if no recovery is in question. */
export async function checkRecovery(
  { live, members: listed, deadline, hasQuorum, commands }: Examination,
  given: readonly Source[],
): Promise<Outcome[]> {
  const members = listed.map((member) => ({ ...member, id: BigInt(`0x${member.id}`) }));
  // The requests start immediately, because the search for a quorum can use up the timeout.
  const requests = live.map(({ id, label, endpoint, client }) =>
    client.maintenance.logEnd({ timeoutMs: deadline.timeoutMs }).then(
      (end): Source[] =>
        end ? [{ ...end, kind: "endpoint", location: endpoint, members, memberId: BigInt(`0x${id}`) }] : [],
      (error: Error) => [
        { notChecked: `${label} did not report the end of its log (${failureText(error)})` },
      ],
    ),
  );
  const [quorum, running] = [await hasQuorum, (await Promise.all(requests)).flat()];
  if (quorum !== false && given.every(({ isDefault }) => isDefault)) return [];
  if (quorum) return [{ notApplicable: `the cluster at ${live[0]!.endpoint} has a quorum` }];
  if (quorum === undefined) return [{ notChecked: "it is unknown whether the cluster has a quorum" }];
  const failures = running.filter((each) => "notChecked" in each);
  if (failures.length > 0) return failures;
  return newestData([...running.filter((each) => "kind" in each), ...given], commands);
}

/**
 * Names the source to recover from. Within one timeline, the order is that of Raft's elections, so a later source has the committed
 * entries of an earlier one. Among equals, the first wins.
 */
export function newestData(sources: readonly Source[], commands: CommandLines): Outcome[] {
  if (sources.every(({ isDefault }) => isDefault)) return [];
  const sorted = sources
    .map((source) => withKnownTimeline(source, sources))
    .sort((a, b) => timelineStartMs(b) - timelineStartMs(a) || b.term - a.term || b.index - a.index);
  const ends = endsOfTimelines(sorted);
  const newest = ends.reduceRight((best, end) => (isPreferred(end, best) ? end : best));
  const isCurrent = (source: Source): boolean => isSameTimeline(source, newest);
  const ranked = [...sorted.filter(isCurrent), ...sorted.filter((source) => !isCurrent(source))];
  const others = ranked.slice(1);
  const hasDiverged = ends.some((end) => compareData(end, newest) === "diverged");
  const hasData = ({ id }: Member, among = ranked): boolean => among.some(({ memberId }) => memberId === id);
  const members = ranked.find((source) => source.members.length > 0)?.members ?? [];
  const unseen = members.filter((member) => !hasData(member)).map(nameOf);
  const voters = members.filter(({ isLearner }) => !isLearner);
  const surviving = voters.filter((voter) => hasData(voter, ranked.filter(isCurrent)));
  const message = [
    `${hasDiverged ? "The data that the cluster probably used last" : "The newest data"} is in ${sourceText(newest)}.`,
    others.length > 0 && `It was compared with ${listText(others.map(sourceText))}.`,
    ...ends.map((end) => alternativeText(end, newest)),
    newest.timelines[0]?.reason === timelineReason.bootstrap &&
      ends.some((end) => timelineStartMs(end) < timelineStartMs(newest)) &&
      "The chosen timeline began with an empty cluster, so it lacks the data of the others. If that was an accident, run doctor again without its sources.",
    unseen.length > 0 &&
      `The data of ${listText(unseen)} was not compared. If it still exists, run doctor again with --data-dir for each directory, or for a copy of it. A member that was restarted without a quorum does not respond, and must be stopped for that.`,
    ranked.every(({ memberId }) => memberId !== undefined) &&
      "If you have an archive or a backup, add --archive or --snapshot.",
  ];
  const fix =
    2 * surviving.length > voters.length
      ? [
          {
            text: `No recovery is needed, because a majority has its data. Start ${listText(surviving.map(nameOf))} as usual, and repair the network between the members.`,
          },
        ]
      : recoverySteps(ranked, members, commands);
  const member = ownerOf(newest);
  const text = plainText(message.filter(Boolean).join(" "));
  return [{ id: "newest-data", member: member && nameOf(member), message: text, fix }];
}

const nameOf = ({ id, name }: Member): string => plainText(name) || hexId(id);
const ownerOf = ({ members, memberId }: Source): Member | undefined =>
  members.find(({ id }) => id === memberId);

const isSameTimeline = (a: Source, b: Source): boolean => a.timelines[0]?.id === b.timelines[0]?.id;

/** Returns the first source of each timeline, with the last time at which any source shows that timeline in use. */
function endsOfTimelines(sorted: readonly Source[]): Source[] {
  return sorted.flatMap((source) => {
    const group = sorted.filter((other) => isSameTimeline(other, source));
    const timeMs = Math.max(...group.map((each) => each.timeMs ?? 0));
    return source === group[0] ? { ...source, timeMs } : [];
  });
}

/** Explains why `other` was not chosen, if the operator may want it nevertheless. */
function alternativeText(other: Source, chosen: Source): string | false {
  const choice = "To recover from it instead, run doctor again without the other sources.";
  if (compareData(other, chosen) !== "diverged") {
    const text = `The data in ${placeOf(other)} is from a later timeline, but has no writes that the chosen data lacks.`;
    return timelineStartMs(other) > timelineStartMs(chosen) && `${text} ${choice}`;
  }
  const reason = isReplacedBy(other, chosen)
    ? "It was last in use before the chosen timeline began, so a recovery has probably replaced it."
    : "Both timelines were in use at the same time, so it is probably from a test or a clone.";
  return `The data in ${placeOf(other)} has diverged from the chosen data. ${describeFork(other, chosen)}. ${reason} ${choice}`;
}

function placeOf(source: Source): string {
  const { kind, location } = source;
  const owner = ownerOf(source);
  return owner === undefined ? `the ${kind} ${location}` : `member ${nameOf(owner)} at ${location}`;
}

function sourceText(source: Source): string {
  const {
    timelines: [timeline],
    term,
    index,
  } = source;
  return `${placeOf(source)} [${timeline ? `timeline ${describeTimeline(timeline)}, ` : ""}log term ${term}, index ${index}]`;
}

/** Returns the steps that make one member a cluster with the data of the first source, and let the others join it. */
function recoverySteps(
  ranked: readonly Source[],
  members: readonly Member[],
  commands: CommandLines,
): Step[] {
  const newest = ranked[0]!;
  // An archive or a snapshot is restored on the host of a survivor, because that host is known to exist.
  const survivor = ranked.find((source) => ownerOf(source) !== undefined);
  const first = survivor
    ? ownerOf(survivor)
    : members.find(({ name, isLearner }) => name !== "" && !isLearner);
  const name = plainText(first?.name || "NAME");
  const dataDir = survivor?.kind === "directory" ? survivor.location : `${name}.metastore`;
  const stop = `Continue only if a majority cannot come back, because later writes are lost. Stop all members and the clients that use locks. Run the next command on the host of ${first?.name ? name : "one member, with its NAME and PEER_URL"}, and correct --data-dir if it uses another directory.`;
  const start = `Start all members, including ${name}, with their usual settings and --rejoin.`;
  if (newest === survivor) {
    return [
      { text: stop },
      {
        text: "Save the data, because the recovery compacts its earlier revisions.",
        command: commands.local(["snapshot save", "rescued.snap", ["--data-dir", dataDir]]),
      },
      { text: "Move the data directories of the other members aside." },
      { text: `${start} Give ${name} --recover-from=${name} too, for this start only.` },
    ];
  }
  const keys = (newest.keyFiles ?? []).map((file): Word => ["--identity", file]);
  const topic = newest.kind === "archive" ? "archive" : "snapshot";
  const flags: Word[] = [
    ["--data-dir", dataDir],
    ["--name", name],
  ];
  flags.push(["--initial-advertise-peer-urls", first?.peerUrls.join(",") ?? "PEER_URL"]);
  return [
    { text: stop },
    {
      text: `Move the data directories of all members aside, and restore the ${topic}.${newest.kind === "archive" ? " --identity names the file with its secret key; leave it out if the archive is not encrypted." : ""} Add --storage rocksdb if the members use it.`,
      command: commands.local([`${topic} restore`, newest.location, ...keys, ...flags]),
    },
    { text: members.length > 1 ? start : `${start} A cluster of one member needs no --rejoin.` },
  ];
}
