import assert from "node:assert/strict";
import { findBackups, newerBackupWarning } from "../../../../src/server/backup/newer-data.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { backupOf, busyState, header, timelineOf, withTimelines } from "./backup-fixture.ts";

describe("newerBackupWarning", () => {
  const startMs = Date.parse("2026-03-01T15:00:00Z");
  const timeline = { ...timelineOf(2, timelineOf(1), 5), timeMs: startMs };
  const restored = { clusterId: header.clusterId, revision: 10, timelines: [timeline] };
  const urlOf = (revision: number, serial: number, hour = 16): string =>
    `s3://bucket/metastore-000001-20260301T${hour}0000Z-c2-r${revision}-tl${timelineOf(serial).id}-${startMs + serial - 2}.snap`;
  const warningIn = async (fs: SimFs, paths: string[]) =>
    newerBackupWarning(await findBackups(fs, paths), restored);
  const warningFor = (...paths: string[]) => warningIn(new SimFs({ seed: 1 }), paths);

  it("names the newest backup of the same timeline", async () => {
    assert.match((await warningFor(urlOf(12, 2), urlOf(11, 2)))!, /-r12-.* is newer\. It has revision 12,/);
  });

  it("does not call a backup newer if its name does not show where its timeline forked", async () => {
    assert.match((await warningFor(urlOf(5, 3)))!, /-r5-.* has diverged .* each may have writes/);
  });

  it("warns about the parent timeline only if it was in use after the restored timeline began", async () => {
    assert.equal(await warningFor(urlOf(99, 1, 14)), undefined);
    assert.match((await warningFor(urlOf(99, 1)))!, /has diverged .* revision 5 of timeline 0+1,/);
  });

  it("ignores the backup of a drill, and does not call that of a clone newer", async () => {
    const fs = new SimFs({ seed: 1 });
    const state = busyState(1, 50);
    const child = { ...timelineOf(3, timeline, 7), timeMs: startMs + 1 };
    const drill = { ...child, firstRevision: state.store.currentRevision };
    fs.place("/drill.snap", await backupOf(withTimelines(state, drill, timeline)));
    fs.place("/clone.snap", await backupOf(withTimelines(state, child, timeline)));
    assert.equal(await warningIn(fs, ["/drill.snap"]), undefined);
    const warning = (await warningIn(fs, ["/clone.snap"]))!;
    assert.match(
      warning,
      /has diverged .* revision 7 of timeline 0+2, and each has writes that the other lacks/,
    );
    assert.doesNotMatch(warning, /newer/);
  });

  it("ignores backups that are not newer or cannot be read", async () => {
    assert.equal(await warningFor(urlOf(10, 2), urlOf(5, 1), "/missing.snap"), undefined);
  });

  it("considers a file with another name only if it shares a timeline or the cluster id", async () => {
    const fs = new SimFs({ seed: 1 });
    const other = { ...header, clusterId: 0xc2n };
    fs.place(
      "/child.snap",
      await backupOf(withTimelines(busyState(1, 50), timelineOf(3, timeline, 10), timeline), other),
    );
    fs.place("/staging.snap", await backupOf(withTimelines(busyState(1, 5), timelineOf(4)), other));
    assert.match((await warningIn(fs, ["/child.snap", "/staging.snap"]))!, /child\.snap is newer/);
  });
});
