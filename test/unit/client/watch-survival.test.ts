import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../../src/client/index.ts";
import { encodeRangeResponse } from "../../../src/codec/index.ts";
import { grpcCode } from "../../../src/lib/errors.ts";
import { openClients, Rejection, startFakeServer, stopFakeServers } from "./fake-server.ts";
import { put, respond, scripted, type WatchCall } from "./fake-watch.ts";

const user = { name: "alice", password: "secret" };

/** Gives out the tokens t1, t2, ... */
function authentication(): { readonly logins: () => number; readonly unary: Record<string, () => Buffer> } {
  let logins = 0;
  const authenticate = (): Buffer => {
    logins += 1;
    return Buffer.concat([Buffer.from([0x12, 2]), Buffer.from(`t${logins}`)]);
  };
  return { logins: () => logins, unary: { "Auth/Authenticate": authenticate } };
}

const tokenOf = (call: WatchCall): string => String(call.metadata.get("token")[0]);

describe("A watch goes on", () => {
  const open = openClients(connect);

  it("with another token when the server has forgotten the first, also after it was away for a while", async () => {
    const { logins, unary } = authentication();
    let calls = 0;
    const server = await startFakeServer({
      unary,
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          calls = callNumber;
          const isStale = callNumber > 1 && tokenOf(call) === "t1";
          if (callNumber === 2 || callNumber === 3) {
            call.emit("error", { code: grpcCode.unavailable, details: "starting" });
          } else if (isStale) {
            call.emit("error", { code: grpcCode.unauthenticated, details: "etcdserver: invalid auth token" });
          } else if (request.case === "create") {
            respond(call, 5, { created: true });
            if (callNumber === 1) call.emit("error", { code: grpcCode.unavailable, details: "going down" });
          }
        }),
      },
    });
    const watcher = open({ endpoints: server.endpoint, user }).watch("a");
    await watcher.created;
    await once(watcher, "created");
    assert.deepEqual([calls, logins()], [5, 2]);
  });

  it("when a member cannot say whether it takes it, be it a new one or one that the member had", async () => {
    const cancelReason = "rpc error: code = Unavailable desc = etcdserver: leader changed";
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          if (request.case !== "create") return;
          if (callNumber === 1)
            respond(call, 5, { created: true, canceled: true, watchId: -1, cancelReason });
          else respond(call, 5, { created: true });
          if (callNumber === 2) respond(call, 5, { canceled: true, cancelReason });
          if (callNumber === 3) respond(call, 6, { events: [put("a", 6)] });
        }),
      },
    });
    for await (const event of open({ endpoints: server.endpoint }).watch("a")) {
      assert.equal(event.revision, 6);
      break;
    }
  });

  it("when the token of the call was good for the watches before it and is too old for this one", async () => {
    const { logins, unary } = authentication();
    const server = await startFakeServer({
      unary,
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          if (request.case !== "create") return;
          if (request.request.key === "b" && tokenOf(call) === "t1") {
            const cancelReason = "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";
            respond(call, 5, { watchId: -1, created: true, canceled: true, cancelReason });
          } else respond(call, 5, { created: true, watchId: request.request.key === "b" ? 1 : 0 });
        }),
      },
    });
    const client = open({ endpoints: server.endpoint, user });
    const first = client.watch("a");
    await first.created;
    await Promise.all([client.watch("b").created, once(first, "created")]);
    assert.equal(logins(), 2);
  });

  it("when authentication is switched on, or off and on, while it is open", async () => {
    const { logins, unary } = authentication();
    const server = await startFakeServer({
      unary,
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          if (request.case !== "create") return;
          respond(call, 5, { created: true });
          const text = ["user name is empty", "revision of auth store is old"][callNumber - 1];
          const cancelReason = `rpc error: code = InvalidArgument desc = etcdserver: ${text}`;
          if (text !== undefined) respond(call, 5, { canceled: true, cancelReason });
          else respond(call, 6, { events: [put("a", 6)] });
        }),
      },
    });
    for await (const { revision } of open({ endpoints: server.endpoint, user }).watch("a")) {
      assert.equal(revision, 6);
      break;
    }
    assert.equal(logins(), 3);
  });

  it("not for ever when the server refuses each token", async () => {
    const { unary } = authentication();
    const server = await startFakeServer({
      unary,
      duplex: {
        "Watch/Watch": scripted((request, call) => {
          const cancelReason = "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";
          if (request.case === "create") respond(call, 5, { created: true, canceled: true, cancelReason });
        }),
      },
    });
    await assert.rejects(open({ endpoints: server.endpoint, user }).watch("a").created, {
      code: "UNAUTHENTICATED",
    });
  });

  it("after every end of its call that is no refusal", async () => {
    const codes = [
      "canceled",
      "unknown",
      "deadlineExceeded",
      "resourceExhausted",
      "aborted",
      "internal",
    ] as const;
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          if (request.case !== "create") return;
          respond(call, 5, { created: true });
          const code = codes[callNumber - 1];
          if (code !== undefined) call.emit("error", { code: grpcCode[code], details: "a proxy says no" });
          else respond(call, 6, { events: [put("a", 6)] });
        }),
      },
    });
    for await (const { revision } of open({ endpoints: server.endpoint }).watch("a")) {
      assert.equal(revision, 6);
      break;
    }
  });

  it("on a member that lags behind, for the store has all that the watch has seen", async () => {
    const server = await startReplaced({ clusterId: 1n, revision: 100 });
    const watcher = open({ endpoints: server.endpoint }).watch("a");
    await once(watcher, "disconnected");
    await once(watcher, "created");
    watcher.on("error", (error) => assert.fail(error));
    await sleep(100);
  });

  it("on a member that lags behind, also where a proxy says no to the first question for the store", async () => {
    for (const code of [grpcCode.internal, grpcCode.unknown, grpcCode.canceled]) {
      const server = await startReplaced(
        { clusterId: 1n, revision: 100 },
        new Rejection(code, "a proxy says no"),
      );
      const watcher = open({ endpoints: server.endpoint }).watch("a");
      watcher.on("error", (error) => assert.fail(error));
      for (let calls = 0; calls < 3; calls++) await once(watcher, "created");
      watcher.cancel();
    }
  });
});

