import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { descriptorsOf, remoteEndOf } from "../../support/harness/descriptors.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { Program } from "../../support/harness/program.ts";
import { skipIf } from "../../support/harness/skip.ts";

describe("remoteEndOf", () => {
  it("names a descriptor that only the connecting process has", async function () {
    skipIf(this, process.platform !== "linux" && "needs Linux");
    const server = createServer();
    await listenOnLoopback(server);
    const { port } = server.address() as AddressInfo;
    const dialler = new Program([
      process.execPath,
      "-e",
      `require("node:net").connect(${port}, "127.0.0.1")`,
    ]);
    const pid = dialler.process.pid!;
    try {
      const [socket] = await once(server, "connection");
      const remoteEnd = remoteEndOf(socket.resume());
      assert.ok(descriptorsOf(pid).includes(remoteEnd), remoteEnd);
      assert.ok(!descriptorsOf(process.pid).includes(remoteEnd), remoteEnd);
    } finally {
      await dialler.kill();
      server.close();
    }
    assert.deepEqual(descriptorsOf(pid), []);
  });
});
