import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { freePorts } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import type { Program } from "../../support/harness/program.ts";
import { skip } from "../../support/harness/skip.ts";
import { cleanUp, metastore, startCli, startProgram, temporaryFolder } from "../support/cli-process.ts";

/**
 * A stand-in for systemd's end of NOTIFY_SOCKET, in Python because Node has no Unix datagram sockets. `recv`
 * closes any descriptor sent with a message, which systemd-notify waits for.
 */
const listener = `import socket, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind(sys.argv[1])
print("bound", flush=True)
while True: print(s.recv(4096).decode(), flush=True)`;

const missing = ["python3", "systemd-notify"].find((tool) => spawnSync(tool, ["--version"]).status !== 0);

describe("systemd readiness notification", function () {
  this.timeout(60_000);
  afterEach(cleanUp);

  const lineWith = (text: string, program: Program): Promise<string> =>
    until(
      () =>
        program.output
          .split("\n")
          .slice(0, -1)
          .find((line) => line.includes(text)),
      text,
    );

  async function listen(test: Mocha.Context) {
    if (missing !== undefined) skip(test, `${missing} is not installed`);
    const path = join(temporaryFolder(), "notify");
    const received = startProgram(["python3", "-c", listener, path]);
    await lineWith("bound", received);
    return { env: { NOTIFY_SOCKET: path }, heard: received };
  }

  const serve = (port: number, ...flags: string[]) => [
    "serve",
    "--log-format=json",
    `--data-dir=${temporaryFolder()}`,
    `--listen-client-urls=http://127.0.0.1:${port}`,
    ...flags,
  ];

  it("a member sends READY=1 only after it has joined a quorum", async function () {
    const { env, heard: received } = await listen(this);
    const ports = await freePorts(2);
    const cluster = `--cluster=${ports.map((port) => `http://127.0.0.1:${port}`).join()}`;
    const log = await startCli(serve(0, cluster, "--id=1"), env);
    await lineWith("listening for peer connections", log);
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    assert.equal(received.output, "bound\n");
    await startCli(serve(0, cluster, "--id=2"));
    assert.equal(await lineWith("READY", received), "READY=1");
    assert.equal(JSON.parse(await lineWith("NotifyAccess=all", log)).level, "info");
  });

  for (const [condition, env] of [
    ["systemd-notify is missing", { PATH: "/nowhere" }],
    ["nothing listens on NOTIFY_SOCKET", {}],
  ] as const) {
    it(`a member warns and keeps serving if ${condition}`, async () => {
      const port = await freePort();
      const log = await startCli(serve(port, "--listen-peer-urls=http://127.0.0.1:0"), {
        ...env,
        NOTIFY_SOCKET: "/nowhere/notify",
      });
      const { level, msg } = JSON.parse(await lineWith("systemd", log));
      assert.equal(level, "warn");
      assert.match(msg, /^could not send READY=1 to systemd .*Type=simple/);
      assert.equal((await metastore(["put", "a", "b", `--endpoints=127.0.0.1:${port}`])).exitCode, 0);
    });
  }
});
