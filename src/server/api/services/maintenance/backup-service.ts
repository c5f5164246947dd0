/**
 * Implements the `metastorepb.Backup` service, and the metrics from which the alert MetaStoreBackupStale computes the
 * age of the last backup. A member cannot observe that itself: a client may receive a whole snapshot and then fail to
 * store it. The times are kept in memory only, because Prometheus retains them across a member's restart.
 */

import { encodeHeaderOnlyResponse } from "../../../../codec/index.ts";
import type { Sample } from "../../../../lib/metrics/metrics.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { headerAt } from "../../response-header.ts";
import type { ServiceContext } from "../shared/service-context.ts";

/** Creates the handlers of the Backup service, and declares its metrics. */
export function createBackupService(context: ServiceContext): Handlers<"metastorepb.Backup"> {
  const { node, operations, config, clock } = context;
  const { metrics } = operations;
  const startedWallMs = clock.wallMs();
  const secondsIfExpected = (ms: number): Sample[] =>
    config.backupAgeMsMax > 0 ? [{ labels: {}, value: ms / 1e3 }] : [];
  metrics.gaugeFrom(
    "metastore_backup_max_age_seconds",
    "The value of --backup-max-age, in seconds. Absent without that flag.",
    () => secondsIfExpected(config.backupAgeMsMax),
  );
  metrics.gaugeFrom(
    "metastore_backup_expected_since_timestamp_seconds",
    "Unix time at which this member started with --backup-max-age, in seconds. Absent without that flag.",
    () => secondsIfExpected(startedWallMs),
  );
  const saved = metrics.gauge(
    "metastore_backup_saved_timestamp_seconds",
    "Unix time at which snapshot save last reported a stored backup to this member, in seconds, or 0 if it has not since startup.",
  );
  return {
    BackupSaved: () => {
      saved.value = clock.wallMs() / 1e3;
      return encodeHeaderOnlyResponse({ header: headerAt(node.kv.currentRevision, node) });
    },
  };
}
