/** Checks which writes of the built CLI belong to an operation, and the IDs that the commands print. */

import assert from "node:assert/strict";
import { allKeys, connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { buildCli } from "../support/cli-build.ts";
import {
  cleanUp,
  metastore,
  shell,
  startCli,
  startTestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

describe("Operations of the CLI", function () {
  this.timeout(180_000);
  let endpoint: string;
  let client: MetaStoreClient;
  let from: number;

  const environment = () => ({ METASTORE_ENDPOINTS: endpoint, METASTORE_TIMEOUT: "1m" });
  async function run(line: string, { code = 0, stdin = "", env = {} } = {}) {
    const { exitCode, stdout, stderr } = await metastore(line.split(" "), {
      stdin,
      env: { ...environment(), ...env },
    });
    assert.equal(exitCode, code, stderr);
    return { stdout: stdout.toString(), stderr };
  }
  /** Returns the stamp of each change that the test has made. */
  async function stamps() {
    const { revision: to } = await client.put("end", "");
    const versions = [];
    for await (const { kv } of client.changes(allKeys, { from, to }))
      versions.push({ key: kv.key, revision: kv.revision });
    return client.stamps(versions.slice(0, -1));
  }
  const operations = async () => (await stamps()).map((stamp) => stamp?.operation);

  before(async () => {
    ({ endpoint } = await startTestServer());
    client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
  });
  beforeEach(async () => {
    for (const key of ["k/a", "k/b"]) from = (await client.put(key, "old")).revision + 1;
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });

  it("makes the writes of a script one operation, apart from the key of its lock", async () => {
    const id = (await run("operation")).stdout.trim();
    const script = `set -e
      metastore lock mutex -- "${process.execPath}" "${await buildCli()}/bin/run.js" put k/a 1
      echo 'then: ["put k/a 2"]' | metastore txn --format yaml
      echo '{"k/a": "3"}' | metastore import - --format json --yes
      echo 'put k/a 4' | metastore batch
      metastore del k/ --prefix`;
    const { stderr } = await shell(script, {
      ...environment(),
      METASTORE_OPERATION: id,
      XDG_STATE_HOME: temporaryFolder(),
    });
    assert.ok(stderr.endsWith(`To undo the whole operation: metastore undo ${id}\n`), stderr);
    assert.deepEqual(await operations(), [undefined, id, undefined, id, id, id, id, id]);
  });

  it("prints no ID that starts with the number of an earlier change, and accepts it without its letters", async () => {
    const id = (await run("operation")).stdout.trim();
    assert.match(id, /^op\d/);
    const withoutLetters = id.slice("op".length);
    const { stderr } = await run("del k/ --prefix", { env: { METASTORE_OPERATION: withoutLetters } });
    assert.ok(stderr.endsWith(`To undo the whole operation: metastore undo ${id}\n`), stderr);
    const [listed] = JSON.parse((await run("log --json")).stdout).sets;
    const read = async (path: string) => await (await fetch(`http://${endpoint}/v1/${path}`)).json();
    const [served] = (await read("changes")).sets;
    assert.deepEqual([listed.id, listed.operation], [`${id}+1`, id]);
    assert.deepEqual([served.id, served.stamp.operation], [`${id}+1`, id]);
    for (const each of [id, withoutLetters]) {
      assert.equal((await read(`changes/keys?from=1&operation=${each}`)).changes.length, 2);
      assert.equal((await client.previewUndo(each)).steps.length, 2);
    }
    await run(`undo ${withoutLetters}+1 --yes`);
    assert.equal((await client.get("k/a"))?.string(), "old");
  });

  it("writes nothing if METASTORE_OPERATION is empty, invalid or from another cluster, but still reads", async () => {
    for (const METASTORE_OPERATION of ["", "deploy", "1-k3j9x2ab7q"]) {
      const { stderr } = await run("put k/a 1", { code: 2, env: { METASTORE_OPERATION } });
      assert.match(stderr, /METASTORE_OPERATION is/);
    }
    assert.equal((await run("get k/a", { env: { METASTORE_OPERATION: "" } })).stdout, "old");
  });

  it("makes a batch one operation whatever the notes of its lines, without a line that chooses its cluster", async () => {
    const stdin = `put k/a 1\nput k/a 2 --endpoints ${endpoint}\ndel k/ --prefix -m why`;
    const { stderr } = await run("batch", { stdin });
    const id = /^To undo this: metastore undo (\S+)\+3\n$/.exec(stderr)?.[1] ?? assert.fail(stderr);
    assert.deepEqual(
      (await stamps()).map((stamp) => `${stamp?.operation ?? "none"} ${stamp?.note}`),
      [`${id} `, "none ", `${id} why`, `${id} why`],
    );
  });

  it("prints the ID of a batch without an end if a line that writes has failed", async () => {
    const { stderr } = await run("batch", { stdin: "put k/a 1\nput k/b 1 --if-absent", code: 6 });
    assert.ok(stderr.endsWith(`To undo this: metastore undo ${(await operations())[0]}\n`), stderr);
  });

  it("makes the deletion of a range an operation without a note", async () => {
    const { undoId } = JSON.parse((await run("del k/ --prefix --json")).stdout);
    const [stamp] = await stamps();
    assert.deepEqual([undoId, stamp?.note], [`${stamp?.operation}+1`, ""]);
  });

  for (const [line, stdin] of [
    ["del k/a k/b", ""],
    ["txn --format yaml", 'then: ["put k/a 1", "put k/b 1"]'],
    ["import - --format json --yes", '{"k/a": "1", "k/b": "1"}'],
  ])
    it(`lists "${line}" with the ID that it has printed`, async () => {
      const [, printed] = /metastore undo (\S+)\n/.exec((await run(line, { stdin })).stderr) ?? [];
      const firstId = async (log) => (await run(log)).stdout.split("\t")[0];
      assert.deepEqual([await firstId("log"), await firstId("log k/")], [printed, `${printed}@k/`]);
    });

  it("makes the copy of a mirror an operation of the destination", async () => {
    const source = await startTestServer();
    const { stderr } = await run(
      `mirror --prefix k/ --from ${source.endpoint} --to ${endpoint} --once --yes --force`,
    );
    assert.match(stderr, new RegExp(`To undo this copy: .* ${(await operations())[0]}\\+1\n`));
  });

  it("says that etcd has no operations, and prints the revisions of a batch instead", async function () {
    skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
    const etcd = await ServerProcess.start({ kind: "etcd", folder: temporaryFolder() });
    try {
      const env = { ...environment(), METASTORE_ENDPOINTS: etcd.endpoint };
      assert.match((await run("operation", { env, code: 1 })).stderr, /etcd, which records no operations/);
      const batch = await startCli(["batch"], env);
      batch.process.stdin!.write("put k/a 1\n");
      await batch.prints("OK");
      await run("put other 1", { env });
      batch.process.stdin!.end("put k/b 1\ndel k/ --prefix\n");
      assert.equal(await batch.exited, 0);
      assert.equal(batch.stderr, "To undo this: metastore undo 2,4..5\n");
    } finally {
      await etcd.kill();
    }
  });
});
