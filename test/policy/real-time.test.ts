import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../support/harness/programs.ts";

/** Matches a real timer or a reading of elapsed real time. */
const REAL_TIME =
  /(?<![.\w])setTimeout\(|\bsetTimeout\b[^;]*"node:timers\/promises"|AbortSignal\.timeout\(|Atomics\.wait\(|performance\.now\(\)[^`]|process\.hrtime|Date\.now\(\) - start/;

/** The files that must let real time pass, with the reason. */
const exceptions: Record<string, string> = {
  "lib/fs/fs.slow.test.ts": "the file system replaces its reserved descriptors on a real timer",
  "monitor/member-poller.test.ts": "the monitor has no injected clock",
  "monitor/timeout.test.ts": "the monitor has no injected clock",
  "server/api/grpc/memory-budgets.slow.test.ts": "decompression runs in the thread pool",
  "server/api/http/http-server.slow.test.ts": "Node enforces the timeouts of HTTP",
  "server/metrics/event-loop-lag.test.ts": "Node measures the lag",
  "server/peer/network.slow.test.ts": "the contract of the peer network lets time pass on real sockets",
  "server/peer/stream/peer-link.slow.test.ts": "the peers redial on real timers",
  "server/peer/stream/stream-dialer.slow.test.ts": "the peers redial on real timers",
};

describe("The unit tests", () => {
  it("neither sleep nor measure real time, but use a TestClock, until, settleIo or cpuMsOf", () => {
    for (const sample of [
      'import { setTimeout as sleep } from "node:timers/promises";',
      "setTimeout(resolve, 5)",
      "performance.now() - startMs",
    ])
      assert.match(sample, REAL_TIME);
    for (const sample of ["socket.setTimeout(0)", "clock.nowMs()", "Date.now() + DAY_MS"])
      assert.doesNotMatch(sample, REAL_TIME);
    const folder = join(repositoryRoot, "test/unit");
    const found = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
      (file) => file.endsWith(".ts") && REAL_TIME.test(readFileSync(join(folder, file), "utf8")),
    );
    assert.deepEqual(found.map((file) => file.replaceAll("\\", "/")).sort(), Object.keys(exceptions));
  });
});
