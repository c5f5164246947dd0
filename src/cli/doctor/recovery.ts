/**
 * The check of `metastore doctor` that finds the newest surviving data of a cluster without a quorum, and prints the commands that
 * recover from it.
 */

import { clientFlags } from "../../lib/client-flags.ts";
import { describeHistory, type HistoryRecord, historyReason } from "../../lib/history.ts";
import { hexId } from "../../lib/text/format.ts";
import { failureText, plainText } from "../../monitor/index.ts";
import type { CommandLines } from "./command-lines.ts";
import type { Examination, ListedMember } from "./examination.ts";
import { listText, type Outcome, type Step } from "./finding.ts";

type Member = Pick<ListedMember, "name" | "isLearner" | "peerUrls" | "clientUrls"> & { readonly id: bigint };

/** A copy of the cluster's data from which it could be recovered. */
export interface Source {
  readonly kind: "endpoint" | "directory" | "archive" | "snapshot";
  /** The endpoint, path or URL. */
  readonly location: string;
  /** Undefined if etcd wrote the data. */
  readonly history: HistoryRecord | undefined;
  /** The term and the index of the last log entry. */
  readonly term: number;
  readonly index: number;
  /** The member list in the data. It is empty for an archive, whose contents are not read. */
  readonly members: readonly Member[];
  /** The member that holds the data. Undefined for an archive or a snapshot. */
  readonly memberId?: bigint;
  /** The files with the secret keys that a restore needs. */
  readonly keyFiles?: readonly string[] | undefined;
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
  if (quorum !== false && given.length === 0) return [];
  if (quorum) return [{ notApplicable: `the cluster at ${live[0]!.endpoint} has a quorum` }];
  if (quorum === undefined) return [{ notChecked: "it is unknown whether the cluster has a quorum" }];
  const failures = running.filter((each) => "notChecked" in each);
  if (failures.length > 0) return failures;
  return newestData([...running.filter((each) => "kind" in each), ...given], commands);
}

/**
 * Names the newest source. Within one history, the order is that of Raft's elections, so a later source has the committed entries of
 * an earlier one. Among equals, the first wins.
 */
export function newestData(sources: readonly Source[], commands: CommandLines): Outcome[] {
  const timeOf = ({ history }: Source): number => history?.timeMs ?? 0;
  const ranked = sources.toSorted((a, b) => timeOf(b) - timeOf(a) || b.term - a.term || b.index - a.index);
  const [newest, ...others] = ranked;
  if (newest === undefined) return [];
  const isCurrent = ({ history }: Source): boolean => history?.id === newest.history?.id;
  const hasData = ({ id }: Member, among = ranked): boolean => among.some(({ memberId }) => memberId === id);
  const members = ranked.find((source) => source.members.length > 0)?.members ?? [];
  const unseen = members.filter((member) => !hasData(member)).map(nameOf);
  const voters = members.filter(({ isLearner }) => !isLearner);
  const surviving = voters.filter((voter) => hasData(voter, ranked.filter(isCurrent)));
  const message = [
    `The newest data is in ${sourceText(newest)}.`,
    others.length > 0 && `It was compared with ${listText(others.map(sourceText))}.`,
    newest.history?.reason === historyReason.bootstrap &&
      !others.every(isCurrent) &&
      "The newest history began with an empty cluster, so it lacks the data of the others. If that was an accident, run doctor again without its sources.",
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
      : recoverySteps(newest, ranked, members, commands);
  const member = ownerOf(newest);
  const text = plainText(message.filter(Boolean).join(" "));
  return [{ id: "newest-data", member: member && nameOf(member), message: text, fix }];
}

const nameOf = ({ id, name }: Member): string => plainText(name) || hexId(id);
const ownerOf = ({ members, memberId }: Source): Member | undefined =>
  members.find(({ id }) => id === memberId);

function sourceText(source: Source): string {
  const { kind, location, history, term, index } = source;
  const owner = ownerOf(source);
  const place = owner === undefined ? `the ${kind} ${location}` : `member ${nameOf(owner)} at ${location}`;
  return `${place} [${history ? `history ${describeHistory(history)}, ` : ""}log term ${term}, index ${index}]`;
}

/** Returns the steps that make one member a cluster with the data of `newest`, and then add the others. */
function recoverySteps(
  newest: Source,
  ranked: readonly Source[],
  members: readonly Member[],
  commands: CommandLines,
): Step[] {
  // An archive or a snapshot is restored on the host of a survivor, because that host is known to exist.
  const survivor = ranked.find((source) => ownerOf(source) !== undefined);
  const first = (survivor && ownerOf(survivor)) ?? members[0];
  const name = first === undefined ? "NAME" : nameOf(first);
  const dataDir = survivor?.kind === "directory" ? survivor.location : `${name}.metastore`;
  const flags = ["--data-dir", dataDir, "--name", name];
  flags.push("--initial-advertise-peer-urls", first?.peerUrls.join(",") ?? "PEER_URL");
  const stop = `Continue only if a majority cannot come back, because later writes are lost. Stop all members and the clients that use locks. Run the next commands on the host of ${first ? name : "one member, with its NAME and PEER_URL"}, and correct --data-dir if it uses another directory.`;
  const rest = members.filter((member) => nameOf(member) !== name);
  const endpoints = first?.clientUrls.length ? { endpoints: [...first.clientUrls] } : undefined;
  const adding = rest.map((member) => ({
    text: `Without --rejoin, add ${nameOf(member)}, and start it with the command that this prints.`,
    command: commands.connected(
      ["member", "add", nameOf(member), "--peer-urls", member.peerUrls.join(",")],
      endpoints,
    ),
  }));
  if (newest !== survivor) {
    const keys = (newest.keyFiles ?? []).flatMap((file) => ["--identity", file]);
    const topic = newest.kind === "archive" ? "archive" : "snapshot";
    return [
      { text: stop },
      {
        text: `Move the data directories of all members aside, and restore the ${topic}.${newest.kind === "archive" ? " --identity names the file with its secret key; leave it out if the archive is not encrypted." : ""} Add --storage rocksdb if the members use it.`,
        command: commands.local([topic, "restore", newest.location, ...keys, ...flags]),
      },
      {
        text: `If the members run with --rejoin, start all of them as usual, and you are done. Otherwise, start ${name} with the command that the restore prints${first ? "" : ', and add the others with "member add"'}.`,
      },
      ...adding,
    ];
  }
  // --rejoin requires the list of members.
  const all = members.flatMap((member) => member.peerUrls.map((url) => `${nameOf(member)}=${url}`));
  flags.push("--initial-cluster", all.join(","));
  flags.push(...clientFlags(first!.peerUrls, [], first).flatMap((flag) => flag.split(" ")));
  return [
    { text: stop },
    {
      text: "Save the data, because the recovery compacts its earlier revisions.",
      command: commands.local(["snapshot", "save", "rescued.snap", "--data-dir", dataDir]),
    },
    {
      text: `Start ${name} once with --force-new-cluster. Add its other usual flags, in particular those for TLS, and --rejoin if the members use it. With a config file, set "force-new-cluster: true" there instead. Remove the setting as soon as ${name} serves.`,
      command: commands.local(["serve", "--force-new-cluster", ...flags]),
    },
    {
      text: "Move the data directories of the other members aside. If they run with --rejoin, start them as usual, and you are done.",
    },
    ...adding,
  ];
}
