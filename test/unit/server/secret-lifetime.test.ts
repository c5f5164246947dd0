import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../../e2e/cluster/harness/index.ts";
import { ServerProcess } from "../../support/harness/index.ts";
import { GatewayApiClient, GrpcApiClient } from "./api/api-clients.ts";
import { failureOf } from "./api/auth-fixture.ts";

describe("A password that a server was told", function () {
  this.timeout(120_000);
  let folder: string;
  let server: ServerProcess;

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-secrets-"));
    server = await ServerProcess.start({
      ...{ kind: "metastore", folder, nodeFlags: ["--heapsnapshot-signal=SIGUSR2"] },
      flags: ["--bcrypt-cost=4", "--log-level=debug", "--audit-log=audit.log"],
    });
  });
  after(async () => {
    await server.kill();
    rmSync(folder, { recursive: true, force: true });
  });

  it("is in no object of its heap, no file, no metric and no error (secret-lifetime, CVE-2021-28235, GHSA-528j-9r78-wffx, etcd PR 11943)", async () => {
    const secret = randomUUID();
    const doors = [new GrpcApiClient(server.endpoint), new GatewayApiClient(server.endpoint)] as const;
    await doors[0].invoke("Auth/UserAdd", { name: "root", password: `${secret} of root` });
    await doors[0].invoke("Auth/UserGrantRole", { user: "root", role: "root" });
    await doors[0].invoke("Auth/AuthEnable", {});
    // What the search must find, or it finds nothing at all.
    const name = randomUUID();
    const told: unknown[] = [];
    for (const door of doors) {
      const { token } = await door.invoke("Auth/Authenticate", {
        name: "root",
        password: `${secret} of root`,
      });
      const root = { authorization: token };
      told.push(await failureOf(door.invoke("Auth/UserAdd", { name, password: `${secret} first` }, root)));
      await door.invoke("Auth/UserChangePassword", { name, password: `${secret} second` }, root);
      told.push(await failureOf(door.invoke("Auth/Authenticate", { name, password: `${secret} wrong` })));
      await door.invoke("Auth/Authenticate", { name, password: `${secret} second` });
    }
    process.kill(server.pid, "SIGUSR2");
    await until("the heap is being written", 60_000, () =>
      readdirSync(folder).find((file) => /heapsnapshot/.test(file)),
    );
    // It answers when it has written all.
    told.push(await (await fetch(`http://${server.endpoint}/metrics`)).text());
    for (const door of doors) door.close();
    await server.stop();
    assert.ok(!told.join().includes(secret));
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
