import assert from "node:assert/strict";
import {
  checkDataLossMarker,
  writeDataLossMarker,
} from "../../../../src/server/bootstrap/data-loss-marker.ts";
import type { MemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import { StoppedWorld, self } from "../backup/stopped-fixture.ts";

describe("A member that was told that it lost its disk", () => {
  let world: StoppedWorld;
  let storage: MemberStorage;
  beforeEach(async () => {
    world = await new StoppedWorld().ofThree().write(1);
    storage = await world.open();
    await start(false);
    await writeDataLossMarker(world.fs, storage.paths);
  });
  afterEach(() => storage.close());

  const start = (isForced: boolean): Promise<void> =>
    checkDataLossMarker(
      world.fs,
      storage.paths,
      { id: self, name: "m1", peerUrls: ["http://10.0.0.1:2380"] },
      isForced,
    );
  const refused = /has already been bootstrapped/;

  it("is refused at each later start, whoever else runs by then", async () => {
    for (let i = 0; i < 2; i++) await assert.rejects(start(false), refused);
  });

  it("is as any other from a start with --force-new-cluster on", async () => {
    await start(true);
    await start(false);
  });
});
