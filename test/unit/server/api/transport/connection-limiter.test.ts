import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientHttp2Session, connect as connectHttp2 } from "node:http2";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { createGrpcServer } from "../../../../../src/server/api/grpc/index.ts";
import {
  ConnectionLimiter,
  clientConnectionsMax,
  metricsConnectionsMax,
} from "../../../../../src/server/api/transport/connection-limiter.ts";
import type { MethodTable } from "../../../../../src/server/api/transport/transport.ts";
import { transportOptions } from "../../../../contract/transport-fixture.ts";
import { settleIo } from "../../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";

describe("ConnectionLimiter", () => {
  const warnings: string[] = [];
  const log = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  let limiter: ConnectionLimiter;
  let server: Server;
  let served: Socket[];
  const clients: Socket[] = [];

  beforeEach(async () => {
    warnings.length = 0;
    served = [];
    limiter = new ConnectionLimiter(4, new SystemClock(), log);
    server = createServer((socket) => {
      served.push(socket.on("error", () => {}));
      socket.on("data", (bytes) => socket.write(bytes));
    });
    limiter.attach(server);
    await listenOnLoopback(server);
  });
  afterEach(() => {
    for (const client of clients.splice(0)) client.destroy();
    server.close();
  });

  /**
   * Connects, optionally sends some text, and resolves once the server has accepted or rejected the
   * connection.
   */
  const open = async (says = ""): Promise<Socket> => {
    const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
    clients.push(client.on("error", () => {}));
    await once(client, "connect");
    if (says !== "") {
      client.write(says);
      await Promise.race([once(client, "data"), once(client, "close")]);
    } else await settleIo();
    return client;
  };

  it("replaces the oldest connection that has sent nothing when the limit is reached", async () => {
    const speaks = await open("a");
    const silent = [await open(), await open(), await open()];
    const late = await open("b");
    await settleIo();
    assert.deepEqual(
      [speaks, ...silent, late].map((client) => client.closed),
      [false, true, false, false, false],
    );
    await open("c");
    await open("d");
    assert.equal(warnings.length, 1);
  });

  it("rejects a new connection at the limit if every open connection has sent data, and asks the servers to close idle ones", async () => {
    let reclaims = 0;
    limiter.onFull(() => {
      reclaims++;
      served[0]?.destroy();
    });
    for (const word of ["a", "b", "c", "d"]) await open(word);
    const rejected = await open("e");
    await settleIo();
    assert.ok(rejected.closed);
    assert.equal(served.length, 4);
    assert.equal(reclaims, 1);
    assert.equal((await open("f")).closed, false);
    assert.equal((await open("g")).closed, true);
    assert.equal(reclaims, 1, "reclaiming must run at most once per second");
  });

  it("makes the gRPC server close idle connections, but not those with an open call", async () => {
    const clock = new SystemClock();
    const small = new ConnectionLimiter(3, clock, log);
    const methods: MethodTable = new Map([["/a.B/Wait", { kind: "duplex", handle: () => {} }]]);
    const transport = createGrpcServer(methods, { ...transportOptions, connectionLimiter: small });
    const port = await transport.listen();
    const sessions: ClientHttp2Session[] = [];
    const session = async (): Promise<ClientHttp2Session> => {
      const opened = connectHttp2(`http://127.0.0.1:${port}`);
      sessions.push(opened.on("error", () => {}));
      await Promise.race([once(opened, "remoteSettings"), once(opened, "close")]);
      return opened;
    };
    const waits = await session();
    const head = { ":method": "POST", ":path": "/a.B/Wait", "content-type": "application/grpc" };
    waits.request(head).on("error", () => {});
    const idle = [await session(), await session()];
    await settleIo();
    const rejected = await session();
    if (idle[0]?.closed === false) await once(idle[0], "close");
    await settleIo();
    const late = await session();
    assert.deepEqual(
      [waits, rejected, late].map((each) => each.closed),
      [false, true, false],
    );
    for (const each of sessions) each.destroy();
    await transport.close(0);
  });

  it("lowers the connection limit of the metrics listeners if the process has few file descriptors", () => {
    assert.equal(metricsConnectionsMax(Number.POSITIVE_INFINITY), limits.metricsConnectionsMax);
    assert.equal(metricsConnectionsMax(256), 32);
  });

  it("reserves some file descriptors (descriptorsReserved) for uses other than client connections, but never more than half", () => {
    assert.equal(clientConnectionsMax(20_000), 20_000 - limits.descriptorsReserved);
    assert.equal(clientConnectionsMax(256), 128);
    assert.equal(clientConnectionsMax(Number.POSITIVE_INFINITY), Number.POSITIVE_INFINITY);
  });
});
