import assert from "node:assert/strict";
import { promises as dns } from "node:dns";
import { once } from "node:events";
import { createServer, connect as dial, type Server, type Socket } from "node:net";
import { mock } from "node:test";
import { type ConnectOptions, type MetaStoreClient, op } from "../../../../src/client/index.ts";
import {
  encodeLeaseKeepAliveResponse,
  encodePutResponse,
  encodeRangeResponse,
} from "../../../../src/codec/index.ts";
import { errorTable } from "../../../../src/lib/errors.ts";
import { settleIo, until } from "../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../support/harness/ports.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, Rejection, startFakeServer, type UnaryScript } from "../fake-server.ts";
import { respond, scripted, type WatchCall } from "../fake-watch.ts";

const header = { clusterId: 1n, memberId: 2n, revision: 7, raftTerm: 3 };
const emptyRange = encodeRangeResponse({ header, kvs: [], more: false, count: 0 });
const putDone = encodePutResponse({ header, prevKv: undefined });
const renewed = encodeLeaseKeepAliveResponse({ header, id: 7n, ttl: 9 });
const never = (): Promise<Buffer> => new Promise(() => undefined);
const { noLeader, learner } = errorTable;

/** A member that is `"unaware"` has been partitioned, but still believes that it has a leader. */
type State = "healthy" | "leaderless" | "unaware" | "learner";

/** Starts a scripted member whose `state` the test can change. */
async function startMember(state: State) {
  const member = { state, port: 0, puts: 0, renewals: 0, held: 0 };
  const rejectionOf = ({ metadata }: Pick<WatchCall, "metadata">) => {
    if (member.state === "learner") return learner;
    return member.state === "leaderless" && metadata.get("hasleader")[0] === "true" ? noLeader : undefined;
  };
  const unary =
    (serve: () => Buffer): UnaryScript =>
    (_, call) => {
      const rejection = rejectionOf(call);
      if (rejection !== undefined) throw new Rejection(rejection.grpc, rejection.text);
      if (member.state === "healthy") return serve();
      member.held += 1;
      return never();
    };
  const duplex = (serve: (call: WatchCall) => void) => (call: WatchCall) => {
    call.on("error", () => undefined);
    const rejection = rejectionOf(call);
    if (rejection === undefined) serve(call);
    else call.emit("error", { code: rejection.grpc, details: rejection.text });
  };
  const server = await startFakeServer({
    unary: {
      "Auth/Authenticate": unary(() => Buffer.from([0x12, 1, 0x74])),
      "KV/Range": unary(() => emptyRange),
      "KV/Put": unary(() => {
        member.puts += 1;
        return putDone;
      }),
    },
    duplex: {
      "Watch/Watch": duplex(scripted((_, call) => respond(call, 7, { created: true }))),
      "Lease/LeaseKeepAlive": duplex((call) =>
        call.on("data", () => {
          member.renewals += 1;
          if (member.state === "healthy") call.write(renewed);
        }),
      ),
    },
  });
  member.port = server.port;
  return member;
}

