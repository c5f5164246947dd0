import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { renameSync } from "node:fs";
import { join } from "node:path";
import { allKeys, between, connect, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { readCommandBlocks } from "../../e2e/cluster/harness/command-blocks.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { skip } from "../../support/harness/skip.ts";
import { cleanUp, shell, startTestServer, temporaryFolder } from "../support/cli-process.ts";

const MANY_KEYS = process.env["METASTORE_FULL"] === "1" ? 100_000 : 10_000;
const KEYS_PER_TXN = 100;
const root = { name: "root", password: "pw" };
const alice = { name: "alice", password: "hers" };

/** Returns the command blocks of the migration guide, each joined into one shell command. */
function readMigrationCommands(): [toMetaStore: string, serve: string, toEtcd: string] {
  const blocks = [...readCommandBlocks("docs/operations/migrate-from-etcd.md").values()].flat();
  assert.equal(blocks.length, 3);
  return blocks.map((block) => block.trim().replaceAll("\n", " && ")) as [string, string, string];
}

async function putMany(client: MetaStoreClient): Promise<void> {
  for (let first = 0; first < MANY_KEYS; first += KEYS_PER_TXN) {
    const puts = Array.from({ length: KEYS_PER_TXN }, (_, i) =>
      op.put(`many/${first + i}`, `value ${first + i}`),
    );
    await client.txn({ then: puts });
  }
}

async function enableAuth({ auth }: MetaStoreClient): Promise<void> {
  for (const { name, password } of [root, alice]) await auth.userAdd(name, password);
  await auth.userAdd("by-certificate", undefined);
  for (const role of ["root", "editor", "unused"]) await auth.roleAdd(role);
  await auth.roleGrantPermission("editor", "readWrite", prefix("key/"));
  await auth.roleGrantPermission("editor", "read", between("many/1", "many/2"));
  await auth.userGrantRole(root.name, "root");
  await auth.userGrantRole(alice.name, "editor");
  await auth.enable();
}

/** Writes a varied history: puts, leases, deletions, several keys in one revision, and a compaction in the middle. */
async function fill(client: MetaStoreClient): Promise<void> {
  const { kv, leases } = client;
  const granted = [await leases.grant(3_000), await leases.grant(4_000)];
  for (let i = 0; i < 60; i++) {
    const value = `${i}`.padEnd(i * 37, "v");
    const { id } = granted[i % 2]!;
    await client.txn({
      then: [0, 1, 2].map((part) =>
        op.put(`key/${(i * 7 + part) % 80}`, value, part === 0 ? { lease: id } : {}),
      ),
    });
    if (i % 5 === 0) await kv.delete(`key/${i}`);
  }
  await kv.compact(40);
  await kv.put("last", "one");
  await kv.delete("last");
}

/** Returns everything that a client can read: keys, history, leases, users and roles. */
async function contentOf({ kv, leases, maintenance, auth }: MetaStoreClient): Promise<unknown> {
  const { revision: newest } = (await kv.range("none")).header;
  const history: unknown[] = [];
  // Skip the compacted revision, for which etcd returns the hash cached by the compaction until it restarts.
  for (let revision = 41; revision <= newest - MANY_KEYS / KEYS_PER_TXN; revision += 3) {
    const { kvs } = await kv.range(allKeys, { revision });
    const { hash, compactRevision } = await maintenance.hashKv(revision);
    history.push({ revision, hash, compactRevision, kvs: kvs.map((each) => JSON.stringify(each)) });
  }
  const ids = (await leases.list()).toSorted((left, right) => (left < right ? -1 : 1));
  const statuses = await Promise.all(ids.map((id) => leases.timeToLive(id, { keys: true })));
  const { kvs } = await kv.range(allKeys);
  assert.ok(kvs.length > MANY_KEYS);
  return {
    newest,
    // Compare a hash, so that a failure does not print every key.
    keys: createHash("sha256").update(JSON.stringify(kvs)).digest("hex"),
    hash: (await maintenance.hashKv(newest)).hash,
    history,
    users: await Promise.all((await auth.userList()).map(async (name) => [name, await auth.userGet(name)])),
    roles: await Promise.all((await auth.roleList()).map(async (name) => [name, await auth.roleGet(name)])),
    leases: statuses.map((each) => [each?.id, each?.grantedTtl, each?.keys.map(String).toSorted()]),
  };
}

describe("Migration as in docs/operations/migrate-from-etcd.md", function () {
  this.timeout(120_000);
  const running: { stop(): Promise<unknown> }[] = [];
  const clients: MetaStoreClient[] = [];
  const clientOf = (endpoint: string, user?: typeof root): MetaStoreClient => {
    const client = connect({ endpoints: endpoint, timeoutMs: 30_000, ...(user && { user }) });
    clients.push(client);
    return client;
  };
  before(function () {
    if (["etcd", "etcdctl", "etcdutl"].every((name) => findProgram(name) !== undefined)) return;
    skip(this, "etcd, etcdctl and etcdutl are not on the PATH");
  });
  after(async () => {
    for (const client of clients) client.destroy();
    await Promise.all(running.map((each) => each.stop()));
    cleanUp();
  });

  async function run(line: string, folder: string, endpoint: string): Promise<void> {
    const env = { ETCDCTL_ENDPOINTS: endpoint, ETCDCTL_USER: `${root.name}:${root.password}` };
    const { exitCode, stderr } = await shell(`cd ${folder} && ${line}`, env);
    assert.equal(exitCode, 0, `${line}: ${stderr}`);
  }

  async function assertHolds(endpoint: string, content: unknown): Promise<void> {
    assert.deepEqual(await contentOf(clientOf(endpoint, root)), content);
    const asAlice = clientOf(endpoint, alice);
    assert.equal((await asAlice.get("many/1"))?.string(), "value 1");
    await assert.rejects(asAlice.get("many/2"), { code: "PERMISSION_DENIED" });
  }

  it(`preserves ${MANY_KEYS} keys, history, leases, users, roles and hashes from etcd to MetaStore and back`, async () => {
    const [toMetaStore, serve, toEtcd] = readMigrationCommands();
    const first = await ServerProcess.start({ kind: "etcd", folder: temporaryFolder() });
    running.push(first);
    for (const step of [fill, putMany, enableAuth]) await step(clientOf(first.endpoint));
    const content = await contentOf(clientOf(first.endpoint, root));

    // Test servers pick their own ports and expect their data in a folder named "data", so the restored directories are renamed.
    const folder = temporaryFolder();
    const dataDirOf = (line: string): string => join(folder, /--data-dir (\S+)/.exec(line)![1]!);
    await run(toMetaStore, folder, first.endpoint);
    const live = `metastore get key/ --prefix -o jsonl | sed 's/"value":"[0-9v]*",//; s/,"more":true//'`;
    await run(
      `metastore snapshot ls move.db key/ -o jsonl > listed && ${live} | cmp - listed`,
      folder,
      first.endpoint,
    );
    renameSync(dataDirOf(serve), join(folder, "data"));
    const ours = await startTestServer({ dataDir: folder });
    running.push(ours);
    await assertHolds(ours.endpoint, content);

    await run("etcdctl snapshot save job.db && etcdutl snapshot status job.db", folder, ours.endpoint);
    await run(toEtcd, folder, ours.endpoint);
    const second = temporaryFolder();
    renameSync(dataDirOf(toEtcd), join(second, "data"));
    const last = await ServerProcess.start({ kind: "etcd", folder: second });
    running.push(last);
    await assertHolds(last.endpoint, content);
  });
});
