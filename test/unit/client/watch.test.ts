import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { CompactedError, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { decodeWatchRequest, type WatchRequest } from "../../../src/codec/index.ts";
import { grpcCode } from "../../../src/lib/errors.ts";
import { openClients, startFakeServer, unusedPort } from "./fake-server.ts";
import { put, respond, scripted } from "./fake-watch.ts";

describe("watches", () => {
  const openAt = openClients();
  const open = (endpoints: string | string[]): MetaStoreClient => openAt({ endpoints });

  it("share one call and get each its own events", async () => {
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

  it("resume after the last event when the connection breaks, without gap or repetition", async () => {
    const starts: number[] = [];
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          if (request.case !== "create") return;
          starts.push(request.request.startRevision);
          respond(call, 10, { created: true });
          if (callNumber === 1) {
            respond(call, 12, { events: [put("a", 11), put("a", 12)] });
            setTimeout(() => call.emit("error", { code: grpcCode.unavailable, details: "going down" }), 20);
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

  it("resume from where they were created when nothing happened before the break", async () => {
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

  it("move to the next endpoint when theirs dies", async () => {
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

  it("go to another member when theirs is alive and takes none, and say so within 5 s", async () => {
    const stuck = await startFakeServer({ duplex: { "Watch/Watch": scripted(() => undefined) } });
    const well = await startFakeServer({
      duplex: { "Watch/Watch": scripted((_, call) => respond(call, 5, { created: true })) },
    });
    const watcher = open([stuck.endpoint, well.endpoint]).watch("a");
    const startedMs = performance.now();
    const [error] = await once(watcher, "disconnected");
    assert.match(String(error), /the server does not answer the creation of a watch/);
    assert.equal(await watcher.created, 5);
    assert.ok(performance.now() - startedMs < 5_000);
  });

  it("give a server time that had none, since the event loop was blocked", async () => {
    let calls = 0;
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((_, call, callNumber) => {
          calls = callNumber;
          // As one does that creates many watches at a time; what is answered comes after the timers that are due.
          if (callNumber === 1) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5_500);
          respond(call, 5, { created: true });
        }),
      },
    });
    await open(server.endpoint).watch("a").created;
    assert.equal(calls, 1);
  });

  it("end with CompactedError when their history is gone", async () => {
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

  it("end with the reason when the server refuses them", async () => {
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

  it("put a split revision together before they deliver it", async () => {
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

  it("report progress only after the events before it were taken", async () => {
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          if (request.case === "create") {
            respond(call, 3, { created: true });
            respond(call, 4, { events: [put("a", 4)] });
            respond(call, 8, {});
          } else if (request.case === "progress") respond(call, 9, { watchId: -1 });
        }),
      },
    });
    const watcher = open(server.endpoint).watch("a");
    const seen: string[] = [];
    watcher.on("progress", (revision) => {
      seen.push(`progress ${revision}`);
      if (revision === 8) watcher.requestProgress();
      else watcher.cancel();
    });
    await watcher.created;
    await sleep(50);
    assert.equal(seen.length, 0);
    for await (const event of watcher) seen.push(`event ${event.revision}`);
    assert.deepEqual(seen, ["event 4", "progress 8", "progress 9"]);
  });

  it("report progress that was asked for before a server had them, or was not answered by one that went", async () => {
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          if (request.case === "create") respond(call, 3, { created: true });
          else if (callNumber === 1)
            call.emit("error", { code: grpcCode.unavailable, details: "going down" });
          else respond(call, 9, { watchId: -1 });
        }),
      },
    });
    const watcher = open(server.endpoint).watch("a");
    watcher.on("event", () => undefined);
    watcher.requestProgress();
    assert.deepEqual(await once(watcher, "progress"), [9]);
  });

  it("tell their end also when their signal was aborted before", async () => {
    const watcher = open("127.0.0.1:1").watch("a", { signal: AbortSignal.abort() });
    await once(watcher, "end");
    await assert.rejects(watcher.created, { code: "CANCELLED" });
    for await (const event of watcher) assert.fail(`unexpected ${event.type}`);
  });

  it("cancel on the server when the iteration is left, and close the call with the last of them", async () => {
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
    await sleep(50);
    assert.deepEqual(requests.at(-1), { case: "cancel", watchId: 0 });
    assert.equal(isCallOver, false);
    second.cancel();
    await sleep(50);
    assert.equal(isCallOver, true);
    for await (const event of second) assert.fail(`unexpected ${event.type}`);
  });

  it("say so when no server answers, and go on trying", async () => {
    const port = await unusedPort();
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
