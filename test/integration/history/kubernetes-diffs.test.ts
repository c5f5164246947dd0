/** Reads the changes of Kubernetes' objects with the built CLI. The test writes the keys as Kubernetes would. */

import assert from "node:assert/strict";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { toBytes } from "../../../src/lib/bytes.ts";
import { storedData } from "../../support/kubernetes-protobuf.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

const CONFIG_MAP = "/registry/configmaps/shop/db";
const SECRET = "/registry/secrets/shop/db";
const secretOf = (host: string) => toBytes(storedData("Secret", { password: `hunter-${host}` }));

describe("The CLI with Kubernetes' objects", function () {
  this.timeout(120_000);
  let client: MetaStoreClient;
  let env: Record<string, string>;
  let goodRevision: number;

  async function run(line: string): Promise<string> {
    const { exitCode, stdout, stderr } = await metastore(line.split(" "), { env });
    assert.equal(exitCode, 0, stderr);
    assert.doesNotMatch(stdout + stderr, new RegExp(`hunter|${btoa("hunter")}`));
    return stdout.toString();
  }
  const changedLines = async (line: string) => (await run(line)).match(/^[-+] .*/gm)?.sort();
  const diffOf = (from: string, to: string) => [
    `+  host: ${to}`,
    "+  password: (hidden, changed)",
    `-  host: ${from}`,
    "-  password: (hidden)",
  ];

  before(async () => {
    const { endpoint } = await startTestServer({ flags: ["--listen-peer-urls=http://127.0.0.1:0"] });
    env = { METASTORE_ENDPOINTS: endpoint, METASTORE_TIMEOUT: "1m", XDG_STATE_HOME: temporaryFolder() };
    client = connect({ endpoints: endpoint });
    for (const host of ["good", "bad"]) {
      await client.kv.put(CONFIG_MAP, toBytes(storedData("ConfigMap", { host })));
      const { header } = await client.kv.put(SECRET, secretOf(host));
      if (host === "good") goodRevision = header.revision;
    }
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });

  it("names the objects in the list", async () => {
    assert.match(await run("log"), /\tchanged \/registry\/secrets\/shop\/db \(Secret shop\/db\)/);
  });

  it("shows YAML diffs in log --patch and diff", async () => {
    assert.deepEqual(await changedLines(`log --patch --rev ${goodRevision + 1}..`), diffOf("good", "bad"));
    assert.deepEqual(await changedLines(`diff --rev ${goodRevision}`), diffOf("good", "bad"));
  });

  it("shows the diff of each change in history, including the last one within the limit", async () => {
    assert.deepEqual(await changedLines(`history ${CONFIG_MAP} --limit 1`), [
      "+  host: bad",
      "-  host: good",
    ]);
    assert.match(
      await run(`history ${SECRET}`),
      /\tSecret shop\/db\t.*hidden, changed.*\tPUT\t.*\+kind: Secret/s,
    );
  });

  it("shows the plan of an undo with a masked Secret, and writes the original bytes", async () => {
    const undo = `undo /registry/ --all --rev ${goodRevision + 1}..`;
    assert.deepEqual(await changedLines(`${undo} --dry-run`), diffOf("bad", "good"));
    await run(`${undo} --yes`);
    assert.deepEqual((await client.kv.range(SECRET)).kvs[0]?.value, secretOf("good"));
  });

  it("lists the kind of a custom resource under any prefix, and no kind for another program's key", async () => {
    const widget = { apiVersion: "example.com/v1", kind: "Widget", metadata: { name: "blue", uid: "1" } };
    await client.kv.put("/east/example.com/widgets/shop/blue", JSON.stringify(widget));
    await client.delete("/east/example.com/widgets/shop/blue");
    await client.kv.put("/registry/jobs/nightly", "03:00");
    assert.match(await run("log /east/"), /deleted .*Widget shop\/blue.*\n.*created .*Widget shop\/blue/);
    assert.match(await run("log /registry/jobs/"), /\tcreated \/registry\/jobs\/nightly\n$/);
  });

  it("folds pods and status in log --patch, unless their resource or their revision is named", async () => {
    const put = (resource: string, fields: object) =>
      client.kv.put(
        `/registry/${resource}/fold/web`,
        JSON.stringify({ apiVersion: "v1", kind: "Object", metadata: { name: "web", uid: "1" }, ...fields }),
      );
    await put("deployments", { spec: "good" });
    await put("deployments", { spec: "bad" });
    const { header } = await put("deployments", { spec: "bad", status: 1 });
    await put("pods", {});
    const { stdout, stderr } = await metastore("log --match */fold/* --patch --limit 1".split(" "), { env });
    assert.match(stdout.toString(), /^[^\n]*\(Deployment fold\/web\)\n.*\+spec: bad/s);
    assert.match(stderr, /Left out 2 changes/);
    assert.match(await run("log /registry/pods/ --patch -o table"), /Pod fold\/web/);
    assert.match(await run(`log ${header.revision} --patch`), /Deployment fold\/web/);
  });
});
