import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, connect as dial, type Socket } from "node:net";
import { join } from "node:path";
import { connect as dialTls } from "node:tls";
import { limits } from "../../../../../src/lib/limits.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { ConnectionLimiter, StartupListener } from "../../../../../src/server/api/index.ts";
import { startServer } from "../../../../../src/server/server.ts";
import { isBlocked, untilSucceeds } from "../../../../support/harness/polling.ts";
import { freePorts } from "../../../../support/harness/ports.ts";
import { TestClock } from "../../../../support/harness/test-clock.ts";
import { ServerFixture, tlsFile } from "../../server-fixture.ts";

/** Connects to a port, retrying until it is open. */
function reach(port: number): Promise<Socket> {
  return untilSucceeds(async () => {
    const socket = dial(port, "127.0.0.1");
    await once(socket, "connect");
    return socket.on("error", () => {});
  });
}

describe("Clients that connect while a member is starting", () => {
  let fixture: ServerFixture;
  let port: number;
  /** Returns the flags of member a or b. Neither is a quorum by itself. */
  let flagsOf: (name: "a" | "b") => Record<string, string>;

  beforeEach(async () => {
    fixture = new ServerFixture();
    const [client, a, b] = (await freePorts(3)) as [number, number, number];
    const urls = { a: `http://127.0.0.1:${a}`, b: `http://127.0.0.1:${b}` };
    port = client;
    flagsOf = (name) => ({
      name,
      "data-dir": join(fixture.folder, name),
      "listen-peer-urls": urls[name],
      "initial-advertise-peer-urls": urls[name],
      "initial-cluster": `a=${urls.a},b=${urls.b}`,
    });
  });
  afterEach(() => fixture.end());

  for (const scheme of ["http", "https"]) {
    it(`get their response over ${scheme} once the cluster has a quorum, without having to reconnect`, async () => {
      const tls = scheme === "https" ? { "cert-file": tlsFile("cert"), "key-file": tlsFile("key") } : {};
      const first = fixture.start({
        ...flagsOf("a"),
        ...tls,
        "listen-client-urls": `${scheme}://127.0.0.1:${port}`,
      });
      const tcp = await reach(port);
      const ca = readFileSync(tlsFile("cert"));
      const socket = scheme === "https" ? dialTls({ socket: tcp, ca, servername: "localhost" }) : tcp;
      socket.write("GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
      const response = socket.toArray();
      assert.ok(await isBlocked(response));
      await Promise.all([first, fixture.start(flagsOf("b"))]);
      assert.match((await response).join(""), /^HTTP\/1.1 200 .*"health":"true"/s);
    });
  }

  it("get liveness, local health and metrics from a metrics URL without a quorum, as on etcd", async () => {
    const controller = new AbortController();
    const url = `http://127.0.0.1:${port}`;
    const start = startServer(
      fixture.config({ ...flagsOf("a"), "listen-metrics-urls": url }),
      controller.signal,
    );
    const get = async (path: string): Promise<string> => {
      const response = await fetch(url + path);
      return `${response.status} ${await response.text()}`;
    };
    try {
      (await reach(port)).destroy();
      assert.equal(await get("/livez"), "200 ok\n");
      assert.equal(await get("/health?serializable=true"), '200 {"health":"true","reason":""}');
      assert.match(await get("/health"), /^503 .*RAFT NO LEADER/);
      assert.match(await get("/metrics"), /^200 .*^etcd_server_has_leader 0$/ms);
    } finally {
      controller.abort();
      await assert.rejects(start, { code: "stopped" });
    }
    await assert.rejects(once(dial(port, "127.0.0.1"), "connect"), { code: "ECONNREFUSED" });
  });

  it("are disconnected, and the port is released, if startup is aborted", async () => {
    const controller = new AbortController();
    const config = fixture.config({ ...flagsOf("a"), "listen-client-urls": `http://127.0.0.1:${port}` });
    const start = startServer(config, controller.signal);
    const closed = once(await reach(port), "close");
    controller.abort();
    await assert.rejects(start, { code: "stopped" });
    await closed;
    await assert.rejects(once(dial(port, "127.0.0.1"), "connect"), { code: "ECONNREFUSED" });
  });

  it("are disconnected if startup takes longer than the time limit (startWaitMsMax)", async () => {
    const clock = new TestClock();
    const listener = await StartupListener.open(
      { host: "127.0.0.1", port },
      new ConnectionLimiter(10, clock, silentLogger),
      clock,
      silentLogger,
    );
    const closed = once(await reach(port), "close");
    await clock.advanceInSteps(limits.startWaitMsMax, limits.startWaitMsMax);
    await closed;
    const server = createServer(() => assert.fail("an expired connection was transferred to the server"));
    await listener!.transferTo(server, assert.fail);
    server.close();
  });
});
