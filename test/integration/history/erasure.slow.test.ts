/** Tests `compact --forget` on three real members, by searching their data directories. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readdirSync, readFileSync, watch } from "node:fs";
import { join, relative } from "node:path";
import { connect, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { NodeFs } from "../../../src/lib/fs/fs.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { Cluster, type Member } from "../../e2e/cluster/harness/index.ts";
import { checkBuild } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { readChangeFile } from "../../unit/history/change-files/change-files.ts";
import { cleanUp, metastore, temporaryFolder } from "../support/cli-process.ts";

/** Returns a value without repetitions, so that the compression of a table cannot hide its first copy. */
function secretOf(name: string, outputLength = 48): string {
  return createHash("shake256", { outputLength }).update(name).digest("base64");
}

/** Returns the files of a member that have a part of the value. Change files are decoded. */
async function filesWith({ folder }: Member, value: string): Promise<string[]> {
  const hasPart = (text = "") => [0, 16, 32].some((at) => text.includes(value.slice(at, at + 16)));
  const root = join(folder, "data");
  const found: string[] = [];
  for (const entry of readdirSync(root, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const path = join(entry.parentPath, entry.name);
    try {
      const isChangeFile = entry.parentPath.endsWith("changes") && !entry.name.endsWith(".tmp");
      const changes = isChangeFile ? await readChangeFile(new NodeFs(), path) : [];
      const texts = changes.flatMap(({ record, previous }) => [record.value, previous?.value]);
      if ([readFileSync(path, "latin1"), ...texts].some(hasPart)) found.push(relative(root, path));
    } catch (error) {
      // A running member may delete a file after it was listed.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    }
  }
  return found;
}

for (const storage of ["memory", "rocksdb"] as const) {
  describe(`compact --forget on three members with --storage ${storage}`, function () {
    this.timeout(240_000);
    let cluster: Cluster;
    let client: MetaStoreClient;

    before(async function () {
      skipIf(this, storage === "rocksdb" && rocksSkipReason);
      checkBuild();
      const folder = temporaryFolder();
      cluster = await Cluster.start({ kind: "metastore", size: 3, folder, storage, isProxied: false });
      client = connect({ endpoints: cluster.members[0]!.endpoint, timeoutMs: 60_000 });
    });

    after(async () => {
      client?.destroy();
      await cluster?.close();
      cleanUp();
    });

    async function forget(...flags: string[]): Promise<string> {
      const env = { METASTORE_ENDPOINTS: cluster.members[0]!.endpoint, METASTORE_TIMEOUT: "2m" };
      const { exitCode, stdout, stderr } = await metastore(["compact", "now", "--forget", ...flags], { env });
      assert.equal(exitCode, 0, stderr);
      return stdout.toString();
    }

    async function waitUntilErased(member: Member, secret: string): Promise<void> {
      const isErased = async () => (await filesWith(member, secret)).length === 0;
      await until(isErased, `${member.name} erases the value`, 60_000);
    }

    it("has erased overwritten and deleted values from every file when it succeeds", async () => {
      const [small, large, packed] = [secretOf("small"), secretOf("large", 30_000), secretOf("packed")];
      await client.put("small", small);
      await client.put("large", large);
      for (let i = 0; i < 40; i++) await client.put(`packed/${i}`, packed);
      await client.put("kept", "current");
      // The values are still current, so this writes them to a snapshot or to RocksDB's last level.
      await forget();
      await client.put("copy", small);
      await client.put("small", "rotated");
      await client.delete("large");
      await client.kv.compact((await client.put("copy", "rotated")).revision);
      await client.delete(prefix("packed/"));
      for (const member of cluster.members) {
        const folders = async () =>
          new Set((await filesWith(member, small)).map((path) => path.split("/")[1]));
        await until(async () => (await folders()).has("changes"), "the change log has the value", 60_000);
        assert.deepEqual(await folders(), new Set(["changes", "wal", storage === "memory" ? "snap" : "db"]));
      }

      assert.match(await forget(), /^compacted and forgot up to revision \d+\n$/);
      for (const member of cluster.members)
        for (const secret of [small, large, packed]) assert.deepEqual(await filesWith(member, secret), []);

      await Promise.all(cluster.members.map((member) => member.kill()));
      await cluster.heal(60_000);
      assert.equal((await client.get("kept"))?.string(), "current");
      assert.equal((await client.get("small"))?.string(), "rotated");
    });

    it("erases a value that only the log has, although the revision has been forgotten before", async () => {
      const secret = secretOf("rejected");
      await forget();
      await assert.rejects(client.kv.put("rejected", secret, { lease: 7n }));
      assert.notDeepEqual(await filesWith(cluster.members[0]!, secret), []);
      await forget();
      for (const member of cluster.members) assert.deepEqual(await filesWith(member, secret), []);
    });

    it("names a member that is down, which erases the value when it returns", async () => {
      const secret = secretOf("down");
      const down = cluster.members[2]!;
      await client.put("down", secret);
      await forget();
      await down.kill();
      await cluster.waitForLeader();
      await client.delete("down");
      assert.match(await forget(), /^member m3 is down or unreachable/m);
      assert.deepEqual(JSON.parse(await forget("-o", "json")).unreachableMembers, ["m3"]);
      for (const member of cluster.upMembers) assert.deepEqual(await filesWith(member, secret), []);
      assert.notDeepEqual(await filesWith(down, secret), []);

      await cluster.heal(60_000);
      await waitUntilErased(down, secret);
    });

    describe("with --match", () => {
      /** Puts a secret in every kind of file, and replaces it. Returns the revision that has replaced it, and has changed another key too. */
      async function leak(name: string, secret: string): Promise<number> {
        await client.put(`${name}/color`, "blue");
        await client.put(`${name}/secret`, secret);
        await client.put(`${name}/secret-copy`, secret);
        await forget("--match", `${name}/secret`);
        for (const member of cluster.members) {
          const folders = (await filesWith(member, secret)).map((path) => path.split("/")[1]);
          assert.ok(folders.includes("changes") && folders.includes(storage === "memory" ? "snap" : "db"));
        }
        await client.put(`${name}/secret`, secret);
        await client.delete(`${name}/secret-copy`);
        await client.txn({ then: [op.put(`${name}/secret`, "rotated"), op.put(`${name}/color`, "red")] });
        return (await client.get(`${name}/color`))!.revision;
      }

      /** Checks that each member has the history of the other key, and that an undo restores that key. */
      async function assertUndoable(name: string, revision: number): Promise<void> {
        for (const { endpoint, name: member } of cluster.members) {
          const url = `http://${endpoint}/v1/keys/${name}/color?revision=${revision - 1}`;
          const hasHistory = async () => (await (await fetch(url)).text()) === "blue";
          await until(hasHistory, `${member} has the history`, 60_000);
        }
        const env = { METASTORE_ENDPOINTS: cluster.members[2]!.endpoint, METASTORE_TIMEOUT: "2m" };
        const { exitCode, stderr } = await metastore(["undo", String(revision), "--yes"], { env });
        assert.equal(exitCode, 6, stderr);
        assert.equal((await client.get(`${name}/color`))?.string(), "blue");
        assert.equal((await client.get(`${name}/secret`))?.string(), "rotated");
      }

      it("has erased the old values from every file when it succeeds", async () => {
        const secret = secretOf("matched", 150_000);
        const revision = await leak("matched", secret);
        assert.match(await forget("--match", "matched/secret*"), /the old values of 2 keys/);
        for (const member of cluster.members) assert.deepEqual(await filesWith(member, secret), []);
        await assertUndoable("matched", revision);
      });

      it("erases them on a member that was down, when that returns", async () => {
        const secret = secretOf("absent");
        const revision = await leak("absent", secret);
        const down = cluster.members[2]!;
        await down.kill();
        await cluster.waitForLeader();
        assert.match(await forget("--match", "absent/secret*"), /^member m3 is down or unreachable/m);
        for (const member of cluster.upMembers) assert.deepEqual(await filesWith(member, secret), []);
        assert.notDeepEqual(await filesWith(down, secret), []);
        await cluster.heal(60_000);
        await waitUntilErased(down, secret);
        await assertUndoable("absent", revision);
      });

      it("erases them on a member that is killed during the erasure", async () => {
        const secret = secretOf("killed");
        const revision = await leak("killed", secret);
        const killed = cluster.members[1]!;
        const watcher = watch(join(killed.folder, "data/member/changes"));
        const touched = once(watcher, "change");
        const erasure = client.kv.compact(revision, { forget: true, match: ["killed/secret*"] });
        await touched;
        watcher.close();
        await killed.kill();
        // The call can fail if the member was the leader. Its command has been committed, because the member has acted on it.
        await erasure.catch(() => undefined);
        await cluster.heal(60_000);
        for (const member of cluster.members) await waitUntilErased(member, secret);
        await assertUndoable("killed", revision);
      });
    });

    it("names a member that does not respond, which erases the value when it resumes", async () => {
      const secret = secretOf("paused");
      const leader = await cluster.waitForLeader();
      const paused = cluster.members.slice(1).find((member) => member !== leader)!;
      await client.put("paused", secret);
      await forget();
      await client.delete("paused");
      paused.pause();
      assert.deepEqual(JSON.parse(await forget("-o", "json")).unreachableMembers, [paused.name]);
      paused.resume();
      await waitUntilErased(paused, secret);
    });
  });
}
