import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { type GatewayTarget, TcpGateway } from "../../../../src/cli/proxy/tcp-gateway.ts";
import { createDeferred } from "../../../../src/lib/async/deferred.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { freePort, freePorts } from "../../../support/harness/ports.ts";

const host = "127.0.0.1";

/**
 * Starts a server that reads each connection to its end, then responds with its name and the received text.
 */
async function startEchoServer(name: string, port: number): Promise<Server> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    let received = "";
    socket.on("data", (chunk) => {
      received += chunk;
    });
    socket.on("end", () => socket.end(`${name}:${received}`));
  });
  server.listen(port, host);
  await once(server, "listening");
  return server;
}

async function send(port: number, text: string): Promise<string> {
  const socket = connect({ host, port });
  socket.end(text);
  let response = "";
  for await (const chunk of socket) response += chunk;
  return response;
}

describe("TcpGateway", () => {
  it("skips a server that is down, but tries it again when no other server is left", async () => {
    const [a = 0, b = 0] = await freePorts(2);
    const unavailable: GatewayTarget[] = [];
    const targets = [a, b].map((port) => ({ host, port }));
    const gateway = new TcpGateway({
      log: silentLogger,
      targets,
      retryMs: 60_000,
      onUnavailable: (target) => unavailable.push(target),
    });
    const port = await gateway.listen(host, 0);
    const servers = [await startEchoServer("a", a)];
    try {
      const responses = [
        await send(port, "1"),
        await send(port, "2"),
        await send(port, "3"),
        await send(port, "4"),
      ];
      assert.deepEqual(responses, ["a:1", "a:2", "a:3", "a:4"]);
      assert.deepEqual(unavailable, [targets[1]]);
      servers.push(await startEchoServer("b", b));
      servers[0]?.close();
      assert.equal(await send(port, "5"), "b:5");
      assert.equal(await send(port, "6"), "b:6");
    } finally {
      gateway.close();
      for (const server of servers) server.close();
    }
  });

  describe("with members that accept a connection but are slow to respond", () => {
    const greetingTimeoutMs = 50;
    const open: { close(): unknown }[] = [];
    const unavailable: GatewayTarget[] = [];
    afterEach(() => {
      for (const each of open.splice(0)) each.close();
      unavailable.length = 0;
    });

    async function member(port: number, onGreeting: (socket: Socket, data: Buffer) => void): Promise<void> {
      const server = createServer((socket) =>
        socket.on("error", () => {}).on("data", (data) => onGreeting(socket, data)),
      );
      open.push(server.listen(port, host));
      await once(server, "listening");
    }

    function gatewayTo(ports: readonly number[], retryMs: number): Promise<number> {
      const targets = ports.map((port) => ({ host, port }));
      const gateway = new TcpGateway({
        log: silentLogger,
        targets,
        retryMs,
        greetingTimeoutMs,
        onUnavailable: (target) => unavailable.push(target),
      });
      open.push(gateway);
      return gateway.listen(host, 0);
    }

    async function greet(
      port: number,
      greeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\na write",
    ): Promise<string> {
      const client = connect({ host, port });
      client.write(greeting);
      return (await client.toArray()).join("");
    }

    for (const [protocol, greeting] of [
      ["HTTP/2", undefined],
      ["TLS", "\x16hello"],
    ] as const) {
      it(`disconnects a ${protocol} client that is waiting for a slow member as soon as another member becomes reachable`, async () => {
        const [a = 0, b = 0] = await freePorts(2);
        const held = createDeferred<void>();
        await member(b, () => held.resolve());
        const port = await gatewayTo([a, b], 60_000);
        const first = greet(port, greeting);
        await held.promise;
        let received = "";
        await member(a, (socket, data) => {
          received += data;
          socket.end("a");
        });
        assert.equal(await first, "");
        assert.doesNotMatch(received, /a write/, "a request is never sent to a second member");
        assert.deepEqual(
          unavailable,
          [a, b].map((each) => ({ host, port: each })),
        );
        assert.deepEqual([await greet(port, greeting), await greet(port, greeting)], ["a", "a"]);
      });
    }

    for (const count of [1, 2]) {
      it(`keeps a client connected to a slow member if no faster member exists (cluster size ${count}, --retry-delay 0s)`, async () => {
        const ports = await freePorts(count);
        for (const port of ports) {
          await member(port, (socket, data) => {
            if (data.includes("a write")) setTimeout(() => socket.end("late"), 4 * greetingTimeoutMs);
          });
        }
        assert.equal(await greet(await gatewayTo(ports, 0)), "late");
      });
    }
  });

  it("skips a target whose name resolves to the gateway itself (CVE-2020-15114)", async () => {
    const [own = 0, a = 0] = await freePorts(2);
    const reasons: string[] = [];
    const targets = [
      { host: "localhost", port: own },
      { host, port: a },
    ];
    const gateway = new TcpGateway({
      log: silentLogger,
      targets,
      retryMs: 1,
      onUnavailable: (_, reason) => reasons.push(reason),
    });
    const server = await startEchoServer("a", a);
    try {
      assert.equal(await send(await gateway.listen(host, own), "1"), "a:1");
      assert.deepEqual(reasons, ["the endpoint's host name resolves to the gateway's own address"]);
    } finally {
      gateway.close();
      server.close();
    }
  });

  it("closes the client connection if no server is reachable", async () => {
    const dead = await freePort();
    const gateway = new TcpGateway({
      log: silentLogger,
      targets: [{ host, port: dead }],
      retryMs: 1,
      onUnavailable: () => {},
    });
    try {
      assert.equal(await send(await gateway.listen(host, 0), "1").catch(() => ""), "");
    } finally {
      gateway.close();
    }
  });
});
