import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "../../../../src/client/index.ts";
import { encodeRangeResponse } from "../../../../src/codec/index.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { settleIo } from "../../../support/harness/polling.ts";
import { openClients, Rejection, startFakeServer, stopFakeServers } from "../fake-server.ts";
import { put, respond, scripted, type WatchCall } from "../fake-watch.ts";

const user = { name: "alice", password: "secret" };

/** Returns an Authenticate handler that issues the tokens t1, t2, and so on. */
function authentication(): { readonly logins: () => number; readonly unary: Record<string, () => Buffer> } {
  let logins = 0;
  const authenticate = (): Buffer => {
    logins += 1;
    return Buffer.concat([Buffer.from([0x12, 2]), Buffer.from(`t${logins}`)]);
  };
  return { logins: () => logins, unary: { "Auth/Authenticate": authenticate } };
}

const tokenOf = (call: WatchCall): string => String(call.metadata.get("token")[0]);

describe("Recovery of a client's watch", () => {
  const open = openClients(connect);

  it("authenticates again if the server rejects the old auth token after an outage", async () => {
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

  it("retries a new or existing watch that the server cancels with UNAVAILABLE", async () => {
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

  it("authenticates again if the server rejects the token for a new watch after accepting it for an earlier one", async () => {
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

  it("authenticates again and continues if the server cancels the watch because the user name is empty or the auth revision is old", async () => {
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

  it("fails with UNAUTHENTICATED instead of retrying forever if every token is rejected", async () => {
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

  it("resumes after the call ends with a status that a proxy may cause, such as CANCELLED, UNKNOWN or INTERNAL", async () => {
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
          if (code !== undefined) call.emit("error", { code: grpcCode[code], details: "proxy error" });
          else respond(call, 6, { events: [put("a", 6)] });
        }),
      },
    });
    for await (const { revision } of open({ endpoints: server.endpoint }).watch("a")) {
      assert.equal(revision, 6);
      break;
    }
  });

  it("continues without an error after reconnecting to a member that merely lags behind the cluster", async () => {
    const server = await startReplaced({ clusterId: 1n, revision: 100 });
    const watcher = open({ endpoints: server.endpoint }).watch("a");
    await once(watcher, "disconnected");
    await once(watcher, "created");
    watcher.on("error", (error) => assert.fail(error));
    await settleIo();
  });

  it("cancels the read that checks the cluster's revision when the watch is cancelled", async () => {
    const cancelled = Promise.withResolvers<void>();
    const { endpoint } = await startFakeServer({
      unary: {
        "KV/Range": (_, call) => {
          call.once("cancelled", () => cancelled.resolve());
          watcher.cancel();
          return new Promise(() => undefined);
        },
      },
      duplex: {
        "Watch/Watch": scripted((request, call, callNumber) => {
          if (request.case === "create") respond(call, callNumber === 1 ? 100 : 3, { created: true });
          if (callNumber === 1) call.end();
        }),
      },
    });
    const watcher = open({ endpoints: endpoint, timeoutMs: 600_000 }).watch("a");
    await cancelled.promise;
  });

  it("continues after reconnecting to a lagging member, even if the request that checks the cluster's revision fails once", async () => {
    for (const code of [grpcCode.internal, grpcCode.unknown, grpcCode.canceled]) {
      const server = await startReplaced(
        { clusterId: 1n, revision: 100 },
        new Rejection(code, "proxy error"),
      );
      const watcher = open({ endpoints: server.endpoint }).watch("a");
      watcher.on("error", (error) => assert.fail(error));
      for (let calls = 0; calls < 3; calls++) await once(watcher, "created");
      watcher.cancel();
    }
  });
});

/**
 * Starts a server that breaks the first watch call at revision 100 and recreates the watch at revision 3.
 * Reads return `header`, except that the first read fails with `rejection` if it is given.
 */
function startReplaced(
  header: { readonly clusterId: bigint; readonly revision: number },
  rejection?: Rejection,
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
        if (reads === 1 && rejection) throw rejection;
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
        void settleIo().then(() => call.emit("error", { code: grpcCode.unavailable, details: "going down" }));
      }),
    },
  });
}

describe("Failure of a client's watch", () => {
  afterEach(stopFakeServers);

  it("reports a CompactedError if the store was replaced by an empty one or belongs to another cluster", async () => {
    for (const [header, evidence] of [
      [{ clusterId: 1n, revision: 3 }, "its revision is 3, but this watch has already seen revision 100"],
      [{ clusterId: 2n, revision: 500 }, "its ID is 2 instead of 1"],
    ] as const) {
      const server = await startReplaced(header);
      const client = connect(server.endpoint);
      await assert.rejects(
        async () => {
          for await (const event of client.watch("a")) assert.fail(`unexpected ${event.type}`);
        },
        {
          name: "CompactedError",
          isNewTimeline: true,
          message: `the cluster was restored or replaced: ${evidence}; read the current state again`,
        },
      );
      client.destroy();
    }
  });

  it("reports the server's error if authentication is required and the client has no user", async () => {
    const rejection = new Rejection(grpcCode.invalidArgument, "etcdserver: user name is empty");
    const server = await startFakeServer({
      duplex: {
        "Watch/Watch": (call) => call.emit("error", { code: rejection.code, details: rejection.message }),
      },
    });
    const client = connect(server.endpoint);
    await assert.rejects(client.watch("a").created, { message: rejection.message });
    client.destroy();
  });
});
