import assert from "node:assert/strict";
import { createServer, type Server } from "node:net";
import { bind } from "../../../src/lib/bind.ts";
import { freePorts } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, metastore, startCli, temporaryFolder } from "../support/cli-process.ts";

const urlFlags = ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls", "listen-peer-urls"];

describe("A member whose ports another process holds with SO_REUSEPORT", function () {
  this.timeout(60_000);
  const holders: Server[] = [];
  const args = ["serve"];

  before(async function () {
    skipIf(this, process.platform !== "linux" && "requires Linux");
    args.push(`--data-dir=${temporaryFolder()}`);
    for (const [i, port] of (await freePorts(urlFlags.length)).entries()) {
      const holder = createServer((socket) => socket.destroy());
      holders.push(holder);
      await bind(holder, { host: "127.0.0.1", port, reusePort: true });
      args.push(`--${urlFlags[i]}=http://127.0.0.1:${port}`);
    }
  });
  after(async () => {
    for (const holder of holders) holder.close();
    await cleanUp();
  });

  it("does not start by default", async () => {
    const { exitCode, stderr } = await metastore(args);
    assert.notEqual(exitCode, 0);
    assert.match(stderr, /already in use/);
  });

  it("starts with --socket-reuse-port", async () => {
    const member = await startCli([...args, "--socket-reuse-port"]);
    await member.prints("serving the etcd API");
    assert.equal(await member.kill("SIGTERM"), 0);
  });
});
