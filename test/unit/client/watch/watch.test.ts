import assert from "node:assert/strict";
import { once } from "node:events";
import { CompactedError, type MetaStoreClient, prefix } from "../../../../src/client/index.ts";
import { decodeWatchRequest, type WatchRequest } from "../../../../src/codec/index.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import { freePort } from "../../../support/harness/ports.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, startFakeServer } from "../fake-server.ts";
import { currentEtcd, put, respond, scripted } from "../fake-watch.ts";

describe("MetaStoreClient.watch", () => {
  const openAt = openClients();
  const open = (endpoints: string | string[], clock?: TestClock): MetaStoreClient =>
    openAt({ endpoints }, clock);

  it("multiplexes watches on one call and delivers to each only its own events", async () => {
    let calls = 0;
    const ids = new Map<string, number>();
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          calls = callNumber;
          if (request.case !== "create") return;
          const id = ids.size;
          ids.set(request.request.key, id);
          respond(call, 4, { watchId: id, created: true });
          respond(call, 5 + id, { watchId: id, events: [put(request.request.key, 5 + id)] });
        }),
      },
    });
    const client = open(server.endpoint);
    const watchers = ["a", "b", "c"].map((key) => client.watch(key));
    for (const [index, watcher] of watchers.entries()) {
      assert.equal(await watcher.created, 4);
      for await (const event of watcher) {
        assert.equal(event.kv.keyString(), "abc"[index]);
        assert.equal(event.revision, 5 + index);
        break;
      }
    }
    assert.equal(calls, 1);
  });

  it("resumes after the last event when the connection breaks, without gaps or duplicates", async () => {
    const starts: number[] = [];
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          if (request.case !== "create") return;
          starts.push(request.request.startRevision);
          respond(call, 10, { created: true });
          if (callNumber === 1) {
            respond(call, 12, { events: [put("a", 11), put("a", 12)] });
            void settleIo().then(() =>
              call.emit("error", { code: grpcCode.unavailable, details: "going down" }),
            );
          } else respond(call, 13, { events: [put("a", 13)] });
        }),
      },
    });
    const revisions: number[] = [];
    for await (const event of open(server.endpoint).watch("a")) {
      revisions.push(event.revision);
      if (event.revision === 13) break;
    }
    assert.deepEqual(revisions, [11, 12, 13]);
    assert.deepEqual(starts, [0, 13]);
  });

  it("resumes right after the revision at which the watch was created if the connection breaks before any event", async () => {
    const starts: number[] = [];
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          if (request.case !== "create") return;
          starts.push(request.request.startRevision);
          respond(call, 10, { created: true });
          if (callNumber === 1) call.emit("error", { code: grpcCode.unavailable, details: "x" });
        }),
      },
    });
    const watcher = open(server.endpoint).watch("a");
    await once(watcher, "disconnected");
    await once(watcher, "created");
    assert.deepEqual(starts, [0, 11]);
  });

  it("moves to the next endpoint when its server dies", async () => {
    const first = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          if (request.case === "create") respond(call, 1, { created: true });
        }),
      },
    });
    const second = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          if (request.case !== "create") return;
          respond(call, 2, { created: true });
          respond(call, 2, { events: [put("a", 2)] });
        }),
      },
    });
    const watcher = open([first.endpoint, second.endpoint]).watch("a");
    await watcher.created;
    first.kill();
    for await (const event of watcher) {
      assert.equal(event.revision, 2);
      break;
    }
  });

  it("switches to another member within 5 s if the connected member does not respond to the request to create the watch", async () => {
    let requests = 0;
    const stuck = await startFakeServer({ duplex: { "Watch/Watch": scripted(() => requests++) } });
    const healthy = await startFakeServer({
      duplex: { "Watch/Watch": scripted((_, call) => respond(call, 5, { created: true })) },
    });
    const clock = new TestClock();
    const watcher = open([stuck.endpoint, healthy.endpoint], clock).watch("a");
    const disconnected = once(watcher, "disconnected");
    await until(() => requests === 1);
    clock.advance(4_999);
    const [error] = await disconnected;
    assert.match(String(error), /the server did not respond to a watch creation in time/);
    assert.equal(await watcher.created, 5);
  });

  it("does not time out a watch creation just because the client's own event loop was blocked", async () => {
    const clock = new TestClock();
    let calls = 0;
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((_, call, callNumber) => {
          calls = callNumber;
          // Creating many watches can block the event loop. The overdue timers then run before the response is read.
          clock.moveBy(5_500);
          clock.advance(0);
          respond(call, 5, { created: true });
        }),
      },
    });
    await open(server.endpoint, clock).watch("a").created;
    assert.equal(calls, 1);
  });

  it("waits up to 5 minutes for a watch creation while the connection is receiving data", async () => {
    const calls: Parameters<typeof respond>[0][] = [];
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((_, call) => {
          if (calls.push(call) === 1) respond(call, 1, { created: true });
        }),
      },
    });
    const clock = new TestClock();
    const client = open(server.endpoint, clock);
    const busy = client.watch("a");
    await busy.created;
    let isDisconnected = false;
    client.watch("b").on("disconnected", () => (isDisconnected = true));
    for (let revision = 2; clock.nowMs() < 300_000; revision++) {
      assert.equal(isDisconnected, false, `after ${clock.nowMs()} ms`);
      respond(calls[0]!, revision, { events: [put("a".repeat(20_000), revision)] });
      await once(busy, "event");
      clock.advance(4_000);
    }
    await until(() => isDisconnected, "the stream is reopened");
  });

  it("fails with CompactedError if the start revision has been compacted", async () => {
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          if (request.case !== "create") return;
          respond(call, 9, { created: true });
          respond(call, 9, { canceled: true, compactRevision: 7 });
        }),
      },
    });
    const watcher = open(server.endpoint).watch("a", { startRevision: 2 });
    await assert.rejects(
      async () => {
        for await (const event of watcher) assert.fail(`unexpected ${event.type}`);
      },
      (error: unknown) => error instanceof CompactedError && error.compactRevision === 7,
    );
  });

  it("fails with the server's reason if the server rejects the watch", async () => {
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          if (request.case !== "create") return;
          respond(call, 9, {
            watchId: -1,
            created: true,
            canceled: true,
            cancelReason: "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
          });
        }),
      },
    });
    await assert.rejects(open(server.endpoint).watch("a").created, {
      code: "PERMISSION_DENIED",
      message: "etcdserver: permission denied",
    });
  });

  it("delivers events in order if the server splits one revision across several responses", async () => {
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          if (request.case !== "create") return;
          assert.equal(request.request.fragment, true);
          respond(call, 3, { created: true });
          respond(call, 4, { fragment: true, events: [put("a", 4)] });
          respond(call, 4, { events: [put("b", 4)] });
        }),
      },
    });
    const keys: string[] = [];
    for await (const event of open(server.endpoint).watch(prefix(""))) {
      keys.push(event.kv.keyString());
      if (keys.length === 2) break;
    }
    assert.deepEqual(keys, ["a", "b"]);
  });

  it('emits "progress" only after the preceding events have been consumed', async () => {
    const server = await startFakeServer(
      currentEtcd((request, call) => {
        if (request.case === "create") {
          respond(call, 3, { created: true });
          respond(call, 4, { events: [put("a", 4)] });
          respond(call, 8, {});
        } else if (request.case === "progress") respond(call, 9, { watchId: -1 });
      }),
    );
    const watcher = open(server.endpoint).watch("a");
    const seen: string[] = [];
    watcher.on("progress", (revision) => {
      seen.push(`progress ${revision}`);
      if (revision === 8) watcher.requestProgress();
      else watcher.cancel();
    });
    await watcher.created;
    await settleIo();
    assert.equal(seen.length, 0);
    for await (const event of watcher) seen.push(`event ${event.revision}`);
    assert.deepEqual(seen, ["event 4", "progress 8", "progress 9"]);
  });

  it("sends a progress request again if the stream fails before the response arrives", async () => {
    const server = await startFakeServer(
      currentEtcd((request, call, callNumber) => {
        if (request.case === "create") respond(call, 3, { created: true });
        else if (callNumber === 1) call.emit("error", { code: grpcCode.unavailable, details: "going down" });
        else respond(call, 9, { watchId: -1 });
      }),
    );
    const watcher = open(server.endpoint).watch("a");
    watcher.on("event", () => undefined);
    watcher.requestProgress();
    assert.deepEqual(await once(watcher, "progress"), [9]);
  });

  it('emits "end" even if the signal was aborted before the watch started', async () => {
    const watcher = open("127.0.0.1:1").watch("a", { signal: AbortSignal.abort() });
    await once(watcher, "end");
    await assert.rejects(watcher.created, { code: "CANCELLED" });
    for await (const event of watcher) assert.fail(`unexpected ${event.type}`);
  });

  it("cancels a watch on the server, and closes the gRPC stream when the last watch is cancelled", async () => {
    const requests: WatchRequest[] = [];
    let isCallOver = false;
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": (call) => {
          let id = 0;
          call.on("cancelled", () => {
            isCallOver = true;
          });
          call.on("data", (bytes: Buffer) => {
            const request = decodeWatchRequest(bytes);
            requests.push(request);
            if (request.case === "create") respond(call, 3, { created: true, watchId: id++ });
          });
        },
      },
    });
    const client = open(server.endpoint);
    const [first, second] = [client.watch("a"), client.watch("b")];
    await second.created;
    first.cancel();
    await settleIo();
    assert.deepEqual(requests.at(-1), { case: "cancel", watchId: 0 });
    assert.equal(isCallOver, false);
    second.cancel();
    await until(() => isCallOver);
    for await (const event of second) assert.fail(`unexpected ${event.type}`);
  });

  it('emits "disconnected" and keeps retrying while no server is reachable', async () => {
    const port = await freePort();
    const watcher = open(`127.0.0.1:${port}`).watch("a");
    const [error] = await once(watcher, "disconnected");
    assert.match(String(error), /ECONNREFUSED/);
    await startFakeServer(
      {
        duplex: {
          "Watch/Watch": scripted((request, call) => {
            if (request.case === "create") respond(call, 6, { created: true });
          }),
        },
      },
      port,
    );
    assert.equal(await watcher.created, 6);
  });
});
