import assert from "node:assert/strict";
import { newerBackupWarning } from "../../../../src/server/backup/newer-data.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { backupOf, busyState, header, historyOf, withHistories } from "./backup-fixture.ts";

describe("newerBackupWarning", () => {
  const history = historyOf(2, historyOf(1));
  const restored = { clusterId: header.clusterId, revision: 10, histories: [history] };
  const urlOf = (revision: number, serial: number): string =>
    `s3://bucket/metastore-000001-20260301T140000Z-c2-r${revision}-h${historyOf(serial).id}-${serial}.snap`;
  const warningFor = (...paths: string[]) => newerBackupWarning(new SimFs({ seed: 1 }), paths, restored);

  it("names the newest backup, and prefers a newer history to a higher revision", async () => {
    assert.match(
      (await warningFor(urlOf(12, 2), urlOf(11, 2)))!,
      /-r12-.* has revision 12, but .* revision 10/,
    );
    assert.match((await warningFor(urlOf(5, 3), urlOf(12, 2)))!, /-r5-.* is from history 0+3,/);
  });

  it("ignores backups that are not newer or cannot be read", async () => {
    assert.equal(await warningFor(urlOf(10, 2), urlOf(99, 1), "/missing.snap"), undefined);
  });

  it("considers a file with another name only if it shares a history or the cluster id", async () => {
    const fs = new SimFs({ seed: 1 });
    const other = { ...header, clusterId: 0xc2n };
    fs.place(
      "/child.snap",
      await backupOf(withHistories(busyState(1, 5), historyOf(3, history), history), other),
    );
    fs.place("/staging.snap", await backupOf(withHistories(busyState(1, 5), historyOf(4)), other));
    assert.match(
      (await newerBackupWarning(fs, ["/child.snap", "/staging.snap"], restored))!,
      /child\.snap is newer/,
    );
  });
});
