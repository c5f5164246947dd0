import assert from "node:assert/strict";
import { DiallingMembers } from "../../../../../src/server/bootstrap/rejoin/dialling-members.ts";
import { peerLimits } from "../../../../../src/server/peer/index.ts";
import { TestClock } from "../../../../support/harness/test-clock.ts";

describe("DiallingMembers", () => {
  const peerUrls = ["http://unlisted:2380"];

  it("finds a member whose previous attempt got no response", async () => {
    const clock = new TestClock();
    const dialling = new DiallingMembers(clock);
    const found = dialling.findOthers([]);
    await clock.advance(peerLimits.dialTimeoutMs + peerLimits.redialMsMax);
    dialling.record(peerUrls);
    await clock.advance(60_000);
    assert.equal((await found).length, 1);
  });

  it("remembers a member that has stopped dialling, unless that member is listed", async () => {
    const clock = new TestClock();
    const dialling = new DiallingMembers(clock);
    dialling.record(peerUrls);
    await clock.advance(3_600_000);
    assert.equal((await dialling.findOthers([])).length, 1);
    assert.deepEqual(await dialling.findOthers([{ name: "listed", peerUrls }]), []);
  });
});
