/** The check of `metastore doctor` that an archive or backups exist. */

import { docsPointer } from "../../lib/docs-pointer.ts";
import { formatAge } from "../../monitor/index.ts";
import { type Examination, noMetrics, silentMembers } from "./examination.ts";
import type { Outcome } from "./finding.ts";

/** The age up to which an archiver's report counts. An archiver reports every minute while its uploads succeed. */
const archiverAgeSecondsMax = 300;
/** The age up to which a backup counts. It allows for a weekly schedule, as the alert MetaStoreUnprotected does. */
const backupAgeSecondsMax = 8 * 86_400;

/** Reports a cluster in which no member has recently seen an archiver or a backup. Each is seen by only one member. */
export function checkProtection(examination: Examination): Outcome[] {
  const { live } = examination;
  const metrics = live.flatMap((member) => member.metrics ?? []);
  if (metrics.some(({ archiverSeenSeconds }) => archiverSeenSeconds === undefined))
    return [{ notApplicable: "etcd does not report it" }];
  const nowSeconds = Date.now() / 1_000;
  const isProtected = metrics.some(
    ({ archiverSeenSeconds = 0, backupSavedSeconds = 0 }) =>
      nowSeconds - archiverSeenSeconds < archiverAgeSecondsMax ||
      nowSeconds - backupSavedSeconds < backupAgeSecondsMax,
  );
  if (isProtected) return [];
  const unknown = [...live.filter((member) => !member.metrics).map(noMetrics), ...silentMembers(examination)];
  if (unknown.length > 0) return unknown;
  const uptimeSeconds = nowSeconds - Math.max(...metrics.map(({ startedAtSeconds = 0 }) => startedAtSeconds));
  const period =
    uptimeSeconds < backupAgeSecondsMax
      ? `since a member last started, ${formatAge(1_000 * Math.max(0, uptimeSeconds))} ago`
      : `for ${formatAge(1_000 * backupAgeSecondsMax)}`;
  return [
    {
      id: "unprotected",
      message: `No archiver is storing this cluster's writes, and snapshot save has reported no backup ${period}. If the members lose their disks, every write that is in no archive or backup is lost.`,
      fix: [
        {
          text: `Run an archiver. If one is running, read its log. See ${docsPointer("operations/archive.md")}.`,
        },
        {
          text: `Alternatively, schedule backups. Those from etcdctl are not counted. See ${docsPointer("operations/backup-restore.md", "Schedule backups")}.`,
        },
      ],
    },
  ];
}
