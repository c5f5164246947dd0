import assert from "node:assert/strict";
import { once } from "node:events";
import { Readable } from "node:stream";
import { connect, type MetaStoreClient, type Watcher } from "../../../../src/client/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import { startFakeServer, stopFakeServers } from "../fake-server.ts";
import { put, respond, scripted, type WatchCall } from "../fake-watch.ts";
import { uncaughtBy } from "../uncaught.ts";

/** A client and a fake server through which a test sends events to the watch on a given key. */
interface Feed {
  readonly client: MetaStoreClient;
  send(key: string, ...revisions: number[]): void;
  /** The key and start revision of every watch that was created, including cancelled ones. */
  readonly created: [key: string, startRevision: number][];
  /** The keys of the watches that the client has cancelled. */
  readonly cancelled: string[];
}

async function startFeed(valueBytes = 1): Promise<Feed> {
  const ids = new Map<string, number>();
  const created: Feed["created"] = [];
  const cancelled: string[] = [];
  let call: WatchCall | undefined;
  let latest = 10;
  const server = await startFakeServer({
    duplex: {
      "Watch/Watch": scripted((request, on) => {
        call = on;
        if (request.case === "cancel") {
          const [key] = [...ids].find(([, id]) => id === request.watchId)!;
          ids.delete(key);
          cancelled.push(key);
        }
        if (request.case !== "create") return;
        created.push([request.request.key, request.request.startRevision]);
        ids.set(request.request.key, created.length);
        respond(on, latest, { created: true, watchId: created.length });
      }),
    },
  });
  const value = fromUtf8("x".repeat(valueBytes));
  return {
    client: connect(server.endpoint),
    created,
    cancelled,
    send: (key, ...revisions) => {
      latest = Math.max(latest, ...revisions);
      const watchId = ids.get(key);
      if (watchId === undefined) return;
      const events = revisions.map((revision) => {
        const event = put(key, revision);
        event.kv.value = value;
        return event;
      });
      respond(call!, revisions.at(-1)!, { watchId, events });
    },
  };
}

async function take(watcher: Watcher, count: number): Promise<number[]> {
  const revisions: number[] = [];
  const iterator = watcher[Symbol.asyncIterator]();
  while (revisions.length < count) revisions.push((await iterator.next()).value!.revision);
  return revisions;
}

describe("Watcher", () => {
  let feed: Feed;
  beforeEach(async () => {
    feed = await startFeed();
  });
  afterEach(() => {
    feed.client.destroy();
    stopFakeServers();
  });

  it("buffers events for a listener that is added later", async () => {
    const watcher = feed.client.watch("a");
    await watcher.created;
    feed.send("a", 11, 12);
    await settleIo();
    const revisions: number[] = [];
    watcher.on("event", ({ revision }) => revisions.push(revision));
    feed.send("a", 13);
    await settleIo();
    assert.deepEqual(revisions, [11, 12, 13]);
  });

  it("can be closed while an iterator or a Readable is waiting for an event", async () => {
    const quiet = feed.client.watch("a");
    const iterator = quiet[Symbol.asyncIterator]();
    const next = iterator.next();
    await iterator.return!();
    assert.deepEqual(await next, { done: true, value: undefined });
    const stream = Readable.from(feed.client.watch("b"));
    stream.resume();
    await settleIo();
    stream.destroy();
    await once(stream, "close");
  });

  it("delivers each event to exactly one of several iterators", async () => {
    const watcher = feed.client.watch("a");
    await watcher.created;
    const both = Promise.all([take(watcher, 2), take(watcher, 2)]);
    feed.send("a", 11, 12, 13, 14);
    assert.deepEqual((await both).flat().sort(), [11, 12, 13, 14]);
  });

  it("raises a listener's exception as an uncaught exception, and continues other listeners and watches", async () => {
    const bad = feed.client.watch("a");
    const good = feed.client.watch("b");
    const seen: string[] = [];
    bad.on("event", ({ revision }) => {
      if (revision === 11) throw new Error("a bug in a listener");
    });
    bad.on("event", ({ revision }) => seen.push(`a${revision}`));
    good.on("event", ({ revision }) => seen.push(`b${revision}`));
    await good.created;
    const uncaught = await uncaughtBy(async () => {
      feed.send("a", 11, 12);
      feed.send("b", 13);
      await settleIo();
    });
    assert.deepEqual(uncaught.map(String), ["Error: a bug in a listener"]);
    assert.deepEqual(seen, ["a11", "a12", "b13"]);
  });

  it("raises a failure as an uncaught exception if there is an event listener but no error listener", async () => {
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          if (request.case !== "create") return;
          respond(call, 9, { created: true });
          respond(call, 9, { canceled: true, compactRevision: 7 });
        }),
      },
    });
    const client = connect(server.endpoint);
    const uncaught = await uncaughtBy(async () => {
      client.watch("a").on("event", () => undefined);
      const late = client.watch("b");
      await late.created;
      await settleIo();
      late.on("event", () => undefined);
      await settleIo();
    });
    assert.deepEqual(
      uncaught.map((error) => (error as Error).name),
      ["CompactedError", "CompactedError"],
    );
    client.destroy();
  });

  it("emits no further event after a listener has cancelled it", async () => {
    const watcher = feed.client.watch("a");
    const revisions: number[] = [];
    watcher.on("event", ({ revision }) => {
      revisions.push(revision);
      watcher.cancel();
    });
    await watcher.created;
    feed.send("a", 11, 12);
    await settleIo();
    assert.deepEqual(revisions, [11]);
  });
});

