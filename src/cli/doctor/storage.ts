/** The checks of `metastore doctor` for alarms, the storage quota and compaction. */

import { compactionWarning } from "../../lib/api/key-history.ts";
import { docsPointer } from "../../lib/docs-pointer.ts";
import { alarmsIn, formatCount, formatSize } from "../../monitor/index.ts";
import { type Examination, type LiveMember, noMetrics, silentMembers } from "./examination.ts";
import { type Finding, type Outcome, percentText, type Step } from "./finding.ts";
import { replaceStep } from "./members.ts";

/** The used share of the quota at which `quota-high` is reported. A member logs a warning at the same share. */
const quotaRatioMax = 0.8;
/** `doctor` warns about missing compaction only if the history holds at least this many revisions. */
const historyRevisionsMax = 10_000;
/** The number of revisions that the suggested compaction keeps, so that current watchers can resume. */
const keptRevisions = 1_000;
const compactionAgeSecondsMax = 86_400;

interface Usage {
  readonly member: LiveMember;
  readonly quotaBytes: number;
  /**
   * The fraction of the member's storage quota that is in use, or 0 if the quota is disabled or unknown. A
   * MetaStore member also limits the memory that leases take, and reports whichever of the two fractions is
   * higher.
   */
  readonly ratio: number;
}

function usageOf(member: LiveMember): Usage {
  const { status, metrics } = member;
  const quotaBytes = metrics?.quotaBytes ?? status.quotaBytes;
  return {
    member,
    quotaBytes,
    ratio: metrics?.quotaUsedRatio ?? (quotaBytes > 0 ? status.dbSizeBytes / quotaBytes : 0),
  };
}

function highestUsage({ live }: Examination): Usage {
  return live.map(usageOf).reduce((highest, each) => (each.ratio > highest.ratio ? each : highest));
}

function usageText({ member, quotaBytes, ratio }: Usage): string {
  return `Member ${member.label} uses ${percentText(ratio)} of its storage quota of ${formatSize(quotaBytes)}.`;
}

/** Returns the alarms in the members' status responses. etcd's Alarm call would need a quorum. */
function alarmsOf({ live }: Examination): ReturnType<typeof alarmsIn> {
  const alarms = live.flatMap(({ status }) => alarmsIn(status));
  return [...new Map(alarms.map((alarm) => [`${alarm.name} ${alarm.memberId}`, alarm])).values()];
}

export function checkAlarms(examination: Examination): Outcome[] {
  const alarms = alarmsOf(examination);
  const disarm = { text: "Clear the alarm.", command: examination.commands.connected(["alarm disarm"]) };
  const outcomes = alarms.flatMap(({ name, memberId }): Outcome[] => {
    if (name === "CORRUPT") return [corruptAlarm(memberId, disarm, examination)];
    return name === "NOSPACE" ? [] : [{ notChecked: `the active alarm ${name} is of an unknown type` }];
  });
  if (alarms.some(({ name }) => name === "NOSPACE")) {
    const usage = highestUsage(examination);
    outcomes.push({
      id: "alarm-nospace",
      message: `The NOSPACE alarm is active, so writes that add data are rejected. ${usageText(usage)}`,
      fix: [...freeSpaceSteps(usage, examination), disarm],
    });
  }
  return outcomes;
}

function corruptAlarm(memberId: string | undefined, disarm: Step, examination: Examination): Finding {
  const member = examination.members.find(({ id }) => id === memberId);
  const active = "The CORRUPT alarm is active, so writes are rejected.";
  if (member !== undefined) {
    const { label } = member;
    const message = `${active} The data of member ${label} was found to differ from that of the others.`;
    const text = `Stop ${label}, move its data directory aside, and replace it.`;
    return {
      id: "alarm-corrupt",
      member: label,
      message,
      fix: [replaceStep(text, member, examination), disarm],
    };
  }
  if (memberId !== undefined)
    return {
      id: "alarm-corrupt",
      message: `${active} The alarm was raised for member ${memberId}, which has since been removed from the cluster.`,
      fix: [disarm],
    };
  return {
    id: "alarm-corrupt",
    message: `${active} The members' data differed, and no majority of them agreed, so it is unknown whose data is correct.`,
    fix: [noMajorityStep],
  };
}

export const noMajorityStep: Step = {
  text: `Stop all members, and decide whose data to keep. See ${docsPointer("operations/troubleshooting.md", "Members have inconsistent data")}.`,
};

