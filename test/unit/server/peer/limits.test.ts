import assert from "node:assert/strict";
import { limits } from "../../../../src/lib/limits.ts";
import { peerLimits } from "../../../../src/server/peer/index.ts";

describe("The limits between members", () => {
  it("leave room for the largest entry that any member's flags allow", () => {
    assert.ok(peerLimits.frameBytesMax > limits.proposalBytesInFlightMax / 2);
    assert.ok(peerLimits.bulkQueueBytesMax > peerLimits.frameBytesTarget);
  });

  it("admit a restarted process before it takes itself for a duplicate", () => {
    const { processSilenceMs, redialMsMax, duplicateReportMsMin, linkHeartbeatMs } = peerLimits;
    assert.ok(processSilenceMs > linkHeartbeatMs, "an idle connection is not silent");
    assert.ok(processSilenceMs + 2 * redialMsMax < duplicateReportMsMin);
  });

  it("keep a superseded member suspended between two dials of a peer", () => {
    const { suspensionMs, redialMsMax, dialStaggerMs, announcedUrlsMax } = peerLimits;
    assert.ok(suspensionMs > redialMsMax + announcedUrlsMax * dialStaggerMs);
  });

  it("notice a dead link within five seconds", () => {
    assert.equal(peerLimits.linkHeartbeatMs * peerLimits.linkSilenceHeartbeatsMax, 5_000);
  });
});
