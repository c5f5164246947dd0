/** Checks that the CLI displays no Kubernetes Secret, in any encoding or output format. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { outputFormats } from "../../../src/cli/framework/output/output.ts";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { toBytes } from "../../../src/lib/bytes.ts";
import { assertNoPassword, secretsWith } from "../../support/kubernetes-secrets.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("The CLI with Kubernetes' Secrets", function () {
  this.timeout(180_000);
  const [good, bad] = [secretsWith("hunter-good"), secretsWith("hunter-bad")];
  let client: MetaStoreClient;
  let env: Record<string, string>;
  let folder: string;

  async function run(lines: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await metastore(["batch"], { env, stdin: lines.join("\n") });
    assert.equal(exitCode, 0, stderr);
    return stdout.toString("latin1") + stderr;
  }

  before(async () => {
    folder = temporaryFolder();
    const flags = ["--listen-peer-urls=http://127.0.0.1:0"];
    const { endpoint } = await startTestServer({ flags });
    env = { METASTORE_ENDPOINTS: endpoint, METASTORE_TIMEOUT: "1m", XDG_STATE_HOME: temporaryFolder() };
    client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
    for (const secrets of [good, bad])
      for (const [key, value] of secrets) await client.kv.put(key, toBytes(value));
    const mapping = Object.fromEntries(good.map(([key, value]) => [key, { valueB64: btoa(value) }]));
    writeFileSync(join(folder, "good.json"), JSON.stringify(mapping));
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });

  for (const format of outputFormats)
    it(`masks them in plans, logs, histories and diffs with -o ${format}`, async () => {
      const goodRevision = good.length + 1;
      const lines = [
        "log / --patch",
        `diff --rev ${goodRevision}`,
        "blame /",
        ...good.map(([key]) => `history ${key}`),
        `undo / --all --rev ${goodRevision + 1}.. --dry-run`,
        `rollback / --prefix --rev ${goodRevision} --dry-run`,
        `import ${join(folder, "good.json")} --dry-run`,
        "del / --prefix --dry-run",
        "del / --prefix --dry-run --prev",
      ];
      const output = await run(lines.map((line) => `${line} -o ${format}`));
      assertNoPassword(output);
      assert.match(output, /hidden/i);
    });

  it("prints their bytes in get and export", async () => {
    for (const line of ["get / --prefix -o jsonl", "export /"]) {
      const records = (await run([line]))
        .trim()
        .split("\n")
        .map((text) => JSON.parse(text));
      const values = records.map(({ key, value, valueB64 }) => [key, value ?? atob(valueB64)] as const);
      assert.deepEqual(new Map(values), new Map(bad));
    }
  });

  it("shows the diff of JSON and YAML that only refer to a Secret", async () => {
    for (const size of [10, 20]) {
      await client.put("refers/json", JSON.stringify({ data: { size }, tls: { kind: "Secret", name: "a" } }));
      await client.put("refers/yaml", `data:\n  size: ${size}\ntls:\n  kind: Secret\n  name: a\n`);
    }
    const output = await run(["log refers/ --patch"]);
    assert.match(output, /"size": ?20/);
    assert.match(output, /\+ {2}size: 20/);
    assert.doesNotMatch(output, /hidden/i);
    for (const key of ["refers/json", "refers/yaml"]) await client.kv.delete(key);
  });
});
