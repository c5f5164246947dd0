/** Checks against scripted servers how the client deals with a new timeline, and with endpoints of different clusters. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { Metadata } from "@grpc/grpc-js";
import { allKeys, CompactedError, type MetaStoreError } from "../../../src/client/index.ts";
import { healthPath } from "../../../src/client/transport/methods.ts";
import {
  decodeRangeRequest,
  encodeLeaseKeepAliveResponse,
  encodePutResponse,
  encodeRangeResponse,
} from "../../../src/codec/index.ts";
import { errorTable, grpcCode } from "../../../src/lib/errors.ts";
import { timelineHeader } from "../../../src/lib/timeline.ts";
import { until } from "../../support/harness/polling.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { TestClock } from "../../support/harness/test-clock.ts";
import { openClients, Rejection, startFakeServer } from "./fake-server.ts";
import { put, respond, scripted, type WatchCall } from "./fake-watch.ts";

const timeouts = { timeoutMs: 600_000, connectTimeoutMs: 600_000 };

/** Starts a member at revision 5 whose ranges never end. Without a timeline, it behaves like etcd. */
async function startMember(timelineId: string | undefined, clusterId = 1n, port = 0) {
  const state = { timelineId, puts: 0, checks: 0, rejection: undefined as Rejection | undefined };
  const streams: WatchCall[] = [];
  const header = { clusterId, memberId: 1n, revision: 5, raftTerm: 1 };
  const sendTimeline = (call: Pick<WatchCall, "sendMetadata">): void => {
    const metadata = new Metadata();
    if (state.timelineId !== undefined) metadata.set(timelineHeader, state.timelineId);
    call.sendMetadata(metadata);
  };
  const stream = (script: (call: WatchCall) => unknown) => (call: WatchCall) => {
    streams.push(call.on("error", () => undefined));
    sendTimeline(call);
    script(call);
  };
  const unary = {
    [healthPath]: (_: Buffer, call: Pick<WatchCall, "sendMetadata">) => {
      state.checks += 1;
      sendTimeline(call);
      return Buffer.alloc(0);
    },
    "KV/Put": (_: Buffer, call: Pick<WatchCall, "sendMetadata">) => {
      state.puts += 1;
      sendTimeline(call);
      return encodePutResponse({ header, prevKv: undefined });
    },
    "KV/Range": (bytes: Buffer, call: Pick<WatchCall, "sendMetadata">) => {
      if (state.rejection) throw state.rejection;
      sendTimeline(call);
      const { kv } = put(decodeRangeRequest(bytes).key, 3);
      return encodeRangeResponse({ header, kvs: [kv], more: true, count: 100 });
    },
  };
  const duplex = {
    "Watch/Watch": stream(
      scripted((request, call) => request.case === "create" && respond(call, 5, { created: true, header })),
    ),
    "Lease/LeaseKeepAlive": stream((call) =>
      call.on("data", () => call.write(encodeLeaseKeepAliveResponse({ header, id: 7n, ttl: 600 }))),
    ),
  };
  /** Begins another timeline, and ends the open streams. */
  const restore = (id: string): void => {
    state.timelineId = id;
    for (const call of streams.splice(0)) call.emit("error", { code: grpcCode.unavailable, details: "down" });
  };
  return Object.assign(state, await startFakeServer({ unary, duplex }, port), { restore });
}

describe("A client whose cluster begins a new timeline with the same cluster ID and revision", () => {
  const open = openClients();
  const newTimeline = { name: "CompactedError", etcdCode: "compacted", isNewTimeline: true };
  let clock: TestClock;

  async function start() {
    const member = await startMember("old");
    clock = new TestClock();
    return { member, client: open({ endpoints: member.endpoint, ...timeouts }, clock) };
  }

  it("reports the timeline in the header of each result", async () => {
    const { member, client } = await start();
    assert.equal((await client.kv.put("a", "")).header.timelineId, "old");
    member.restore("new");
    assert.equal((await client.kv.range("a")).header.timelineId, "new");
  });

  it("fails a watch with a CompactedError that names both timelines", async () => {
    const { member, client } = await start();
    const watcher = client.watch("a");
    await watcher.created;
    member.restore("new");
    const failed = assert.rejects(watcher[Symbol.asyncIterator]().next(), {
      ...newTimeline,
      message: /its timeline is new instead of old/,
    });
    await clock.advanceUntil(failed);
  });

  it("fails a new watch whose start revision belongs to the earlier timeline", async () => {
    const { client } = await start();
    await assert.rejects(client.watch("a", { startRevision: 4, timelineId: "older" }).created, newTimeline);
    await client.watch("a", { startRevision: 4, timelineId: "old" }).created;
  });

  for (const operation of ["list", "history", "diff"] as const) {
    it(`fails ${operation}() instead of continuing it`, async () => {
      const { member, client } = await start();
      const restore = (): void => member.restore("new");
      const items = {
        list: () => client.list(allKeys),
        history: () => client.history("a"),
        // Only the first of the two listings has begun when the timeline changes.
        diff: () => client.diff(allKeys, { from: 4, onProgress: restore }),
      }[operation]();
      await assert.rejects(
        async () => {
          for await (const _ of items) restore();
        },
        { ...newTimeline, operation },
      );
    });
  }

  for (const name of ["compacted", "futureRevision"] as const) {
    it(`fails list() with a CompactedError if the server rejects its next page with "${name}"`, async () => {
      const { member, client } = await start();
      const keys = client.list(allKeys)[Symbol.asyncIterator]();
      await keys.next();
      member.rejection = new Rejection(errorTable[name].grpc, errorTable[name].text);
      await assert.rejects(keys.next(), { ...newTimeline, isNewTimeline: name === "futureRevision" });
    });
  }

  it("runs a transaction again if its reads span both timelines", async () => {
    const { member, client } = await start();
    let runs = 0;
    const transaction = client.atomic(async (tx) => {
      runs += 1;
      await tx.get("a");
      member.restore("new");
      await tx.get("b");
    });
    await clock.advanceUntil(transaction);
    assert.equal(runs, 2);
  });

  it("reports a lease as lost although its ID exists, and renews it for a new keep-alive", async () => {
    const { member, client } = await start();
    const keepAlive = client.leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    member.restore("new");
    await clock.advanceUntil(once(keepAlive, "lost"));
    assert.ok(keepAlive.signal.reason instanceof CompactedError);
    assert.equal(await client.leases.keepAliveOnce(7n), 600);
  });
});