/**
 * Breaks the first call at revision 100, and takes the watch again at revision 3. Reads are answered with `header`, the first
 * of them with `refusal` if there is one.
 */
function startReplaced(
  header: { readonly clusterId: bigint; readonly revision: number },
  refusal?: Rejection,
) {
  let reads = 0;
  const headerOf = (revision: number, clusterId: bigint) => ({
    clusterId,
    memberId: 1n,
    revision,
    raftTerm: 1,
  });
  return startFakeServer({
    unary: {
      "KV/Range": () => {
        reads += 1;
        if (reads === 1 && refusal) throw refusal;
        return encodeRangeResponse({
          header: headerOf(header.revision, header.clusterId),
          kvs: [],
          more: false,
          count: 0,
        });
      },
    },
    duplex: {
      "Watch/Watch": scripted((request, call, callNumber) => {
        if (request.case !== "create") return;
        if (callNumber > 1) {
          respond(call, 3, { created: true, header: headerOf(3, header.clusterId) });
          return;
        }
        respond(call, 100, { created: true });
        setTimeout(() => call.emit("error", { code: grpcCode.unavailable, details: "going down" }), 20);
      }),
    },
  });
}

describe("A watch ends with a word", () => {
  afterEach(stopFakeServers);

  it("when the store was replaced by an empty one, or by that of another cluster", async () => {
    for (const [header, message] of [
      [
        { clusterId: 1n, revision: 3 },
        "the store was replaced: it is at revision 3, and this watch has seen 100",
      ],
      [{ clusterId: 2n, revision: 500 }, "the endpoint belongs to another cluster than before"],
    ] as const) {
      const server = await startReplaced(header);
      const client = connect(server.endpoint);
      await assert.rejects(
        async () => {
          for await (const event of client.watch("a")) assert.fail(`unexpected ${event.type}`);
        },
        { code: "DATA_LOSS", message },
      );
      client.close();
    }
  });

  it("when the server does not know the token and there is no user to ask another for", async () => {
    const refusal = new Rejection(grpcCode.invalidArgument, "etcdserver: user name is empty");
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": (call) => call.emit("error", { code: refusal.code, details: refusal.message }),
      },
    });
    const client = connect(server.endpoint);
    await assert.rejects(client.watch("a").created, { message: refusal.message });
    client.close();
  });
});
