import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { networkInterfaces, tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { bind } from "../../../src/lib/bind.ts";
import { remoteAddressOf } from "../../../src/lib/remote-address.ts";
import { missing } from "../../support/harness/facilities.ts";
import { skipIf } from "../../support/harness/skip.ts";

describe("bind", function () {
  this.timeout(60_000);

  for (const host of ["0.0.0.0", "::", "[::]", ""]) {
    it(`accepts both families on the wildcard "${host}", and names each client in its own family`, async function () {
      const hasIpv6 = Object.values(networkInterfaces()).some((all) =>
        all?.some(({ address }) => address === "::1"),
      );
      skipIf(this, !hasIpv6 && "requires IPv6 on the loopback interface");
      const server = createServer((socket) => socket.end(remoteAddressOf(socket) ?? ""));
      await bind(server, { host, port: 0 });
      try {
        for (const client of ["127.0.0.1", "::1"]) {
          const [name] = await once(connect((server.address() as AddressInfo).port, client), "data");
          assert.equal(String(name), client);
        }
      } finally {
        server.close();
      }
    });
  }

  it("binds the IPv4 address of localhost", async () => {
    const server = createServer();
    await bind(server, { host: "localhost", port: 0 });
    const { address } = server.address() as AddressInfo;
    server.close();
    assert.equal(address, "127.0.0.1");
  });

  it("gives a worker of node:cluster its own port, and a socket as its directory lock", async function () {
    skipIf(this, missing.unixSockets);
    // Linux reaches the socket through /proc. Without it, the lock is a plain file.
    skipIf(this, process.platform === "linux" && missing.proc);
    const directory = mkdtempSync(join(tmpdir(), "metastore-bind-"));
    const args = [join(import.meta.dirname, "cluster-worker.ts"), directory];
    try {
      const { stdout } = await promisify(execFile)(process.execPath, args);
      assert.deepEqual(JSON.parse(stdout), {
        secondBind: "EADDRINUSE",
        isInPrimary: false,
        isLockSocket: true,
      });
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});
