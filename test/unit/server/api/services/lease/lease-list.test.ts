import assert from "node:assert/strict";
import { decodeLeaseLeasesResponse } from "../../../../../../src/codec/index.ts";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { LeaseListEncoder } from "../../../../../../src/server/api/services/lease/lease-service.ts";
import { LargeResponseQueue } from "../../../../../../src/server/api/services/shared/large-response-queue.ts";
import { createMemory } from "../../../../../support/client-memory.ts";

describe("LeaseListEncoder", () => {
  it("encodes a LeaseLeases response with its header and 5,000 lease ids in order", async () => {
    const ids = Array.from({ length: 5_000 }, (_, i) => BigInt(i + 1));
    const header = { clusterId: 1n, memberId: 2n, revision: 3, raftTerm: 4 };
    const clock = new SystemClock();
    const encoder = new LeaseListEncoder(clock, new LargeResponseQueue(createMemory(clock)));
    const response = decodeLeaseLeasesResponse(await encoder.encode(header, ids, { isCancelled: false }));
    assert.deepEqual(response, { header, leases: ids.map((id) => ({ id })) });
  });
});
