import assert from "node:assert/strict";
import {
  checkDataLossMarker,
  writeDataLossMarker,
} from "../../../../src/server/bootstrap/data-loss-marker.ts";
import type { MemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import { StoppedMemberFixture, self } from "../backup/stopped-fixture.ts";

describe("The marker file that records that a member has lost its data", () => {
  let fixture: StoppedMemberFixture;
  let storage: MemberStorage;
  beforeEach(async () => {
    fixture = await new StoppedMemberFixture().ofThree().write(1);
    storage = await fixture.open();
    await start(false);
    await writeDataLossMarker(fixture.fs, storage.paths);
  });
  afterEach(() => storage.close());

  const start = (isForced: boolean): Promise<void> =>
    checkDataLossMarker(
      fixture.fs,
      storage.paths,
      { id: self, name: "m1", peerUrls: ["http://10.0.0.1:2380"] },
      isForced,
    );
  const dataLossMessage = /has already been bootstrapped/;

  it("makes every later start without --force-new-cluster fail", async () => {
    for (let i = 0; i < 2; i++) await assert.rejects(start(false), dataLossMessage);
  });

  it("is removed by a start with --force-new-cluster", async () => {
    await start(true);
    await start(false);
  });
});
