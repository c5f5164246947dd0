import assert from "node:assert/strict";
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { inPidNamespace, pidNamespaceSkipReason } from "../../contract/pid-namespace.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { Rejection, startFakeServer, stopFakeServers } from "../../unit/client/fake-server.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, shell, startTestServer, type TestServer } from "../support/cli-process.ts";

describe("Exit of CLI commands", function () {
  this.timeout(60_000);
  let server: TestServer;
  let client: MetaStoreClient;
  let run: string;
  let env: Record<string, string>;

  before(async () => {
    run = join(await buildCli(), "bin/run.js");
    server = await startTestServer();
    env = { METASTORE_ENDPOINTS: server.endpoint };
    client = connect({ endpoints: server.endpoint });
  });
  after(() => {
    client.destroy();
    stopFakeServers();
    cleanUp();
  });

  it('"metastore watch" keeps running when its output is piped to a process in another PID namespace', async function () {
    skipIf(this, pidNamespaceSkipReason);
    const command = [...inPidNamespace, process.execPath, run, "watch", "late"].join(" ");
    const watching = shell(`${command} | head -1`, env);
    let isOver = false;
    void watching.then(() => {
      isOver = true;
    });
    await sleep(2_500);
    while (!isOver) {
      await client.kv.put("late", "1");
      await sleep(200);
    }
    const { exitCode, stdout } = await watching;
    assert.deepEqual([exitCode, String(stdout)], [0, "PUT\tlate\t1\n"]);
  });

  it("put finishes its write and keeps its exit code after the program reading its output has exited", async () => {
    server.process.kill("SIGSTOP");
    const writing = shell("metastore put unread 1 --timeout 30s | true", env);
    await sleep(2_000);
    server.process.kill("SIGCONT");
    assert.equal((await writing).exitCode, 0);
    assert.equal((await client.get("unread"))?.string(), "1");
    const rejected = await shell("metastore put unread 2 --if-absent | true", env);
    assert.equal(rejected.exitCode, 6);
  });

  it("batch runs all its lines after the program reading its output has exited", async () => {
    const lines = Array.from({ length: 40 }, (_, i) => `put n/${i} ${i}`).join("\\n");
    const { exitCode } = await shell(`printf '${lines}' | metastore batch | head -1`, env);
    assert.equal(exitCode, 0);
    assert.equal((await client.kv.range(prefix("n/"))).count, 40);
  });

  it("a command that is stopped by a signal leaves shared pipes in blocking mode for the next program", async () => {
    // Without --foreground, timeout sends SIGTERM twice, and the second signal can kill the CLI before it cleans up.
    const metastore = `timeout --foreground 4 "${process.execPath}" "${run}"`;
    const [writing, reading, polling] = await Promise.all([
      shell(`(${metastore} watch x; head -c 300000 /dev/zero) | (sleep 6; wc -c)`, env),
      shell(`(sleep 6; echo rest) | (${metastore} put x -; cat)`, env),
      shell(`(sleep 6; echo rest) | (${metastore} cluster status --watch > /dev/null; cat)`, env),
    ]);
    assert.deepEqual([writing.stderr, String(writing.stdout).trim()], ["", "300000"]);
    assert.deepEqual([reading.stderr, String(reading.stdout)], ["", "rest\n"]);
    assert.deepEqual([polling.stderr, String(polling.stdout)], ["", "rest\n"]);
  });

  it("put --ttl does not revoke its lease if the write may have been applied", async () => {
    const calls: string[] = [];
    const handler = (name: string, bytes: string, refusal?: Rejection) => () => {
      calls.push(name);
      if (refusal !== undefined) throw refusal;
      return Buffer.from(bytes, "hex");
    };
    const unary = (refusal: Rejection) => ({
      "Lease/LeaseGrant": handler("grant", "0a001005181e"),
      "KV/Put": handler("put", "", refusal),
      "Lease/LeaseRevoke": handler("revoke", "0a00"),
    });
    const unsure = await startFakeServer({
      unary: unary(new Rejection(14, "etcdserver: request timed out")),
    });
    const refusing = await startFakeServer({
      unary: unary(new Rejection(7, "etcdserver: permission denied")),
    });
    const put = "metastore put config/x new --ttl 30s --endpoints";
    assert.match((await shell(`${put} ${unsure.endpoint}`)).stderr, /may have been applied/);
    assert.deepEqual(calls.splice(0), ["grant", "put"]);
    assert.equal((await shell(`${put} ${refusing.endpoint}`)).exitCode, 5);
    assert.deepEqual(calls, ["grant", "put", "revoke"]);
  });

  it("Ctrl-C during cluster health or version does not report servers that have yet to respond as failed", async () => {
    let child: ChildProcessByStdio<null, Readable, Readable>;
    const interrupt = (): Promise<never> => {
      child.kill("SIGINT");
      return new Promise(() => {});
    };
    const silent = await startFakeServer({
      unary: { "KV/Range": interrupt, "Maintenance/Status": interrupt },
    });
    for (const command of ["cluster health", "version"]) {
      const words = [run, ...command.split(" "), "--timeout", "30s", "--endpoints", silent.endpoint];
      child = spawn(process.execPath, words, { stdio: ["ignore", "pipe", "pipe"] });
      const output = Promise.all([text(child.stdout), text(child.stderr)]);
      assert.deepEqual(await once(child, "exit"), [130, null]);
      assert.deepEqual(await output, ["", ""], command);
    }
  });

  it("Ctrl-C during a write reports that the write may have been applied", async () => {
    const silent = await startFakeServer({
      unary: {
        "KV/Put": () => {
          child.kill("SIGINT");
          return new Promise(() => {});
        },
      },
    });
    const child = spawn(process.execPath, [run, "put", "cut", "1", "--endpoints", silent.endpoint], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    const output = text(child.stderr);
    assert.deepEqual(await once(child, "exit"), [130, null]);
    assert.match(await output, /^Error: interrupted\nWhy: .* may have been applied/);
  });
});
