import assert from "node:assert/strict";
import type { Examination } from "../../../../src/cli/doctor/examination.ts";
import { checkProtection } from "../../../../src/cli/doctor/protection.ts";
import { parseMetrics } from "../../../../src/lib/metrics/metrics-parser.ts";

/** Returns the metrics of a member that has seen an archiver and a backup so many hours ago, or never. */
function seen(archiverHours?: number, backupHours?: number): string {
  const secondsOf = (hours?: number) => (hours === undefined ? 0 : Date.now() / 1_000 - hours * 3_600);
  return `metastore_archiver_seen_timestamp_seconds ${secondsOf(archiverHours)}\nmetastore_backup_saved_timestamp_seconds ${secondsOf(backupHours)}`;
}

/** Returns the id or the kind of each outcome. A member without metrics does not respond. */
function check(...texts: (string | undefined)[]): string[] {
  const members = texts.map((text) => ({
    clientUrls: ["http://host:2379"],
    ...(text !== undefined && { status: {}, metrics: parseMetrics(text) }),
  }));
  const live = members.filter(({ status }) => status !== undefined);
  return checkProtection({ members, live } as unknown as Examination).map((outcome) =>
    "id" in outcome ? outcome.id : Object.keys(outcome)[0]!,
  );
}

describe("checkProtection", () => {
  it("passes if any member has recently seen an archiver or a backup", () => {
    assert.deepEqual(check(seen(), seen(0)), []);
    assert.deepEqual(check(seen(), seen(undefined, 7 * 24)), []);
  });

  it("reports a cluster that never had either, or has not for long", () => {
    assert.deepEqual(check(seen(), seen()), ["unprotected"]);
    assert.deepEqual(check(seen(2, 9 * 24)), ["unprotected"]);
  });

  it("stops counting an archiver within ten minutes of its last upload, but not during a restart", () => {
    assert.deepEqual(check(seen(10 / 60)), ["unprotected"]);
    assert.deepEqual(check(seen(3 / 60)), []);
  });

  it("does not judge etcd, or a cluster with a member that does not respond", () => {
    assert.deepEqual(check("etcd_server_has_leader 1"), ["notApplicable"]);
    assert.deepEqual(check(seen(), undefined), ["notChecked"]);
  });
});
