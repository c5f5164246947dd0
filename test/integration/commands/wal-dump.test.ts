import assert from "node:assert/strict";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { toBytes } from "../../../src/lib/bytes.ts";
import { assertNoPassword, secretsWith } from "../../support/kubernetes-secrets.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("metastore wal dump", function () {
  this.timeout(120_000);
  before(buildCli);
  after(cleanUp);

  it("prints the same entries as text, JSON and JSON lines, without Kubernetes Secrets", async () => {
    const server = await startTestServer();
    const client = connect({ endpoints: server.endpoint, author: "ada@laptop" });
    await client.kv.put("/greeting", "hello world", { note: "a\x1bb" });
    for (const [key, value] of secretsWith("hunter")) await client.kv.put(key, toBytes(value));
    await client.destroy();
    await server.stop();
    const dump = async (...flags: string[]): Promise<string> => {
      const { exitCode, stdout, stderr } = await metastore([
        "wal",
        "dump",
        "--data-dir",
        join(server.dataDir, "data"),
        ...flags,
      ]);
      assert.deepEqual([exitCode, stderr], [0, ""]);
      return stdout.toString("utf8").trimEnd();
    };
    const [text, json, lines] = await Promise.all([dump(), dump("-o", "json"), dump("-o", "jsonl")]);
    assert.match(
      text,
      /^\d+\t\d+\t(committed|unknown)\tput\tkey=\/greeting value="hello world" author=127\.0\.0\.1 unverifiedName=ada@laptop note=a\\x1bb$/m,
    );
    assertNoPassword(text + json);
    const entries = lines.split("\n").map((line) => JSON.parse(line));
    assert.deepEqual(JSON.parse(json).entries, entries);
    assert.equal(entries.length, text.split("\n").length);
  });

  it("fails with a usage error if the directory holds no member", async () => {
    const { exitCode, stderr } = await metastore(["wal", "dump", "--data-dir", temporaryFolder()]);
    assert.equal(exitCode, 2);
    assert.match(stderr, /is not the data directory of a MetaStore member/);
  });
});