describe("Watcher backpressure", () => {
  afterEach(stopFakeServers);

  it("pauses the watch of a slow consumer without delaying other watches or losing events", async () => {
    const feed = await startFeed(1_000_000);
    const slow = feed.client.watch("slow");
    const quick = feed.client.watch("quick");
    await quick.created;
    const last = 60;
    for (let revision = 11; revision <= last; revision++) {
      feed.send("slow", revision);
      await settleIo();
    }
    await until(() => feed.cancelled.length > 0);
    assert.deepEqual(feed.cancelled, ["slow"]);
    feed.send("quick", 100);
    assert.deepEqual(await take(quick, 1), [100]);
    // When the buffer has drained, the watch is recreated at its resume revision, and the server sends the
    // later events again.
    slow.on("created", () => {
      const start = feed.created.at(-1)![1];
      assert.ok(start > 20, `recreated from revision ${start}`);
      for (let revision = start; revision <= last; revision++) feed.send("slow", revision);
    });
    assert.deepEqual(
      await take(slow, last - 10),
      Array.from({ length: last - 10 }, (_, index) => 11 + index),
    );
    feed.client.destroy();
  });

  it("lets an event listener switch the client to other endpoints while too many watch events are buffered", async () => {
    const [feed, other] = [await startFeed(1_000_000), await startFeed()];
    const watcher = feed.client.watch("a");
    await watcher.created;
    const uncaught = await uncaughtBy(async () => {
      watcher.once("event", () => feed.client.setEndpoints(other.client.endpoints));
      feed.send("a", ...Array.from({ length: 20 }, (_, index) => 11 + index));
      assert.equal((await take(watcher, 19)).at(-1), 30);
      await once(watcher, "created");
    });
    assert.deepEqual(uncaught, []);
    assert.deepEqual(other.created, [["a", 31]]);
    feed.client.destroy();
    other.client.destroy();
  });

  it("delivers the fully received revisions if the watch is paused in the middle of a large fragmented response", async () => {
    const starts: number[] = [];
    const hasEnough = Promise.withResolvers<void>();
    const value = fromUtf8("x".repeat(1_000_000));
    const large = (revision: number) => {
      const event = put("a", revision);
      event.kv.value = value;
      return event;
    };
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          if (request.case === "cancel") hasEnough.resolve();
          if (request.case !== "create") return;
          starts.push(request.request.startRevision);
          respond(call, 100, { created: true, watchId: starts.length });
          if (starts.length > 1) return;
          // The fragments end in the middle of revisions 12, 14, 16, and so on.
          for (let part = 0; part < 20; part++) {
            const revision = 12 + 2 * part;
            const events = [large(revision - 2), large(revision - 1), large(revision)];
            respond(call, 100, { watchId: 1, fragment: part < 19, events });
          }
        }),
      },
    });
    const client = connect(server.endpoint);
    const watcher = client.watch("a", { startRevision: 10 });
    await watcher.created;
    await hasEnough.promise;
    const taken: number[] = [];
    while (starts.length === 1) {
      taken.push(...(await take(watcher, 1)));
      await settleIo();
    }
    assert.deepEqual(taken.slice(0, 8), [10, 11, 12, 12, 13, 14, 14, 15]);
    assert.ok(starts[1]! > 18 && starts[1]! < 30, `recreated from revision ${starts[1]}`);
    client.destroy();
  });
});