export function checkQuota(examination: Examination): Outcome[] {
  const unknown = examination.live.filter((member) => usageOf(member).quotaBytes === 0);
  const outcomes = [...unknown.map(noMetrics), ...silentMembers(examination)];
  const usage = highestUsage(examination);
  if (usage.ratio < quotaRatioMax) return outcomes;
  const hasAlarm = alarmsOf(examination).some(({ name }) => name === "NOSPACE");
  const message = `${usageText(usage)}${hasAlarm ? "" : " At 100%, the cluster rejects writes that add data."}`;
  const fix = hasAlarm
    ? [{ text: "Free space as described under the finding alarm-nospace in this report." }]
    : freeSpaceSteps(usage, examination);
  return [{ id: "quota-high", member: usage.member.label, message, fix }, ...outcomes];
}

/**
 * Returns the steps that `doctor` suggests for freeing storage, such as a compaction, or none if the quota is
 * not nearly full. The suggested commands never delete keys.
 */
function freeSpaceSteps({ member, quotaBytes, ratio }: Usage, examination: Examination): Step[] {
  if (ratio < quotaRatioMax) return [];
  const { commands, live, endpoints } = examination;
  const { status, metrics } = member;
  const revision = Math.max(...live.map((each) => each.status.revision));
  const compact: Step[] = [];
  if (revision > (metrics?.compactRevision ?? 0)) {
    compact.push({
      text: `Unless you can restart the members with a larger --quota-backend-bytes, compact the history.${undoWarning(live)} Before that, "du --history" shows which keys the history belongs to.`,
      command: commands.connected(["compact", String(revision), ["--physical"]]),
    });
  }
  const grow = `restart the members one at a time with a larger --quota-backend-bytes, or delete keys and leases that you do not need and run "compact now".${undoWarning(live)}`;
  if (metrics?.metastoreVersion !== undefined) {
    const liveBytes = metrics.liveBytes ?? status.inUseBytes;
    const isEnough = compact.length > 0 && liveBytes < quotaBytes * quotaRatioMax;
    return isEnough
      ? compact
      : [
          {
            text: `The current keys and values take ${formatSize(liveBytes)}, so compacting the history does not free enough space. Either ${grow}`,
          },
        ];
  }
  const isEveryMember =
    endpoints.length === live.length &&
    live.every(({ endpoint }) => endpoints.some(({ name }) => name === endpoint));
  const addresses = live.map(({ address: { name, secure, target } }) =>
    secure === undefined || target.startsWith("unix:") ? name : `${secure ? "https" : "http"}://${name}`,
  );
  const defragment = {
    text: "Defragment the members, one after another. An etcd member does not respond while it is defragmented.",
    command: commands.connected(["defrag"], {
      timeout: "5m",
      ...(!isEveryMember && { endpoints: addresses }),
    }),
  };
  return [...compact, defragment, { text: `If the previous steps do not free enough space, ${grow}` }];
}

/** Returns a sentence to append to an advice to compact, or "" if every member keeps the compacted changes. */
function undoWarning(live: readonly LiveMember[]): string {
  return live.every(({ metrics }) => metrics?.changeLogRetentionSeconds) ? "" : ` ${compactionWarning}.`;
}

/** Checks that the history is compacted, either automatically or by a client such as Kubernetes. */
export function checkCompaction({ live, commands }: Examination): Outcome[] {
  const metrics = live.flatMap((member) =>
    member.metrics?.compactRevision === undefined ? [] : [member.metrics],
  );
  if (metrics.length === 0) return live.map(noMetrics);
  const compacted = Math.max(0, ...metrics.map(({ compactRevision }) => compactRevision ?? 0));
  const revision = Math.max(...live.map(({ status }) => status.revision));
  // A member forgets the time of the last compaction when it restarts.
  const lastSeconds = Math.max(
    ...metrics.map(({ compactedAtSeconds }) => compactedAtSeconds ?? 0),
    Math.min(...metrics.map(({ startedAtSeconds }) => startedAtSeconds ?? 0)),
  );
  const isRecent = compacted > 0 && Date.now() / 1_000 - lastSeconds < compactionAgeSecondsMax;
  const isAutomatic = metrics.every(({ autoCompaction }) => autoCompaction === 1);
  if (isRecent || isAutomatic || revision - compacted < historyRevisionsMax) return [];
  const when = compacted > 0 ? "has not been compacted for more than a day" : "has never been compacted";
  const isOff = metrics.some(({ autoCompaction }) => autoCompaction === 0);
  const fix = [
    {
      text: `Compact all but the last ${formatCount(keptRevisions)} revisions.${undoWarning(live)}`,
      command: commands.connected(["compact", String(revision - keptRevisions)]),
    },
    {
      text: isOff
        ? "Automatic compaction is off, because --auto-compaction-retention is 0 or the program runs under the name etcd. Start the members with a retention such as 1h."
        : "Start the members with --auto-compaction-retention, for example 1h, unless it is already set.",
    },
  ];
  const message = `The key history ${when} and holds ${formatCount(revision - compacted)} revisions. Without compaction, it grows until it fills the storage quota.`;
  return [{ id: "compaction-missing", message, fix }];
}
