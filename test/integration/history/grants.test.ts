/** Runs the commands as a user who was given its prefixes after their first changes. The tests build on each other. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import {
  cleanUp,
  metastore,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

const SECRET = "hunter2";
const flags = ["--listen-peer-urls=http://127.0.0.1:0", "--bcrypt-cost=4"];

describe("The history from before a grant", function () {
  this.timeout(240_000);
  let server: TestServer;
  let root: MetaStoreClient;
  /** The revision at which the secret existed. */
  let secretRevision: number;
  /** The revision at which alice was given shop/. */
  let grantRevision: number;

  function connectRoot(): void {
    root = connect({ endpoints: server.endpoint, user: { name: "root", password: "pw" }, timeoutMs: 60_000 });
  }

  async function run(user: string, line: string, expectedCode = 0) {
    const env = {
      METASTORE_ENDPOINTS: server.endpoint,
      METASTORE_USER: `${user}:pw`,
      METASTORE_TIMEOUT: "1m",
    };
    const { exitCode, stdout, stderr } = await metastore(line.split(" "), { env });
    assert.equal(exitCode, expectedCode, `${line}\n${stdout}${stderr}`);
    const text = `${stdout}${stderr}`;
    if (user !== "root") assert.ok(!text.includes(SECRET), text);
    return text;
  }

  const put = async (key: string, value: string) => (await root.kv.put(key, value)).header.revision;
  const textOf = async (key: string) => (await root.get(key))?.value.toString();
  const compact = async () => await root.kv.compact(await put("other", ""), { physical: true });

  before(async () => {
    server = await startTestServer({ flags });
    connectRoot();
    await root.auth.userAdd("root", "pw");
    await root.auth.userGrantRole("root", "root");
    await root.auth.enable();
    await put("shop/price", "10");
    secretRevision = await put("shop/password", SECRET);
    grantRevision = await put("shop/password", "rotated");
    await run("root", "user add alice:pw --prefix shop/");
  });
  after(async () => {
    await root.close();
    cleanUp();
  });

  async function assertGap(): Promise<void> {
    assert.match(await run("alice", "log shop/ --patch"), /of the keys that you were given later/);
    assert.match(await run("alice", "history shop/password"), /rotated.*needs root or an earlier grant/s);
    await run("alice", `get shop/password --rev ${secretRevision}`, 8);
    await run("alice", `export shop/ --rev ${secretRevision}`, 8);
    await run("alice", `diff shop/ --rev ${secretRevision}`, 8);
    assert.match(await run("root", "log shop/ --patch"), new RegExp(SECRET));
  }

  it("is a gap for every command that reads, and complete for root, before any compaction", async () => {
    await assertGap();
  });

  it("is explained by the grant and its revision, and not by a compaction", async () => {
    const reads = ["get shop/password", "export shop/", "diff shop/", "blame shop/", "ls shop/", "du shop/"];
    for (const command of [...reads, "watch shop/ --prefix", "watch shop/password"]) {
      const text = await run("alice", `${command} --rev ${secretRevision}`, 8);
      assert.match(text, new RegExp(`was given them at revision ${grantRevision}`), command);
      assert.doesNotMatch(text, /compacted/, command);
    }
  });

  it("is the same after a compaction", async () => {
    await compact();
    await assertGap();
  });

  it("stops an undo or a rollback that needs it", async () => {
    await put("shop/price", "11");
    const text = await run("alice", `undo --all shop/ --rev ${grantRevision}.. --yes`, 8);
    assert.match(text, /only root or a user with an earlier grant can read them/);
    await run("alice", `rollback shop/ --prefix --rev ${secretRevision} --yes`, 8);
    assert.equal(await textOf("shop/price"), "11");
  });

  it("does not keep the user from undoing a later mistake on older keys, also after one more prefix", async () => {
    const [, id] = /metastore undo (\S+)/.exec(await run("alice", "del shop/ --prefix --yes"))!;
    await put("blog/password", SECRET);
    await put("blog/password", "rotated");
    await root.auth.roleGrantPermission("alice", "readWrite", prefix("blog/"));
    await compact();
    assert.match(await run("alice", "log --patch"), /shop\/price/);
    const listed = /^\S+@shop\/\S*/m.exec(await run("alice", "log"))![0];
    await run("alice", `undo ${listed} --dry-run`);
    assert.doesNotMatch(await run("alice", `undo ${id} --yes`), /Not examined/);
    assert.deepEqual([await textOf("shop/price"), await textOf("shop/password")], ["11", "rotated"]);
    await run("alice", `rollback shop/ --prefix --rev ${grantRevision} --yes`);
    assert.equal(await textOf("shop/price"), "10");
  });

  it("stays the same after undo --auth has taken back a revocation", async () => {
    await root.auth.roleDelete("alice");
    await compact();
    await run("root", "undo --auth --deleted role/alice --since 2020-01-01 --yes");
    assert.match(await run("alice", `get shop/password --rev ${grantRevision}`), /rotated/);
    await run("alice", `get shop/password --rev ${secretRevision}`, 8);
  });

  it("includes the old versions of a backup that is restored without a jump of the revision", async () => {
    const revision = await put("mail/password", SECRET);
    await put("mail/password", "rotated");
    await root.auth.roleGrantPermission("alice", "read", prefix("mail/"));
    const [backup, dataDir] = [join(temporaryFolder(), "backup.snap"), temporaryFolder()];
    await run("root", `snapshot save ${backup}`);
    await root.close();
    await server.stop();
    await run("root", `snapshot restore ${backup} --data-dir ${join(dataDir, "data")} --bump-revision 0`);
    server = await startTestServer({ dataDir, flags });
    connectRoot();
    const later = await put("mail/password", "later");
    await compact();
    await run("alice", `get mail/password --rev ${revision}`, 8);
    assert.match(await run("alice", `get mail/password --rev ${later - 1}`), /rotated/);
    assert.match(await run("root", `get mail/password --rev ${revision}`), new RegExp(SECRET));
  });
});
