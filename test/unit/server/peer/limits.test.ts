import assert from "node:assert/strict";
import { limits } from "../../../../src/lib/limits.ts";
import { peerLimits } from "../../../../src/server/peer/index.ts";

describe("peerLimits", () => {
  it("allow frames large enough for the largest log entry that any member's flags permit", () => {
    assert.ok(peerLimits.frameBytesMax > limits.proposalBytesInFlightMax / 2);
    assert.ok(peerLimits.bulkQueueBytesMax > peerLimits.frameBytesTarget);
  });

  it("let peers accept a restarted member before that member would conclude that another process is using its id", () => {
    const { processSilenceMs, redialMsMax, duplicateReportMsMin, linkHeartbeatMs } = peerLimits;
    assert.ok(processSilenceMs > linkHeartbeatMs, "an idle connection must not count as silent");
    assert.ok(processSilenceMs + 2 * redialMsMax < duplicateReportMsMin);
  });

  it("make the suspension of a member with outdated data outlast the interval between a peer's connection attempts, which renew it", () => {
    const { suspensionMs, redialMsMax, dialStaggerMs, announcedUrlsMax } = peerLimits;
    assert.ok(suspensionMs > redialMsMax + announcedUrlsMax * dialStaggerMs);
  });

  it("detect a dead connection within five seconds", () => {
    assert.equal(peerLimits.linkHeartbeatMs * peerLimits.linkSilenceHeartbeatsMax, 5_000);
  });
});
