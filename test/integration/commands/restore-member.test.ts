/** Tests the restores that create a data directory unattended, with data that has authentication enabled. */

import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { revisionFloorAt } from "../../../src/lib/timeline.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { unpackRelease, rootUser as user } from "../../support/fixtures/release/fixtures.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { run } from "../grammar/in-process.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("Restoring a data directory from an archive or a directory of backups", function () {
  this.timeout(120_000);
  const clients: MetaStoreClient[] = [];
  let archive: string[];
  before(() => {
    const folder = temporaryFolder();
    unpackRelease("8b050521", folder, ["archive", "identity.txt"]);
    archive = ["archive", "restore", join(folder, "archive"), "--identity", join(folder, "identity.txt")];
  });
  after(() => {
    for (const client of clients) client.destroy();
    cleanUp();
  });

  async function succeeds(...words: string[]): Promise<string> {
    const ran = await run(words);
    assert.equal(ran.exitCode, 0, ran.stderr);
    return ran.stdout;
  }

  async function serve(folder: string, engine: string) {
    const flags = ["--listen-peer-urls=http://127.0.0.1:0", `--storage=${engine}`];
    const server = await startTestServer({ dataDir: folder, flags });
    const client = connect({ endpoints: server.endpoint, user, timeoutMs: 60_000 });
    const anonymous = connect({ endpoints: server.endpoint, timeoutMs: 60_000 });
    clients.push(client, anonymous);
    await assert.rejects(anonymous.get("written"), { etcdCode: "userEmpty" });
    return { server, client };
  }

  for (const engine of ["memory", "rocksdb"])
    it(`keeps the keys and passwords and advances the revision, with --storage ${engine}`, async function () {
      if (engine === "rocksdb") skipIf(this, rocksSkipReason);
      const [first, second, backups] = [temporaryFolder(), temporaryFolder(), temporaryFolder()];
      const into = (folder: string) => [
        "--data-dir",
        join(folder, "data"),
        "--storage",
        engine,
        "--if-empty",
      ];
      const floor = revisionFloorAt(Date.now());
      await succeeds(...archive, ...into(first));
      const { server, client } = await serve(first, engine);
      const config = await client.kv.range(prefix("/config/"));
      assert.ok(config.count > 0);
      assert.ok(config.header.revision >= floor, String(config.header.revision));

      const login = ["--endpoints", server.endpoint, "--user", `root:${user.password}`, "--timeout", "1m"];
      await succeeds("snapshot", "save", "--dir", backups, ...login);
      const { revision } = (await client.kv.put("written", "last")).header;
      await succeeds("snapshot", "save", "--dir", backups, ...login);
      await server.stop();
      await succeeds("snapshot", "restore", backups, ...into(second));
      const { header, kvs } = await (await serve(second, engine)).client.kv.range("written");
      assert.ok(header.revision > revision, String(header.revision));
      assert.equal(String(kvs[0]?.value), "last");
    });

  it("leaves an existing member unchanged, and succeeds without reading the source only with --if-empty", async () => {
    const dataDir = join(temporaryFolder(), "data");
    await succeeds(...archive, "--data-dir", dataDir);
    const metadata = () => readFileSync(join(dataDir, "member/metadata"), "utf8");
    const before = metadata();
    for (const command of ["archive", "snapshot"]) {
      const words = [command, "restore", join(dataDir, "missing"), "--data-dir", dataDir];
      assert.match(await succeeds(...words, "--if-empty"), /^Nothing was restored/);
    }
    assert.match((await run([...archive, "--data-dir", dataDir])).stderr, /not empty/);
    assert.equal(metadata(), before);
  });

  it("warns if --if-empty skips a directory of the other engine, and only then", async () => {
    const dataDir = join(temporaryFolder(), "data");
    await succeeds(...archive, "--data-dir", dataDir);
    for (const command of ["archive", "snapshot"]) {
      const words = [command, "restore", join(dataDir, "missing"), "--data-dir", dataDir, "--if-empty"];
      const { exitCode, stderr } = await run([...words, "--storage", "rocksdb"]);
      assert.equal(exitCode, 0);
      assert.match(stderr, /created with --storage memory, but this restore is for --storage rocksdb/);
      assert.equal((await run(words)).stderr, "");
    }
  });

  it("repeats an interrupted restore with --if-empty, and keeps other files", async () => {
    const dataDir = join(temporaryFolder(), "data");
    const words = [...archive, "--data-dir", dataDir, "--if-empty"];
    for (const name of ["lost+found", "member.restore"]) mkdirSync(join(dataDir, name), { recursive: true });
    assert.match(await succeeds(...words), /Restored revision/);
    assert.deepEqual(readdirSync(dataDir), ["lost+found", "member"]);
  });

  it("advises --rejoin for a single named member, and then prints a start command with its name, address and TLS", async () => {
    const restore = (...flags: string[]) =>
      succeeds(...archive, "--data-dir", join(temporaryFolder(), "data"), ...flags);
    assert.match(await restore(), / serve --data-dir \S+\n$/);
    assert.match(
      await restore("--name", "n1", "--initial-advertise-peer-urls", "https://10.0.0.1:2380"),
      /including n1, with their usual settings and --rejoin.*\n.*\n.* --name n1 .* --listen-client-urls https:\/\/10\.0\.0\.1:2379\n$/,
    );
  });

  it("rejects an initial cluster of several members for an archive, whose end can differ between restores", async () => {
    const dataDir = join(temporaryFolder(), "data");
    const env = { ETCD_INITIAL_CLUSTER: "default=http://localhost:2380,other=http://localhost:2480" };
    const { stderr } = await metastore([...archive, "--data-dir", dataDir], { env });
    assert.match(stderr, /restores a cluster of one member, but the initial cluster lists 2/);
    assert.ok(!existsSync(dataDir));
  });
});
