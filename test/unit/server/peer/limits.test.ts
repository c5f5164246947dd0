import assert from "node:assert/strict";
import { limits } from "../../../../src/lib/limits.ts";
import { peerLimits } from "../../../../src/server/peer/index.ts";

describe("The default limits and timeouts for peer connections", () => {
  it("allow frames large enough for the largest log entry that any member's flags permit", () => {
    assert.ok(peerLimits.frameBytesMax > limits.proposalBytesInFlightMax / 2);
    assert.ok(peerLimits.bulkQueueBytesMax > peerLimits.frameBytesTarget);
  });

  it("let a restarted member reconnect before it would report that another process is using its member id", () => {
    const { processSilenceMs, redialMsMax, duplicateReportMsMin, linkHeartbeatMs } = peerLimits;
    assert.ok(processSilenceMs > linkHeartbeatMs, "an idle connection must not count as silent");
    assert.ok(processSilenceMs + 2 * redialMsMax < duplicateReportMsMin);
  });

  it("keep a member with outdated data suspended for longer than a peer waits between connection attempts", () => {
    const { suspensionMs, redialMsMax, dialStaggerMs, announcedUrlsMax } = peerLimits;
    assert.ok(suspensionMs > redialMsMax + announcedUrlsMax * dialStaggerMs);
  });

  it("let a member detect a dead connection within five seconds", () => {
    assert.equal(peerLimits.linkHeartbeatMs * peerLimits.linkSilenceHeartbeatsMax, 5_000);
  });
});