describe("A client with several endpoints", () => {
  const open = openClients();
  let clock: TestClock;
  const connectTo = (...members: { endpoint: string }[]) => {
    clock = new TestClock();
    return open({ endpoints: members.map(({ endpoint }) => endpoint), ...timeouts }, clock);
  };

  for (const [kind, start, last] of [
    ["timelines", (id: number) => startMember(`h${id}`), "the timeline h2"],
    ["etcd clusters", (id: number) => startMember(undefined, BigInt(id)), "the cluster ID 2"],
  ] as const) {
    it(`rejects its first calls, except those for one endpoint, if the endpoints belong to different ${kind}`, async () => {
      const members = [await start(1), await start(1), await start(2)];
      const client = connectTo(...members);
      const message = new RegExp(`${members[2]!.endpoint} has ${last}`);
      const mixed = { reason: "mixedEndpoints", outcome: "not-applied", retryable: false, message };
      await assert.rejects(client.put("a", ""), mixed);
      await assert.rejects(client.watch("a").created, mixed);
      await assert.rejects(client.maintenance.snapshot()[Symbol.asyncIterator]().next(), mixed);
      assert.ok(members.every(({ puts }) => puts === 0));
      const health = await client.maintenance.endpointHealth();
      const [first, second, third] = health.map(({ header }) => `${header!.clusterId} ${header!.timelineId}`);
      assert.ok(first === second && second !== third);
    });
  }

  it("compares them once, and keeps only the connection that it uses", async () => {
    const members = [await startMember("h"), await startMember("h"), await startMember("h")];
    const client = connectTo(...members);
    await Promise.all([client.put("a", ""), client.put("b", "")]);
    await client.put("c", "");
    assert.ok(members.every(({ checks }) => checks === 1));
    assert.equal(client.sockets.length, 1);
  });

  it("does not wait for an endpoint that is down, and gives up a silent one after 250 ms", async () => {
    const sockets: Socket[] = [];
    const silent = createServer({ pauseOnConnect: true }, (socket) => sockets.push(socket));
    await listenOnLoopback(silent);
    try {
      const [member, down] = [await startMember("h"), await startMember("other")];
      down.kill();
      await connectTo(member, down).put("a", "");
      const client = connectTo(member, { endpoint: `127.0.0.1:${(silent.address() as AddressInfo).port}` });
      const write = client.put("a", "");
      await until(() => sockets.length > 0);
      clock.advance(250);
      await write;
      assert.equal(client.sockets.length, 1);
    } finally {
      silent.close();
      for (const socket of sockets) socket.destroy();
    }
  });

  it("waits while only some members have a new timeline, and continues when the others have stopped", async () => {
    const [first, second] = [await startMember("old"), await startMember("old")];
    const client = connectTo(first, second);
    await client.put("a", "");
    first.kill();
    await until(() => client.sockets.length === 0);
    const restored = await startMember("new", 1n, first.port);
    const watcher = client.watch("a");
    const [error]: MetaStoreError[] = await once(watcher, "disconnected");
    assert.deepEqual([error!.reason, error!.retryable], ["mixedEndpoints", true]);
    const write = client.put("a", "");
    second.kill();
    await clock.advanceUntil(Promise.all([write, watcher.created]));
    assert.deepEqual([second.puts, restored.puts, watcher.header?.timelineId], [0, 1, "new"]);
  });
});
