import assert from "node:assert/strict";
import {
  assertNoDataLossMarker,
  writeDataLossMarker,
} from "../../../../src/server/bootstrap/data-loss-marker.ts";
import { StoppedMemberFixture, self } from "../backup/stopped-fixture.ts";

describe("The marker file that records that a member has lost its data", () => {
  it("makes a start fail after a power failure, also if it was written twice", async () => {
    const fixture = await new StoppedMemberFixture().ofThree().write(1);
    const { paths } = await fixture.open();
    const member = { id: self, name: "m1", peerUrls: ["http://10.0.0.1:2380"] };
    await assertNoDataLossMarker(fixture.fs, paths, member);
    for (let i = 0; i < 2; i++) await writeDataLossMarker(fixture.fs, paths);
    const survivor = fixture.fs.reboot("dropped", { seed: 1 });
    await assert.rejects(assertNoDataLossMarker(survivor, paths, member), /has already been bootstrapped/);
  });
});
