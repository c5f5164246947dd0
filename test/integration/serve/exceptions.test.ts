import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { fileURLToPath } from "node:url";
import { takeConnectionExceptions } from "../../support/harness/connection-exceptions.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, startTestServer } from "../support/cli-process.ts";

const preload = fileURLToPath(new URL("../support/planted-bugs.cjs", import.meta.url));

describe("metastore serve with planted bugs", function () {
  this.timeout(60_000);
  after(cleanUp);

  it("survives an uncaught exception in a callback of a connection, and exits after one that belongs to no connection", async function () {
    skipIf(this, process.platform === "win32" && "needs signals");
    const metricsPort = await freePort();
    const server = await startTestServer({
      under: ["env", `NODE_OPTIONS=--require=${preload}`],
      flags: [
        "--listen-peer-urls=http://127.0.0.1:0",
        `--listen-metrics-urls=http://127.0.0.1:${metricsPort}`,
      ],
    });
    // On the metrics port, Node's parser reads the socket itself. On the client port, it is fed by "data" events.
    const places = ["listener", "parser", "promise", "await", "write-callback", "next-tick"].flatMap(
      (place) => [server.port, metricsPort].map((port) => ({ place, port })),
    );
    for (const [index, { place, port }] of places.entries()) {
      const socket = connect(port, "127.0.0.1").on("error", () => {});
      socket.resume().write(`GET /throw/${place} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
      await new Promise((resolve) => socket.once("close", resolve));
      const page = await fetch(`http://${server.endpoint}/metrics`).catch(() =>
        assert.fail(`exited after ${place}`),
      );
      assert.match(
        await page.text(),
        new RegExp(`^metastore_connection_exceptions_total ${index + 1}$`, "m"),
        place,
      );
    }
    server.process.kill("SIGUSR2");
    assert.deepEqual(await once(server.process, "close"), [70, null]);
    assert.equal(takeConnectionExceptions().length, places.length);
  });
});
