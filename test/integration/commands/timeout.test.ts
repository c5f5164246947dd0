/** Checks what `--timeout` covers. The slow parts wait for longer than the limits that the CLI used to have. */

import assert from "node:assert/strict";
import { chmodSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { exitCode } from "../../../src/cli/framework/errors/exit-codes.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import {
  cleanUp,
  metastore,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

/** Longer than the test may take, so a command that waits for this timeout fails the test. */
const endless = ["--timeout", "1h"];

describe("--timeout", function () {
  this.timeout(60_000);
  const listeners: Server[] = [];
  let server: TestServer;
  before(async () => {
    server = await startTestServer();
    await metastore(["put", "k", "v", "--endpoints", server.endpoint]);
  });
  after(() => {
    for (const listener of listeners) listener.close();
    cleanUp();
  });

  async function listen(onConnection: (socket: Socket) => void): Promise<string> {
    const listener = createServer((socket) => onConnection(socket.on("error", () => undefined)));
    listeners.push(listener);
    await listenOnLoopback(listener);
    return `127.0.0.1:${(listener.address() as AddressInfo).port}`;
  }

  /** Returns an environment in which `getent` is this shell script. */
  function withGetent(script: string): Record<string, string> {
    const folder = temporaryFolder();
    writeFileSync(join(folder, "getent"), `#!/bin/sh\n${script}\n`);
    chmodSync(join(folder, "getent"), 0o755);
    return { PATH: `${folder}:${process.env["PATH"]}` };
  }

  it("lets a connection take longer than two seconds to open", async () => {
    const tunnel = await listen((near) => {
      setTimeout(
        () => near.pipe(connect(server.port, "127.0.0.1").on("error", () => undefined)).pipe(near),
        3_000,
      );
    });
    assert.equal(String((await metastore(["get", "k", "--endpoints", tunnel, ...endless])).stdout), "v");
  });

  it("is not waited for if the connection is refused", async () => {
    const { exitCode: code, stderr } = await metastore([
      "get",
      "k",
      "--endpoints",
      "127.0.0.1:1",
      ...endless,
    ]);
    assert.equal(code, exitCode.unavailable);
    assert.match(stderr, /connection refused/);
  });

  for (const command of ["get k", "leader show", "version"]) {
    it(`is not waited for by ${command} if one of two endpoints is silent`, async () => {
      const endpoints = `${await listen((socket) => socket.resume())},${server.endpoint}`;
      const result = await metastore([...command.split(" "), "--endpoints", endpoints, ...endless]);
      assert.deepEqual([result.exitCode, result.stderr], [exitCode.ok, ""]);
    });
  }

  it("lets the lookup of a host name take longer than two seconds", async () => {
    const env = withGetent("sleep 3; echo '127.0.0.1 STREAM slow.invalid'");
    const result = await metastore(["get", "k", "--endpoints", `slow.invalid:${server.port}`, ...endless], {
      env,
    });
    assert.equal(String(result.stdout), "v");
  });

  it("ends the command while the lookup of a host name hangs, and names the lookup", async () => {
    // The script ends with its parent, as a lookup that the command waited for never would.
    const env = withGetent("while kill -0 $PPID; do sleep 0.1; done");
    const result = await metastore(["get", "k", "--endpoints", "hung.invalid:2379", "--timeout", "500ms"], {
      env,
    });
    assert.equal(result.exitCode, exitCode.unavailable);
    assert.match(result.stderr, /the lookup of the host name timed out.*increase --timeout/s);
  });

  it("limits doctor's check of a bucket that does not respond, which is then listed as not checked", async () => {
    const env = {
      AWS_ENDPOINT_URL: `http://${await listen((socket) => socket.resume())}`,
      AWS_ACCESS_KEY_ID: "id",
      AWS_SECRET_ACCESS_KEY: "secret",
      METASTORE_ARCHIVE: "s3://bucket/archive",
    };
    const { stdout } = await metastore(["doctor", "--endpoints", server.endpoint, "--timeout", "2s"], {
      env,
    });
    assert.match(String(stdout), /NOT CHECKED.*archive was not read in time/s);
  });
});
