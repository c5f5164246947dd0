/** Tests the quotas per prefix through every interface, on a cluster in the test's process. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { exitCode } from "../../../src/cli/framework/errors/exit-codes.ts";
import { type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { until } from "../../support/harness/polling.ts";
import { flood } from "../../support/quota-flood.ts";
import { run } from "../grammar/in-process.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");

describe("Quotas per prefix", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let clients: MetaStoreClient[];
  let root: MetaStoreClient;
  let auditLog: string;
  const cli = (line: string) =>
    run([...line.split(" "), "--endpoints", cluster.endpoints[0]!, "--timeout", "60s"]);
  const http = (path: string, init?: RequestInit) => fetch(`http://${cluster.endpoints[0]}${path}`, init);
  const as = (name: string) =>
    cluster.connect({ user: { name, password: "secret-password" }, timeoutMs: 60_000 });

  before(async () => {
    auditLog = join(temporaryFolder(), "audit.log");
    cluster = await startCluster({ members: 3, flags: { "bcrypt-cost": 4, "audit-log": auditLog } });
    clients = cluster.endpoints.map((endpoints) => cluster.connect({ endpoints, timeoutMs: 60_000 }));
    root = clients[0]!;
    const { exitCode, stderr } = await cli("quota set full/ --max-keys 1 --max-bytes 1.5kB");
    assert.equal(exitCode, 0, stderr);
    await root.put("full/1", "v");
  });

  after(async () => {
    await cluster?.close();
    await cleanUp();
  });

  it("keep a prefix that is flooded through three members within the bound, without an error elsewhere", async () => {
    await flood({
      clients,
      under: "flood/",
      limits: { maxKeys: 40 },
      valueBytes: 1,
      writersPerMember: 8,
      rejections: 1,
    });
    await root.quotas.remove("flood/");
  });

  it("reject a put from the client and the CLI as not applied, with the limit and the usage", async () => {
    await assert.rejects(root.put("full/2", "v"), {
      code: "RESOURCE_EXHAUSTED",
      etcdCode: "quotaExceeded",
      outcome: "not-applied",
      retryable: false,
      message: /"full\/" holds 1 of at most 1 keys, and the write would add 1$/,
    });
    assert.equal((await cli("put full/2 v")).exitCode, exitCode.noSpace);
  });

  it("reject puts, transactions, locks and campaigns over HTTP, and leave no lease behind", async () => {
    const put = { key: base64("full/2") };
    for (const [path, body] of [
      ["kv/put", put],
      ["kv/txn", { success: [{ request_txn: { success: [{ request_put: put }] } }] }],
      ["lock/lock", { name: base64("full") }],
      ["election/campaign", { name: base64("full") }],
    ] as const) {
      const response = await http(`/v3/${path}`, { method: "POST", body: JSON.stringify(body) });
      assert.match(`${response.status} ${await response.text()}`, /^429 .*prefix quota exceeded/s, path);
    }
    const response = await http("/v1/keys/full/2?ttl=60s", { method: "PUT", body: "v" });
    const { code, outcome } = (await response.json()) as Record<string, unknown>;
    assert.deepEqual([response.status, code, outcome], [429, "quota-exceeded", undefined]);
    assert.match((await cli("lease list")).stdout, /^$/);
  });

  it("show the usage in quota list, the REST API, the metrics and doctor", async () => {
    assert.equal((await cli("quota list")).stdout, "1\t1\t263\t1500\t263\t-\tfull/\n");
    const usage = { counting: false, keys: 1, liveBytes: 263, historyBytes: 263 };
    assert.deepEqual(await (await http("/v1/quotas")).json(), {
      quotas: [{ prefix: "full/", ...usage, maxKeys: 1, maxLiveBytes: 1_500 }],
    });
    assert.match(
      await (await http("/metrics")).text(),
      /^metastore_prefix_quota_used_ratio\{prefix="full\/",resource="keys"\} 1$/m,
    );
    assert.match(
      (await cli("doctor")).stdout,
      /prefix-quota-high.*full\/\s+uses\s+1\s+of\s+1\s.*metastore du full\//s,
    );
  });

  it("explain invalid changes, a dropped limit and missing compaction in the CLI", async () => {
    for (const [line, code] of [
      ["set a/", exitCode.usage],
      ["set a/ --max-keys 0", exitCode.usage],
      ["set a/ --max-bytes 1.5", exitCode.usage],
      ["set full/a --max-keys 1", exitCode.runtime],
      ["remove a/", exitCode.notFound],
    ] as const)
      assert.equal((await cli(`quota ${line}`)).exitCode, code, line);
    await cli("quota set a/ --max-bytes 2KiB");
    const { stderr } = await cli("quota set a/ --max-history 1MB");
    assert.match(stderr, /--max-bytes 2048 no longer applies.*do not compact on a schedule/s);
  });

  it("apply to the keys in the namespace of a context", async () => {
    const config = ["--config", join(temporaryFolder(), "contexts.yaml")];
    await run([
      "context",
      "add",
      "shop",
      "--endpoints",
      cluster.endpoints[0]!,
      "--namespace",
      "shop/",
      ...config,
    ]);
    const inShop = (line: string) =>
      run([...line.split(" "), "--context", "shop", "--timeout", "60s", ...config]);
    assert.equal((await inShop("quota set jobs/ --max-keys 1")).stderr, "");
    assert.match((await cli("quota list")).stdout, /\tshop\/jobs\/$/m);
    assert.match((await inShop("quota list")).stdout, /^[^\n]*\tjobs\/\n$/);
    assert.equal((await inShop("quota remove jobs/")).exitCode, exitCode.ok);
  });

  it("let only root change them, and reveal nothing to a user without permission", async () => {
    for (const name of ["root", "team"]) {
      await root.auth.roleAdd(name);
      await root.auth.userAdd(name, "secret-password");
      await root.auth.userGrantRole(name, name);
    }
    await root.auth.roleGrantPermission("team", "readWrite", prefix("a/"));
    await root.auth.enable();
    const team = as("team");
    for (const attempt of [
      () => team.put("full/2", "v"),
      () => team.quotas.set("a/", { maxKeys: 9 }),
      () => team.quotas.remove("a/"),
    ])
      await assert.rejects(attempt, { etcdCode: "permissionDenied" });
    assert.deepEqual(
      (await team.quotas.list()).quotas.map((quota) => String(quota.prefix)),
      ["a/"],
    );
    await assert.rejects(as("root").put("full/2", "v"), { message: /"full\/" may hold at most 1 keys$/ });
    const metrics = await (await http("/metrics")).text();
    assert.match(metrics, /^metastore_prefix_quota_used_ratio\{prefix="",resource="keys"\} 1$/m);
    assert.doesNotMatch(metrics, /full\//);
    await as("root").quotas.set("é/", { maxKeys: 7 });
    const entry = /QuotaSet.*"user":"root".*"request":\{"prefix":"é\/","max_keys":7\}/;
    await until(() => entry.test(readFileSync(auditLog, "utf8")), "the change is in the audit log", 60_000);
  });
});
