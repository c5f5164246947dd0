/** The checks of `metastore doctor` for the quorum, fault tolerance, and members that are down or lagging. */

import { docsPointer } from "../../lib/docs-pointer.ts";
import { countText } from "../../lib/text/format.ts";
import { formatCount, formatMs, isLateText } from "../../monitor/index.ts";
import { type Examination, isInSync, type ListedMember, silentMembers } from "./examination.ts";
import { type Finding, listText, type Outcome, type Step } from "./finding.ts";

/** Minimum time for which a member must be observed before it is reported as lagging, in milliseconds. */
const lagMsMin = 500;
/** Maximum wait for /metrics of a member that has not reported its status, in milliseconds. */
const probeMsMax = 2_000;

export const noQuorumFix: readonly Step[] = [
  {
    text: "Start the members that are down, with their data directories. If they are running, repair the network and the certificates between their peer URLs. The cluster then recovers without losing data.",
  },
  {
    text: `Only if a majority cannot come back, follow ${docsPointer("operations/troubleshooting.md", "A majority is permanently lost")}.`,
  },
];

/** Checks that the cluster has a quorum, and how many more failures it can survive. */
export async function checkQuorum(examination: Examination): Promise<Outcome[]> {
  const voters = examination.members.filter(({ isLearner }) => !isLearner);
  const quorum = Math.floor(voters.length / 2) + 1;
  const hasQuorum = await examination.hasQuorum;
  if (hasQuorum === undefined)
    return [{ notChecked: "a leader is known, but no linearizable read completed in time; raise --timeout" }];
  if (!hasQuorum) {
    const silent = voters.filter(({ status }) => status === undefined).map(({ label }) => label);
    const cause =
      silent.length === 0
        ? "All voting members respond to this host, so the likely cause is that they cannot reach each other."
        : `There is no response from ${listText(silent)}.`;
    const message = `The cluster has no quorum: no responding member knows a leader, whose election needs ${quorum} of ${countText(voters.length, "voting member")}. ${cause}`;
    return [{ id: "no-quorum", message, fix: noQuorumFix }];
  }
  const ready = (await examination.progress).filter(
    ({ member, hasLeader }) => hasLeader && !member.isLearner,
  );
  const missing = voters
    .filter((voter) => !ready.some(({ member }) => member === voter))
    .map(({ label }) => label);
  const outcomes: Outcome[] = await checkSize(examination, voters.length, quorum);
  if (ready.length < quorum) {
    const notChecked = `the cluster has a quorum, but its fault tolerance is unknown without the state of ${listText(missing)}`;
    outcomes.push({ notChecked });
  } else if (ready.length === quorum && missing.length > 0) {
    outcomes.push({
      id: "no-fault-tolerance",
      message: `Only ${ready.length} of ${voters.length} voting members are working, and a quorum needs ${quorum}. One more failure stops the cluster.`,
      fix: [{ text: `Repair ${listText(missing)} first. Do not restart any other member until then.` }],
    });
  }
  return outcomes;
}

async function checkSize(
  { progress, commands }: Examination,
  voters: number,
  quorum: number,
): Promise<Finding[]> {
  if (voters >= 3 && voters % 2 === 1) return [];
  const learner = (await progress).find((each) => each.member.isLearner && isInSync(each))?.member.label;
  const fix: Step[] = [
    learner === undefined || voters === 1
      ? {
          text: `Grow the cluster to ${Math.max(3, voters + 1)} voting members on separate hosts. See ${docsPointer("operations/deployment.md", "Add a member")}.`,
        }
      : {
          text: `Promote the learner ${learner}, which has caught up.`,
          command: commands.connected(["member promote", learner]),
        },
  ];
  const size = `The cluster has ${countText(voters, "voting member")}`;
  return voters < 3
    ? [{ id: "too-few-voters", message: `${size}, so it stops if one member fails.`, fix }]
    : [
        {
          id: "even-voters",
          message: `${size}. It survives ${countText(voters - quorum, "failure")}, the same as a cluster of ${voters - 1}, so the even number adds no fault tolerance.`,
          fix,
        },
      ];
}

