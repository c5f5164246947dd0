/** Checks how `changes()` and `history()` handle a search that is slow, or that finds a gap. */

import assert from "node:assert/strict";
import { prefix } from "../../../../src/client/index.ts";
import {
  decodeChangesRequest,
  encodeChangesResponse,
  encodePastRangeResponse,
} from "../../../../src/codec/index.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { until } from "../../../support/harness/polling.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, startFakeServer } from "../fake-server.ts";
import { currentEtcd, put, respond } from "../fake-watch.ts";

const timeouts = { timeoutMs: 600_000, connectTimeoutMs: 600_000 };

describe("MetaStoreClient.changes with etcd", () => {
  const open = openClients();

  it("fails with the server's endpoint if the watch makes no progress", async () => {
    let isSearching = false;
    const etcd = currentEtcd((request, call) => {
      if (request.case === "create") respond(call, 9, { created: true });
      else isSearching = true;
    });
    const { endpoint } = await startFakeServer(etcd);
    const clock = new TestClock();
    const events = open({ endpoints: endpoint, ...timeouts }, clock).changes(prefix("a"), {
      from: 2,
      to: 9,
      timeoutMs: 500,
    });
    const first = events[Symbol.asyncIterator]().next();
    await until(() => isSearching, "the search has begun");
    await assert.rejects(clock.advanceUntil(first, 25), { code: "DEADLINE_EXCEEDED", endpoint });
  });

  it("returns the changes after a large revision if the progress notification of the paused watch arrives late", async () => {
    const large = put("a", 2);
    large.kv.value = fromUtf8("x".repeat(1_000_000));
    let watchId = 0;
    const etcd = currentEtcd((request, call, callNumber) => {
      if (request.case !== "create") return;
      respond(call, 3, { created: true, watchId: ++watchId });
      if (request.request.startRevision === 2) {
        respond(call, 3, { watchId, events: Array(20).fill(large) });
        return;
      }
      if (callNumber === 1) respond(call, 3, { watchId: -1 });
      respond(call, 3, { watchId, events: [put("a", 3)] });
    });
    const { endpoint } = await startFakeServer(etcd);
    const client = open({ endpoints: endpoint, ...timeouts });
    const revisions: number[] = [];
    for await (const { revision } of client.changes("a", { from: 2, to: 3 })) revisions.push(revision);
    assert.deepEqual(revisions, [...Array(20).fill(2), 3]);
  });
});

describe("A change log with a gap", () => {
  const open = openClients();
  const header = { clusterId: 1n, memberId: 1n, revision: 9, raftTerm: 1 };
  const gap = { from: 4, to: 7, fromTimeMs: 0, toTimeMs: 0, isStart: false };
  const version = (modRevision: number) => ({
    key: fromUtf8("a"),
    value: EMPTY,
    lease: 0n,
    createRevision: 2,
    modRevision,
    version: 1,
    sub: 0,
    tombstone: false,
  });

  /** The key has changed in the revisions 2, 6 and 9. */
  async function connect() {
    const newest = {
      changes: [{ record: version(9), previous: version(6) }],
      gap,
      next: { revision: 3, sub: 0 },
    };
    const oldest = {
      changes: [{ record: version(2), previous: undefined }],
      gap: undefined,
      next: undefined,
    };
    const unary = {
      "/metastorepb.History/PastRange": () =>
        encodePastRangeResponse({
          header,
          records: [version(9)],
          more: false,
          count: 1,
          gap: undefined,
          excluded: EMPTY,
        }),
      "/metastorepb.History/Changes": (bytes: Buffer) => {
        const { start, oldestFirst } = decodeChangesRequest(bytes);
        const page = oldestFirst ? { ...oldest, gap } : start === undefined ? newest : oldest;
        return encodeChangesResponse({ header, excluded: [], ...page });
      },
    };
    return open({ endpoints: (await startFakeServer({ unary })).endpoint, ...timeouts });
  }

  it("is named by history(), which also reports the version that the gap has left", async () => {
    const items: string[] = [];
    for await (const item of (await connect()).history("a"))
      items.push(item.type === "gap" ? `gap ${item.from}..${item.to}` : `${item.type} ${item.revision}`);
    assert.deepEqual(items, ["put 9", "put 6", "gap 4..7", "put 2"]);
  });

  it("makes changes() fail with the next revision that can be read", async () => {
    const events = (await connect()).changes("a", { from: 2, to: 9 })[Symbol.asyncIterator]();
    assert.equal((await events.next()).value.revision, 2);
    await assert.rejects(events.next(), { name: "CompactedError", compactRevision: 8 });
  });
});
