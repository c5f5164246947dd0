/**
 * The schemas of one member's status and metrics (`lib/api/member-sample.ts`). They describe the response to
 * `GET /v1/cluster`, and they validate the reports of other members.
 */

import { z } from "zod";

const histogram = z.object({
  bounds: z.array(z.number()).describe("The upper bounds of the buckets, in seconds."),
  counts: z.array(z.number()).describe("The cumulative count for each bound, followed by the total count."),
});

const tlsState = z.object({
  side: z.string().describe("The kind of connection: client or peer."),
  failedFiles: z.array(z.string()).describe("The files that the member could not reload: cert, ca or crl."),
  revocationListHash: z.number().describe("A hash of the revocation list in use, or 0 without a list."),
  revokedCount: z.number().describe("Number of certificates in that list."),
});

const reading = (description: string) => z.number().optional().describe(description);

const metrics = z.object({
  puts: reading("Number of puts since the process started."),
  ranges: reading("Number of reads since the process started."),
  txns: reading("Number of transactions since the process started."),
  deletes: reading("Number of deletions since the process started."),
  keys: reading("Number of keys."),
  compactRevision: reading("The revision of the last compaction."),
  leases: reading("Number of leases."),
  watchers: reading("Number of watchers."),
  slowWatchers: reading("Number of watchers that are catching up."),
  quotaBytes: reading("The storage quota."),
  quotaUsedRatio: reading("The used fraction of the storage quota."),
  liveBytes: reading("The size of the current keys and values, without the history."),
  heapUsedBytes: reading("The used size of the JavaScript heap."),
  heapLimitBytes: reading("The maximum size of the JavaScript heap."),
  hasLeader: reading("1 if the member knows a leader, otherwise 0."),
  autoCompaction: reading("1 if the member compacts the history automatically, otherwise 0."),
  compactedAtSeconds: reading("Unix time of the last compaction, or 0 if the process has run none."),
  changeLogRetentionSeconds: reading("How long the change log keeps changes, or 0 if it is off."),
  changeLogBytes: reading("The size of the change log's files."),
  changeLogLimitBytes: reading("The size at which the change log thins or deletes its files."),
  changeLogThinnedVersions: reading("The number of versions whose values the change log has dropped."),
  changeLogCutShort: reading("1 if the change log has deleted changes for lack of space, otherwise 0."),
  undoImpaired: reading(
    "1 if the change log has no space, or has lost changes of the last day, otherwise 0.",
  ),
  changeLogGaps: reading("Number of spans of revisions that the change log has lost."),
  undoOldestRevision: reading("The revision after which every change can be undone."),
  undoOldestSeconds: reading("Unix time from which on every change can be undone, or 0 if it is unknown."),
  archiverSeenSeconds: reading(
    "Unix time at which an archiver last reported an up-to-date archive to the member, or 0 if none has since the process started.",
  ),
  backupSavedSeconds: reading(
    "Unix time at which a backup was last reported to the member, or 0 if none was since the process started.",
  ),
  startedAtSeconds: reading("Unix time at which the process started."),
  clusterLevel: reading("Level of the cluster version, which rises when the last member has been upgraded."),
  metastoreVersion: z.string().optional().describe("The MetaStore release that the member runs."),
  exposures: z
    .array(z.string())
    .optional()
    .describe("The ways in which untrusted clients can use the member's ports."),
  tls: z.array(tlsState).optional().describe("The state of the member's TLS files."),
  fsync: histogram.optional().describe("The durations of the write-ahead log's fsync calls."),
  peerRoundTrip: histogram.optional().describe("The round-trip times to the other members."),
});

const status = z.object({
  version: z.string().describe("The version of the etcd API that the member serves."),
  clusterVersion: z.string(),
  leaderId: z.string().optional().describe("The leader's id. Absent if the member knows no leader."),
  term: z.number().describe("The Raft term."),
  revision: z.number(),
  index: z.number().describe("The Raft commit index."),
  applied: z.number().describe("The index of the last applied Raft log entry."),
  isLearner: z.boolean(),
  dbSizeBytes: z.number(),
  inUseBytes: z.number(),
  quotaBytes: z.number().describe("The storage quota, or 0 if it is unlimited."),
  errors: z.array(z.string()).describe("The active alarms, and an error if the member knows no leader."),
});

/** The document that `createStatusReport` encodes. Fields that a newer release has added are dropped. */
export const statusReportSchema = z.object({ status, metrics: metrics.optional() });

/** A member as the cluster's membership lists it. */
export const memberSchema = z.object({
  id: z.string().describe("The member's id in hexadecimal."),
  name: z
    .string()
    .describe("The member's name. It is empty until the member has started for the first time."),
  isLearner: z.boolean(),
  peerUrls: z.array(z.string()),
  clientUrls: z.array(z.string()),
});

/** A member with its status and metrics, or with the reason why they are missing. */
export const memberSampleSchema = memberSchema.extend({
  endpoint: z.string().describe('The address in the first client URL, or "-" if the member has none.'),
  status: status.optional(),
  metrics: metrics.optional(),
  responseMs: reading("The time that it took to fetch the status."),
  failure: z.string().optional().describe("The reason why `status` is absent."),
  isLate: z
    .boolean()
    .describe("True if the request timed out, but the member responded to the previous one."),
});