/** Checks that every member has started, responds and knows a leader. */
export async function checkMembers(examination: Examination): Promise<Outcome[]> {
  const silent = examination.members.filter(({ status }) => status === undefined);
  const findings = await Promise.all(silent.map((member) => silentMember(member, examination)));
  const leaderless = (await examination.progress).filter(({ hasLeader }) => !hasLeader);
  // Without a quorum, no member is expected to know a leader, so that says nothing about the member.
  const hasQuorum = await examination.hasQuorum;
  return [
    ...findings,
    ...leaderless.map(({ member }) =>
      hasQuorum ? noLeader(member) : { notChecked: `${member.label} knows no leader` },
    ),
  ];
}

async function silentMember(member: ListedMember, examination: Examination): Promise<Finding> {
  const { label, address, endpoint, failure, peerUrls } = member;
  const { commands, http, deadline } = examination;
  // A member without a leader cannot verify a password, so its status request fails although it is running.
  const metrics = address && (await http.metrics(address, Math.min(deadline.timeoutMs, probeMsMax)));
  if (metrics?.hasLeader === 0) return noLeader(member);
  const hasQuorum = await examination.hasQuorum;
  if (member.clientUrls.length === 0) {
    const remove = {
      text: "If the member was added by mistake, remove it.",
      command: commands.connected(["member remove", label]),
    };
    return {
      id: "member-not-started",
      member: label,
      message: `Member ${label} was added with the peer URL ${listText(peerUrls)}, but has never started.`,
      fix: [
        { text: 'Start the member with the command that "member add" printed.' },
        ...(hasQuorum ? [remove] : []),
      ],
    };
  }
  const start = {
    text: `Check that this host can reach ${endpoint}, and read the log of ${label}. If it has stopped, start it with its usual flags; it catches up by itself.`,
  };
  const isReplaceable = hasQuorum && metrics === undefined;
  return {
    id: "member-down",
    member: label,
    message: `Member ${label} does not respond at ${endpoint} (${failure}).`,
    fix: [
      ...(isLateText(failure) ? [{ text: "If this host or the network is slow, raise --timeout." }] : []),
      start,
      ...(isReplaceable
        ? [replaceStep(`Replace ${label} only if its data is lost.`, member, examination)]
        : []),
    ],
  };
}

function noLeader({ label, peerUrls }: ListedMember): Finding {
  return {
    id: "member-no-leader",
    member: label,
    message: `Member ${label} is running but knows no leader, so it cannot serve writes or linearizable reads.`,
    fix: [
      {
        text: `Check the network, the firewall and the peer certificates between ${label} (${listText(peerUrls)}) and the other members. Its log names the members that it cannot reach.`,
      },
    ],
  };
}

/**
 * Returns the step of a `doctor` fix that suggests `metastore member replace`, to give a member a new, empty
 * data directory.
 */
export function replaceStep(
  text: string,
  { label, name, peerUrls }: ListedMember,
  { commands }: Examination,
): Step {
  return {
    text: `${text} The following command prints how to start the new member with an empty data directory, and waits until that member has caught up.`,
    command: commands.connected([
      "member replace",
      label,
      ["--name", name],
      ["--peer-urls", peerUrls.join(",")],
    ]),
  };
}

/** Checks that every member applies committed entries promptly. */
export async function checkLag(examination: Examination): Promise<Outcome[]> {
  const behind = (await examination.progress).filter((each) => !isInSync(each));
  const outcomes = behind.map(({ member: { label }, hasLeader, missing, waitedMs }): Outcome => {
    if (!hasLeader) return { notChecked: `${label} knows no leader` };
    if (waitedMs < lagMsMin)
      return {
        notChecked: `there was too little time to determine whether ${label} is lagging; raise --timeout`,
      };
    return {
      id: "member-lagging",
      member: label,
      message: `Member ${label} is at least ${formatMs(waitedMs)} behind: it has yet to apply ${formatCount(missing)} of the log entries that were committed that long ago. Its serializable reads and watches are stale.`,
      fix: [
        {
          text: `If ${label} has just started or joined, wait until it has caught up. Otherwise, check its CPU load, its disk and its network, or reduce the write rate.`,
        },
      ],
    };
  });
  return [...outcomes, ...silentMembers(examination)];
}
