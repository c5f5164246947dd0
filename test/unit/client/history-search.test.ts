/** Checks how `changes()` and `history()` depend on the server's search of the history. */

import assert from "node:assert/strict";
import { Metadata } from "@grpc/grpc-js";
import { prefix } from "../../../src/client/index.ts";
import { decodeStampsRequest, encodeRangeResponse, encodeStampsResponse } from "../../../src/codec/index.ts";
import { catchUpProgressHeader } from "../../../src/lib/api/key-history.ts";
import { timelineHeader } from "../../../src/lib/timeline.ts";
import { until } from "../../support/harness/polling.ts";
import { TestClock } from "../../support/harness/test-clock.ts";
import { openClients, startFakeServer } from "./fake-server.ts";
import { put, respond, scripted } from "./fake-watch.ts";

const timeouts = { timeoutMs: 600_000, connectTimeoutMs: 600_000 };

describe("MetaStoreClient.changes", () => {
  const open = openClients();

  /** Starts to read revisions 2 to 9 with a timeout of 500 ms. The member responds to `reportCount` progress requests. */
  async function search(reportCount: number, finalRevision?: number) {
    let requestCount = 0;
    const watch = scripted((request, call) => {
      if (request.case === "create") {
        const metadata = new Metadata();
        metadata.set(timelineHeader, "timeline");
        call.sendMetadata(metadata);
        respond(call, 1_000_000_000, { created: true });
      }
      if (request.case !== "progress") return;
      if (++requestCount <= reportCount && call.metadata.get(catchUpProgressHeader).length > 0)
        respond(call, 1, {});
      else if (finalRevision !== undefined && requestCount > reportCount)
        respond(call, finalRevision, { events: [put("a", finalRevision)] });
    });
    const { endpoint } = await startFakeServer({ duplex: { "Watch/Watch": watch } });
    const clock = new TestClock();
    const client = open({ endpoints: endpoint, ...timeouts }, clock);
    const first = client
      .changes(prefix("a"), { from: 2, to: 9, timeoutMs: 500 })
      [Symbol.asyncIterator]()
      .next();
    await until(() => requestCount > 0, "the search has begun");
    return { endpoint, first: clock.advanceUntil(first, 25) };
  }

  it("waits beyond its timeout while the member reports that its search advances", async () => {
    assert.equal((await (await search(60, 9)).first).value?.revision, 9);
  });

  it("fails with the member's endpoint if the search stops advancing, however many revisions remain", async () => {
    const { endpoint, first } = await search(3);
    await assert.rejects(first, { code: "DEADLINE_EXCEEDED", endpoint });
  });
});

describe("MetaStoreClient.history", () => {
  const open = openClients();

  it("finds a deletion and the compact revision without a watch, which would search all keys", async () => {
    const header = { clusterId: 1n, memberId: 1n, revision: 9, raftTerm: 1 };
    const stamps = [{ authorKind: 1, author: "alice", timeMs: 1, note: "" }];
    const unary = {
      "KV/Range": () => encodeRangeResponse({ header, kvs: [], more: false, count: 0 }),
      "/metastorepb.History/Stamps": (bytes: Buffer) => {
        const changeRevisions = decodeStampsRequest(bytes).versions.map(({ revision }) =>
          revision >= 7 ? 7 : 0,
        );
        return encodeStampsResponse({ header, stamps, changeRevisions, oldestRevision: 4 });
      },
    };
    const { endpoint } = await startFakeServer({ unary });
    const items: string[] = [];
    for await (const { type, revision } of open({ endpoints: endpoint, ...timeouts }).history("a"))
      items.push(`${type} ${revision}`);
    assert.deepEqual(items, ["delete 7", "compacted 4"]);
  });
});
