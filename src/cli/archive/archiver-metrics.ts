/** The Prometheus metrics of an archiver. `archive run --metrics-addr HOST:PORT` serves them at /metrics. */

import type { Metrics, Series } from "../../lib/metrics/metrics.ts";

/** What an archiver was doing when an error occurred. */
const activities = ["follow", "base", "spool", "upload", "check", "bridge", "retention"] as const;
export type Activity = (typeof activities)[number];

/** The values that a scrape reads. */
export interface ArchiverReadings {
  readonly ageMs: number;
  readonly revision: number;
  readonly spoolBytes: number;
  readonly gaps: number;
}

export interface ArchiverCounters {
  readonly uploadedBytes: Series;
  readonly bases: Series;
  readonly errors: ReadonlyMap<Activity, Series>;
}

export function declareMetrics(metrics: Metrics, readings: ArchiverReadings): ArchiverCounters {
  metrics.gaugeFrom(
    "metastore_archive_age_seconds",
    "Age of the newest point that can be restored. Until this process has stored one, the time since it started.",
    () => readings.ageMs / 1_000,
  );
  metrics.gaugeFrom(
    "metastore_archive_revision",
    "Revision of the newest point that this process has stored, or 0.",
    () => readings.revision,
  );
  metrics.gaugeFrom(
    "metastore_archive_spool_bytes",
    "Size of the segments that wait for their upload.",
    () => readings.spoolBytes,
  );
  metrics.gaugeFrom(
    "metastore_archive_gaps",
    "Number of gaps in the archive at the last listing, including those that an earlier archiver has left.",
    () => readings.gaps,
  );
  const errors = metrics.counterFamily("metastore_archive_errors_total", "Number of failed attempts.", [
    "activity",
  ]);
  return {
    uploadedBytes: metrics.counter("metastore_archive_uploaded_bytes_total", "Size of the objects uploaded."),
    bases: metrics.counter("metastore_archive_bases_total", "Number of bases stored."),
    errors: new Map(activities.map((activity) => [activity, errors({ activity })])),
  };
}
