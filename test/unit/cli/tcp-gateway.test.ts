import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Server } from "node:net";
import { type GatewayTarget, TcpGateway } from "../../../src/cli/tcp-gateway.ts";
import { freePorts } from "../../harness/ports.ts";

const host = "127.0.0.1";

/** Answers each connection with its name and what it was told, once the other side has told all. */
async function named(name: string, port: number): Promise<Server> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    let told = "";
    socket.on("data", (chunk) => {
      told += chunk;
    });
    socket.on("end", () => socket.end(`${name}:${told}`));
  });
  server.listen(port, host);
  await once(server, "listening");
  return server;
}

async function ask(port: number, text: string): Promise<string> {
  const socket = connect({ host, port });
  socket.end(text);
  let answer = "";
  for await (const chunk of socket) answer += chunk;
  return answer;
}

describe("The gateway", () => {
  it("hands connections on in turn, passes over who does not answer, and comes back to it", async () => {
    const [a = 0, b = 0] = await freePorts(2);
    const away: GatewayTarget[] = [];
    const targets = [a, b].map((port) => ({ host, port }));
    const gateway = new TcpGateway({ targets, retryMs: 60_000, onAway: (target) => away.push(target) });
    const port = await gateway.listen(host, 0);
    const servers = [await named("a", a)];
    try {
      const answers = [
        await ask(port, "1"),
        await ask(port, "2"),
        await ask(port, "3"),
        await ask(port, "4"),
      ];
      assert.deepEqual(answers, ["a:1", "a:2", "a:3", "a:4"]);
      assert.deepEqual(away, [targets[1]]);
      servers.push(await named("b", b));
      servers[0]?.close();
      assert.equal(await ask(port, "5"), "b:5");
      assert.equal(await ask(port, "6"), "b:6");
    } finally {
      gateway.close();
      for (const server of servers) server.close();
    }
  });

  it("leaves a member that takes connections and does not return a greeting, as one that starts", async () => {
    const [a = 0, b = 0] = await freePorts(2);
    const starting = createServer((socket) => socket.resume()).listen(a, host);
    const serving = await named("b", b);
    const away: GatewayTarget[] = [];
    const targets = [a, b].map((port) => ({ host, port }));
    const gateway = new TcpGateway({ targets, retryMs: 60_000, onAway: (target) => away.push(target) });
    const port = await gateway.listen(host, 0);
    try {
      const client = connect({ host, port }).resume();
      client.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
      await once(client, "close");
      assert.deepEqual(away, [targets[0]]);
      assert.deepEqual([await ask(port, "1"), await ask(port, "2")], ["b:1", "b:2"]);
    } finally {
      gateway.close();
      for (const server of [starting, serving]) server.close();
    }
  });

  it("lets a client wait where all members are slow to greet", async () => {
    const ports = await freePorts(2);
    const servers = ports.map((port) =>
      createServer((socket) => setTimeout(() => socket.resume().end("late"), 2_300)).listen(port, host),
    );
    const gateway = new TcpGateway({
      targets: ports.map((port) => ({ host, port })),
      retryMs: 60_000,
      onAway() {},
    });
    const port = await gateway.listen(host, 0);
    const greet = async (): Promise<string> => {
      const client = connect({ host, port });
      client.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
      return (await client.toArray()).join("");
    };
    try {
      assert.deepEqual([await greet(), await greet()], ["", "late"]);
    } finally {
      gateway.close();
      for (const server of servers) server.close();
    }
  });

  it("passes over a name that has come to mean itself (CVE-2020-15114)", async () => {
    const [own = 0, a = 0] = await freePorts(2);
    const reasons: string[] = [];
    const targets = [
      { host: "localhost", port: own },
      { host, port: a },
    ];
    const gateway = new TcpGateway({ targets, retryMs: 1, onAway: (_, reason) => reasons.push(reason) });
    const server = await named("a", a);
    try {
      assert.equal(await ask(await gateway.listen(host, own), "1"), "a:1");
      assert.deepEqual(reasons, ["it is the gateway itself"]);
    } finally {
      gateway.close();
      server.close();
    }
  });

  it("ends a connection when no server answers", async () => {
    const [dead = 0] = await freePorts(1);
    const gateway = new TcpGateway({ targets: [{ host, port: dead }], retryMs: 1, onAway: () => {} });
    try {
      assert.equal(await ask(await gateway.listen(host, 0), "1").catch(() => ""), "");
    } finally {
      gateway.close();
    }
  });
});