describe("The client's availability", () => {
  const openWith = openClients();
  const open = (options: ConnectOptions) => openWith({ timeoutMs: 600_000, ...options }, clock);
  const forwarders: Server[] = [];
  const sockets = new Set<Socket>();
  let clock: TestClock;
  beforeEach(() => {
    clock = new TestClock();
  });
  afterEach(() => {
    mock.restoreAll();
    for (const server of forwarders.splice(0)) server.close();
    for (const socket of sockets) socket.destroy();
    sockets.clear();
  });

  /** Creates a server that forwards each connection to the port that `choose` returns, or leaves it unanswered. */
  function forwarder(choose: () => number | undefined): Server {
    const server = createServer((client) => {
      sockets.add(client.on("error", () => undefined).on("close", () => sockets.delete(client)));
      const port = choose();
      if (port === undefined) return void client.resume();
      const upstream = dial(port, "127.0.0.1").on("error", () => undefined);
      client.on("close", () => upstream.destroy());
      client.pipe(upstream).pipe(client);
    });
    forwarders.push(server);
    return server;
  }

  /** Starts a load balancer that uses `ports` in turn, and returns its address. */
  async function balance(...ports: (number | undefined)[]): Promise<string> {
    let count = 0;
    return `127.0.0.1:${await listenOnLoopback(forwarder(() => ports[count++ % ports.length]))}`;
  }

  /** Gives each port a loopback address, and returns a host name that resolves to `records`. */
  async function name(context: Mocha.Context, ports: (number | undefined)[], records = [1, 2]) {
    // Other systems have only 127.0.0.1 as a loopback address.
    skipIf(context, process.platform !== "linux" && "requires Linux");
    const port = await listenOnLoopback(forwarder(() => ports[0]));
    await once(forwarder(() => ports[1]).listen(port, "127.0.0.2"), "listening");
    mock.method(dns, "lookup", async () => records.map((n) => ({ address: `127.0.0.${n}`, family: 4 })));
    return `members.example:${port}`;
  }

  const user = { name: "alice", password: "secret" };
  const tryEverything = async (endpoints: string): Promise<void> => {
    const uses: ((client: MetaStoreClient) => Promise<unknown>)[] = [
      (client) => client.get("a"),
      (client) => client.kv.put("a", "1"),
      (client) => client.watch("a").created,
      (client) => client.leases.keepAliveOnce(7n),
    ];
    // The clients run one after another, so that each of them starts on the first member.
    for (const use of uses) await clock.advanceUntil(use(open({ endpoints })));
    await clock.advanceUntil(open({ endpoints, user }).get("a"));
  };

  for (const state of ["leaderless", "learner"] as const) {
    for (const kind of ["a list", "a load balancer", "a host name"] as const) {
      it(`moves calls, streams and authentication off a ${state} member that it reaches through ${kind}`, async function () {
        const [bad, good] = [await startMember(state), await startMember("healthy")];
        if (kind === "a list") await tryEverything(`127.0.0.1:${bad.port},127.0.0.1:${good.port}`);
        else if (kind === "a host name") await tryEverything(await name(this, [bad.port, good.port]));
        else await tryEverything(await balance(bad.port, good.port));
        assert.deepEqual([bad.held, good.puts], [0, 1]);
      });
    }
  }

  it("keeps retrying a watch and a write until the learner at its only address is promoted", async () => {
    const member = await startMember("learner");
    const client = open({ endpoints: `127.0.0.1:${member.port}` });
    const watcher = client.watch("a");
    const errors: unknown[] = [];
    watcher.on("disconnected", ({ code, etcdCode }) => {
      if (errors.push([code, etcdCode]) === 10) member.state = "healthy";
    });
    await clock.advanceUntil(Promise.all([watcher.created, client.kv.put("a", "1")]));
    assert.deepEqual([errors[0], member.puts], [["UNAVAILABLE", "learner"], 1]);
  });

  for (const [kind, count, delayMs] of [
    ["one address", 1, 1_000],
    ["a list", 2, 500],
  ] as const) {
    it(`starts a parallel handshake with ${kind} only when the first has stopped making progress`, async () => {
      const endpoints = await Promise.all(Array.from({ length: count }, () => balance(undefined)));
      open({ endpoints, connectTimeoutMs: 600_000 })
        .get("a")
        .catch(() => undefined);
      const socket = await until(() => [...sockets][0]);
      // These bytes are the start of an HTTP/2 SETTINGS frame.
      for (const byte of [0, 0, 0, 4]) {
        socket.write(Buffer.of(byte));
        await settleIo();
        clock.advance(delayMs);
      }
      await settleIo();
      assert.equal(sockets.size, 1);
      clock.advance(delayMs);
      await until(() => sockets.size > 1);
    });
  }

  it("loses only one write if a firewall has dropped the connections to all members", async () => {
    const member = await startMember("healthy");
    const client = open({ endpoints: [await balance(member.port), await balance(member.port)] });
    await client.maintenance.endpointStatus();
    for (const socket of sockets) socket.unpipe().resume();
    await assert.rejects(clock.advanceUntil(client.kv.put("a", "1")), { reason: "connectionSilent" });
    await clock.advanceUntil(client.kv.put("a", "2"));
    assert.equal(member.puts, 1);
  });

  it("connects again in parallel if a load balancer passes a connection to a paused member", async () => {
    const put = open({ endpoints: await balance(undefined, (await startMember("healthy")).port) }).kv.put(
      "a",
      "1",
    );
    await until(() => sockets.size === 1);
    clock.advance(1_000);
    await put;
    await until(() => sockets.size === 1, "the first connection is closed");
  });

  it("reaches a healthy member within 4 s if a load balancer passes three connections to a paused one", async () => {
    const { port } = await startMember("healthy");
    const endpoints = await balance(undefined, undefined, undefined, port);
    const put = open({ endpoints, connectTimeoutMs: 600_000 }).kv.put("a", "1");
    for (const [index, delayMs] of [1_000, 1_000, 2_000].entries()) {
      await until(() => sockets.size === index + 1);
      clock.advance(delayMs);
    }
    await put;
  });

  it("connects less and less often to a server that stays silent, which may be overloaded", async () => {
    let connections = 0;
    const port = await listenOnLoopback(forwarder(() => void ++connections));
    const { kv } = open({ endpoints: `127.0.0.1:${port}`, connectTimeoutMs: 600_000 });
    kv.range("a").catch(() => undefined);
    await until(() => connections === 1);
    await clock.advanceInSteps(15_000, 500);
    assert.ok(connections <= 6, `${connections} connections`);
  });

  it("uses a host name's new address while connecting to the old one hangs", async function () {
    const records = [1];
    const endpoints = await name(this, [undefined, (await startMember("healthy")).port], records);
    const put = open({ endpoints }).kv.put("a", "1");
    await until(() => sockets.size === 1);
    records[0] = 2;
    clock.advance(1_000);
    await put;
  });

  it("reconnects to a host name's known addresses while lookups hang", async function () {
    const bad = await startMember("healthy");
    const { kv } = open({ endpoints: await name(this, [bad.port, (await startMember("healthy")).port]) });
    await kv.range("a");
    mock.method(dns, "lookup", never);
    clock.advance(1_000);
    bad.state = "leaderless";
    await clock.advanceUntil(kv.range("a"));
  });

  it("repeats a read on a new connection to its only address if the member has not noticed its partition", async () => {
    const bad = await startMember("unaware");
    const read = open({ endpoints: await balance(bad.port, (await startMember("healthy")).port) }).get("a");
    await until(() => bad.held === 1);
    clock.advance(300_000);
    await clock.advanceUntil(read);
  });

  it("renews a lease on a new connection to its only address if a renewal is overdue", async () => {
    const [bad, good] = [await startMember("healthy"), await startMember("healthy")];
    const keepAlive = open({ endpoints: await balance(bad.port, good.port) }).leases.keepAlive(7n);
    await once(keepAlive, "renewed");
    bad.state = "unaware";
    clock.advance(3_000);
    await until(() => bad.renewals === 2);
    clock.advance(3_000);
    await settleIo();
    clock.advance(50);
    await once(keepAlive, "renewed");
    await until(() => sockets.size === 1, "the old connection is closed");
  });

  it("keeps renewing a lease on a slow connection while no new connection can be established", async () => {
    let renewals = 0;
    let stream: WatchCall;
    const { port } = await startFakeServer({
      duplex: {
        "Lease/LeaseKeepAlive": (call) => {
          stream = call.on("error", () => undefined).on("data", () => renewals++);
        },
      },
    });
    const endpoints = await balance(port, ...Array(50).fill(undefined));
    const keepAlive = open({ endpoints }).leases.keepAlive(7n);
    // Each response arrives just after its renewal has become overdue.
    for (let round = 1; round <= 4; round++) {
      await until(() => renewals >= round);
      clock.advance(3_100);
      stream!.write(renewed);
      await once(keepAlive, "renewed");
    }
    assert.equal(keepAlive.signal.aborted, false);
  });

  it("lets a write in flight finish when it replaces the connection", async () => {
    const response = Promise.withResolvers<Buffer>();
    let isReceived = false;
    const { port } = await startFakeServer({
      unary: {
        "KV/Put": () => {
          isReceived = true;
          return response.promise;
        },
        "KV/Range": () => Promise.reject(new Rejection(noLeader.grpc, noLeader.text)),
      },
    });
    const { kv } = open({ endpoints: await balance(port, (await startMember("healthy")).port) });
    const write = kv.put("a", "1");
    await until(() => isReceived);
    await clock.advanceUntil(kv.range("a"));
    response.resolve(putDone);
    await write;
    await until(() => sockets.size === 1, "the old connection is closed");
  });

  it("opens at most four connections per second while many calls wait for a leader", async () => {
    const member = await startMember("leaderless");
    let connections = 0;
    const port = await listenOnLoopback(forwarder(() => ++connections && member.port));
    const { kv } = open({ endpoints: `127.0.0.1:${port}`, maxRetryRounds: 1 });
    const writes = Promise.all(Array.from({ length: 10 }, () => kv.put("a", "1")));
    await clock.advanceInSteps(500, 20);
    assert.ok(connections <= 4, `${connections} connections`);
    member.state = "healthy";
    await clock.advanceUntil(writes);
    assert.equal(member.puts, 10);
  });

  it('reports "no leader" and that nothing was applied if no member has a leader until the deadline', async () => {
    const endpoints = [`127.0.0.1:${(await startMember("leaderless")).port}`, "127.0.0.1:1"];
    const errors: unknown[] = [];
    const write = open({ endpoints, maxRetryRounds: 1, onEvent: ({ type }) => errors.push(type) }).kv.put(
      "a",
      "1",
    );
    const failed = assert.rejects(write, {
      etcdCode: "noLeader",
      outcome: "not-applied",
      endpoint: endpoints[0],
    });
    await until(() => errors.includes("unreachable"));
    await settleIo();
    clock.advance(600_000);
    await failed;
  });

  it("requires a leader for every call except those that a member can serve without one", async () => {
    let isRequired: boolean | undefined;
    const record: UnaryScript = (_, call) => {
      isRequired = call.metadata.get("hasleader")[0] === "true";
      return Buffer.alloc(0);
    };
    const paths = ["KV/Range", "KV/Txn", "Maintenance/Status", "Cluster/MemberList", "Lease/LeaseGrant"];
    const { endpoint } = await startFakeServer({
      unary: Object.fromEntries(paths.map((path) => [path, record])),
    });
    const client = open({ endpoints: endpoint });
    const { kv, maintenance, cluster, leases } = client;
    const serializable = { serializable: true };
    for (const [call, expected] of [
      [() => kv.range("a"), true],
      [() => kv.range("a", serializable), false],
      [() => client.txn({ then: [op.get("a", serializable)], else: [op.put("a", "1")] }), true],
      [() => client.txn({ then: [op.get("a", serializable)] }), false],
      [() => cluster.memberList(), true],
      [() => cluster.memberList(serializable), false],
      [() => leases.grant(5), true],
      [() => maintenance.status(), false],
    ] as const) {
      await call();
      assert.equal(isRequired, expected, `${call}`);
    }
  });

  it('does not repeat a promotion that fails with "no leader", because etcd may have forwarded it', async () => {
    const reject = () => Promise.reject(new Rejection(noLeader.grpc, noLeader.text));
    const { endpoint } = await startFakeServer({ unary: { "Cluster/MemberPromote": reject } });
    await assert.rejects(open({ endpoints: endpoint }).cluster.memberPromote(1n), { outcome: "unknown" });
  });
});
