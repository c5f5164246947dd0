import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ServerProcess } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { GatewayApiClient, GrpcApiClient } from "./api/api-clients.ts";
import { failureOf } from "./api/auth-fixture.ts";

describe("Passwords sent to a server", function () {
  this.timeout(120_000);
  let folder: string;
  let server: ServerProcess;

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-secrets-"));
    server = await ServerProcess.start({
      kind: "metastore",
      folder,
      // The signal dumps the heap of the main thread. An explicit heap limit keeps the server in that thread.
      nodeFlags: ["--heapsnapshot-signal=SIGUSR2", "--max-old-space-size=512"],
      flags: ["--bcrypt-cost=4", "--log-level=debug", "--audit-log=audit.log"],
    });
  });
  after(async () => {
    await server.kill();
    rmSync(folder, { recursive: true, force: true });
  });

  it("do not remain in the heap, files, metrics or error messages (secret-lifetime, CVE-2021-28235, GHSA-528j-9r78-wffx, etcd PR 11943)", async () => {
    const secret = randomUUID();
    const clients = [new GrpcApiClient(server.endpoint), new GatewayApiClient(server.endpoint)] as const;
    await clients[0].invoke("Auth/UserAdd", { name: "root", password: `${secret} of root` });
    await clients[0].invoke("Auth/UserGrantRole", { user: "root", role: "root" });
    await clients[0].invoke("Auth/AuthEnable", {});
    // The user name is a positive control: the search must find it.
    const name = randomUUID();
    const outputs: unknown[] = [];
    for (const client of clients) {
      const { token } = await client.invoke("Auth/Authenticate", {
        name: "root",
        password: `${secret} of root`,
      });
      const root = { authorization: token };
      outputs.push(
        await failureOf(client.invoke("Auth/UserAdd", { name, password: `${secret} first` }, root)),
      );
      await client.invoke("Auth/UserChangePassword", { name, password: `${secret} second` }, root);
      outputs.push(
        await failureOf(client.invoke("Auth/Authenticate", { name, password: `${secret} wrong` })),
      );
      await client.invoke("Auth/Authenticate", { name, password: `${secret} second` });
    }
    process.kill(server.pid, "SIGUSR2");
    await until(
      () => readdirSync(folder).find((file) => /heapsnapshot/.test(file)),
      "the heap snapshot file exists",
      60_000,
    );
    // The server responds only after it has finished writing the heap snapshot.
    outputs.push(await (await fetch(`http://${server.endpoint}/metrics`)).text());
    for (const client of clients) client.close();
    await server.stop();
    assert.ok(!outputs.join().includes(secret));
    const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((each) =>
      each.isFile(),
    );
    const holding = (text: string): string[] =>
      files
        .filter((file) => readFileSync(join(file.parentPath, file.name)).includes(text))
        .map((file) => file.name);
    assert.match(holding(name).join(), /heapsnapshot/);
    assert.match(holding(name).join(), /wal/);
    assert.deepEqual(holding(secret), []);
  });
});
