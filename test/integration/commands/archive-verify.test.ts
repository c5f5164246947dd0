import assert from "node:assert/strict";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { run } from "../grammar/in-process.ts";
import { cleanUp, startCli, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("An archive of a member with authentication", function () {
  this.timeout(120_000);
  const clients: MetaStoreClient[] = [];
  after(() => {
    for (const client of clients) client.destroy();
    cleanUp();
  });

  it("is streamed only to root, and passes archive verify while a client writes and compacts", async () => {
    const { endpoint } = await startTestServer({
      flags: ["--listen-peer-urls=http://127.0.0.1:0", "--bcrypt-cost=4"],
    });
    const [root, other] = ["root", "other"].map((name) => {
      clients.push(connect({ endpoints: endpoint, user: { name, password: "password" }, timeoutMs: 60_000 }));
      return clients.at(-1)!;
    }) as [MetaStoreClient, MetaStoreClient];
    await root.ready();
    for (const name of ["root", "other"]) await root.auth.userAdd(name, "password");
    await root.auth.userGrantRole("root", "root");
    await root.auth.enable();
    await assert.rejects(other.maintenance.follow({ position: undefined, checkpointIntervalMs: 0 }).next(), {
      code: "PERMISSION_DENIED",
    });

    const url = join(temporaryFolder(), "archive");
    const connection = ["--endpoints", endpoint, "--user", "root:password", "--timeout", "60s"];
    await startCli([
      "archive",
      "run",
      url,
      "--plaintext",
      "--interval",
      "200ms",
      "--spool",
      temporaryFolder(),
      ...connection,
    ]);
    await until(
      async () => (await run(["archive", "status", url])).exitCode === 0,
      "the base is stored",
      60_000,
    );
    let isVerifying = true;
    const writeAndCompact = async (): Promise<void> =>
      root.kv.compact((await root.put("k", "v")).revision).then(() => undefined);
    await writeAndCompact();
    const writing = (async () => {
      while (isVerifying) await writeAndCompact();
    })();
    const verified = await run(["archive", "verify", url, ...connection]);
    isVerifying = false;
    await writing;
    assert.match(verified.stdout, /matches the cluster/, verified.stderr);
  });
});
