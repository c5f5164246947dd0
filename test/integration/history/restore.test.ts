/** Restores backups and archives, and reads and undoes what happened before. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { globSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { newestPoint, readCatalog } from "../../../src/cli/archive/index.ts";
import { openStore } from "../../../src/cli/archive/store/index.ts";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { run } from "../grammar/in-process.ts";
import { cleanUp, metastore, startCli, startTestServer, temporaryFolder } from "../support/cli-process.ts";

type Member = Awaited<ReturnType<typeof serve>>;
const clients: MetaStoreClient[] = [];
const root = { name: "root", password: "of-root" };

async function succeeds(...words: string[]): Promise<string> {
  const ran = await run(words);
  assert.equal(ran.exitCode, 0, ran.stderr);
  return ran.stdout;
}

async function serve(flags: readonly string[] = [], dataDir = temporaryFolder()) {
  const server = await startTestServer({
    dataDir,
    flags: ["--listen-peer-urls=http://127.0.0.1:0", ...flags],
  });
  const as = (options = {}): MetaStoreClient => {
    clients.push(connect({ endpoints: server.endpoint, timeoutMs: 60_000, ...options }));
    return clients.at(-1)!;
  };
  const connection = [`--endpoints=${server.endpoint}`, "--timeout=1m"];
  const cli = (...words: string[]) => succeeds(...words, ...connection);
  return { ...server, client: as(), as, connection, cli };
}

async function save(member: Member, ...flags: string[]): Promise<string> {
  const file = join(temporaryFolder(), "backup.snap");
  await member.cli("snapshot", "save", file, ...flags);
  return file;
}

async function restore(file: string, flags: readonly string[] = [], serveFlags = flags): Promise<Member> {
  const folder = temporaryFolder();
  await succeeds("snapshot", "restore", file, `--data-dir=${join(folder, "data")}`, ...flags);
  return await serve(serveFlags, folder);
}

/** Returns the versions of a key, newest first, each as its value and its note. */
async function versionsOf(client: MetaStoreClient, key: string): Promise<string[]> {
  return (await Array.fromAsync(client.history(key))).flatMap((each) => {
    if (each.type === "compacted") return [];
    if (!("kv" in each)) return each.type;
    return `${each.type === "put" ? each.kv.string() : "deleted"} ${each.stamp?.note ?? "?"}`.trim();
  });
}

const compact = async ({ client }: Member) =>
  client.kv.compact((await client.kv.range("any")).header.revision);
const currentOf = async ({ client }: Member, key: string) => (await client.get(key))?.string();
/** Change files store a large value that does not compress as it is, so a search for its start finds it. */
const newSecret = (): Buffer => randomBytes(200_000);

function filesWith(secret: Buffer, folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => {
    const path = join(folder, name);
    return (
      statSync(path, { throwIfNoEntry: false })?.isFile() &&
      readFileSync(path).includes(secret.subarray(0, 64))
    );
  });
}

describe("The history after a restore", function () {
  this.timeout(180_000);
  afterEach(() => {
    for (const client of clients.splice(0)) client.destroy();
    cleanUp();
  });

  describe("from a backup", () => {
    for (const engine of ["memory", "rocksdb"])
      it(`has the same log, blame and IDs, and can be undone after one restore and after two, with ${engine}`, async function () {
        if (engine === "rocksdb") skipIf(this, rocksSkipReason);
        const flags = [`--storage=${engine}`];
        const first = await serve(flags);
        const [alice, bob] = [first.as({ author: "alice" }), first.as({ author: "bob" })];
        const compacted = newSecret();
        await alice.put("app/old", compacted);
        await alice.put("app/old", "current", { note: "before the compaction" });
        await compact(first);
        for (const key of ["a", "b", "c"]) await alice.put(`app/${key}`, "good", { note: "setup" });
        const { revision: good } = await alice.put("app/d", "good", { note: "setup" });
        const operation = await bob.operation({ note: "deploy" });
        await operation.put("app/a", "bad");
        await bob.delete("app/b", { note: "cleanup" });
        const { revision: undone } = await bob.put("app/c", "bad", { note: "typo" });
        await first.cli("undo", String(undone), "--yes");
        await bob.put("app/d", "bad", { note: "late" });
        const read = async ({ cli }: Member) => ({
          log: (await cli("log", "app/"))
            // The backup lacks what precedes the compaction, which was only a moment earlier.
            .replaceAll(" (may have begun earlier)", "")
            .split("\n")
            .filter((line) => /setup|deploy|cleanup|typo|late|undo/i.test(line)),
          blame: await cli("blame", "app/"),
          diff: await cli("diff", "app/", `--rev=${good}..${good + 2}`),
        });
        const before = await read(first);
        assert.match(before.blame, /alice.*before the compaction/);
        const file = await save(first);
        assert.ok(!readFileSync(file).includes(compacted.subarray(0, 64)));

        const second = await restore(file, flags);
        assert.deepEqual(await read(second), before);
        await assert.rejects(second.client.kv.range("app/a", { revision: good }), { etcdCode: "compacted" });
        await second.client.undo(operation.id);
        assert.equal(await currentOf(second, "app/a"), "good");

        const third = await restore(await save(second), flags);
        const [id] = before.log.find((line) => line.includes("cleanup"))!.split("\t");
        await third.cli("undo", id!, "--yes");
        assert.equal(await currentOf(third, "app/b"), "good");
        assert.deepEqual(await versionsOf(third.client, "app/d"), ["bad late", "good setup"]);
        await third.cli("rollback", "app/", "--prefix", `--rev=${good}`, "--yes");
        assert.equal(await currentOf(third, "app/d"), "good");

        await compact(third);
        const fourth = await restore(await save(third), flags);
        assert.equal((await versionsOf(fourth.client, "app/d")).length, 1);
      });

    it("reaches back as far as the restore has said, also after a second restore", async () => {
      const first = await serve();
      await first.client.put("a", "lost");
      const { revision } = await first.client.put("a", "good");
      await compact(first);
      const file = await save(first);
      const restoring = (from: string) =>
        succeeds("snapshot", "restore", from, `--data-dir=${join(temporaryFolder(), "data")}`);
      assert.match(
        await restoring(file),
        /\nUndo reaches no change from before this restore\n.*An archive keeps more/,
      );

      await first.client.put("a", "bad");
      const later = await save(first);
      const second = await restore(later);
      await second.client.put("other", "1");
      const again = await save(second);
      for (const each of [later, again]) {
        assert.match(
          await restoring(each),
          new RegExp(`\nUndo reaches back to revision ${revision + 1}, from .* ago\n.*An archive`),
        );
        const words = ["snapshot", "restore", each, `--data-dir=${join(temporaryFolder(), "data")}`];
        assert.equal(
          JSON.parse((await run(words, { isJson: true })).stdout).undoReach.revision,
          revision + 1,
        );
      }
      const third = await restore(again);
      assert.equal((await run(["undo", `${revision}`, "--yes", ...third.connection])).exitCode, 8);
      await third.cli("undo", `${revision + 1}`, "--yes");
      assert.equal(await currentOf(third, "a"), "good");
    });

    for (const bump of ["0", "1000"])
      it(`can be read by time and undone with --bump-revision ${bump}, also from a stopped member`, async () => {
        const first = await serve();
        await first.client.put("a", "good", { note: "first" });
        // A commit time has a precision of one second.
        await sleep(1_100);
        const time = new Date();
        await sleep(1_100);
        const { revision } = await first.client.put("a", "bad", { note: "second" });
        const second = await restore(await save(first), [`--bump-revision=${bump}`], []);
        assert.equal(await second.client.revisionAt(time), revision - 1);
        assert.deepEqual(await versionsOf(second.client, "a"), ["bad second", "good first"]);
        await second.cli("get", "a", `--rev=${revision - 1}`);
        await second.stop();
        const file = join(temporaryFolder(), "stopped.snap");
        await succeeds("snapshot", "save", file, `--data-dir=${join(second.dataDir, "data")}`);
        const third = await restore(file);
        await third.cli("undo", String(revision), "--yes");
        assert.equal(await currentOf(third, "a"), "good");
      });

    it("has no state for a time whose writes it has discarded, and still lists by that time", async () => {
      const first = await serve();
      await first.client.put("a", "saved");
      const file = await save(first);
      await first.client.put("a", "lost");
      // A commit time has a precision of one second.
      await sleep(2_100);
      const time = new Date().toISOString();
      const second = await restore(file);
      await second.client.put("b", "new", { note: "after the restore" });
      for (const command of ["get a", "export a", "rollback a --dry-run"]) {
        const ran = await run([...command.split(" "), `--at=${time}`, ...second.connection]);
        assert.equal(ran.exitCode, 8, `${command}: ${ran.stdout}${ran.stderr}`);
        assert.match(ran.stderr, /restore/);
      }
      assert.match(await second.cli("log", `--since=${time}`), /^[^\n]*after the restore[^\n]*\n$/);
    });

    it("shows a user what the grants reached before, and keeps the changes to roles", async () => {
      const first = await serve(["--bcrypt-cost=4"]);
      const { auth } = first.client;
      await auth.roleAdd("reader");
      await auth.roleGrantPermission("reader", "read", prefix("app/"));
      for (const name of ["root", "early", "late", "revoked"]) await auth.userAdd(name, `of-${name}`);
      await auth.userGrantRole("root", "root");
      for (const name of ["early", "revoked"]) await auth.userGrantRole(name, "reader");
      for (const value of ["1", "2"]) await first.client.put("app/a", value);
      await auth.userGrantRole("late", "reader");
      await first.client.put("app/a", "3");
      await auth.userRevokeRole("revoked", "reader");
      await auth.enable();
      const login = `--user=root:${root.password}`;
      const second = await restore(await save(first, login));
      const seenBy = (name: string) =>
        versionsOf(second.as({ user: { name, password: `of-${name}` } }), "app/a");
      assert.deepEqual(await seenBy("early"), ["3", "2", "1"]);
      assert.deepEqual(await seenBy("late"), ["3", "2"]);
      assert.equal(await second.cli("log", "--auth", login), await first.cli("log", "--auth", login));
    });

    it("leaves out the prefixes that the saving member excluded, and what the retention no longer covers", async () => {
      const first = await serve(["--change-log-exclude=secret/"]);
      for (const key of ["secret/a", "app/a"])
        for (const value of ["old", "new"]) await first.client.put(key, value);
      const file = await save(first);
      const second = await restore(file);
      assert.deepEqual(await versionsOf(second.client, "app/a"), ["new", "old"]);
      await until(
        async () => !(await versionsOf(second.client, "secret/a")).includes("old"),
        "the jump is saved",
        60_000,
      );
      const third = await restore(file, [], ["--change-log-retention=1s"]);
      await until(
        async () => !(await versionsOf(third.client, "app/a")).includes("old"),
        "the changes expire",
        60_000,
      );
    });
  });

  describe("from an archive", () => {
    async function archived(member: Member) {
      const url = join(temporaryFolder(), "archive");
      const catalog = async () => readCatalog(await openStore(url, { access: "write" }));
      let archiver: Awaited<ReturnType<typeof startCli>> | undefined;
      const catchUp = async ({ client } = member): Promise<void> => {
        const { revision } = await client.put("mark", "");
        await until(
          async () => newestPoint(await catalog())?.revision === revision,
          "the archiver catches up",
          60_000,
        );
      };
      const startChain = async (from = member): Promise<void> => {
        await archiver?.kill("SIGTERM");
        const { length } = (await catalog()).chains;
        const flags = ["--plaintext", "--interval=100ms", `--spool=${temporaryFolder()}`];
        archiver = await startCli(["archive", "run", url, ...flags, ...from.connection]);
        await until(
          async () => (await catalog()).chains[length]?.restorable !== undefined,
          "a base is stored",
          60_000,
        );
      };
      const replay = async (...flags: string[]) => {
        const file = join(temporaryFolder(), "replayed.snap");
        const { exitCode, stderr } = await metastore([
          "archive",
          "restore",
          url,
          `--output=${file}`,
          ...flags,
        ]);
        assert.equal(exitCode, 0, stderr);
        assert.deepEqual(readdirSync(join(file, "..")), ["replayed.snap"]);
        return { file, stderr };
      };
      await startChain();
      return { url, catchUp, startChain, replay, stop: () => archiver!.kill("SIGTERM") };
    }

    it("has the compacted changes since the base, none after the point, and none of an excluded prefix", async () => {
      const first = await serve(["--change-log-exclude=secret/"]);
      await first.client.put("app/a", "good", { note: "before the base" });
      const archive = await archived(first);
      const [excluded, excludedLater] = [newSecret(), newSecret()];
      for (const value of [excluded, "new"]) await first.client.put("secret/a", value);
      for (const value of [excludedLater, "new"]) await first.client.put("later/a", value);
      const { revision: mistake } = await first.client.delete("app/a", { note: "cleanup" });
      await first.client.put("app/b", "1");
      await compact(first);
      const { revision } = await first.client.put("app/b", "2");
      await first.client.put("app/b", "3");
      await archive.catchUp();
      const { file } = await archive.replay(`--rev=${revision}`);
      assert.ok(!readFileSync(file).includes(excluded.subarray(0, 64)));
      assert.ok(readFileSync(file).includes(excludedLater.subarray(0, 64)));

      const second = await restore(file, [], ["--change-log-exclude=secret/,later/"]);
      assert.deepEqual(filesWith(excludedLater, second.dataDir), []);
      assert.deepEqual(await versionsOf(second.client, "app/a"), ["deleted cleanup", "good before the base"]);
      assert.deepEqual(await versionsOf(second.client, "app/b"), ["2", "1"]);
      await assert.rejects(second.client.undo(String(mistake - 1)), /later\//);
      await second.client.undo(String(mistake));
      assert.equal(await currentOf(second, "app/a"), "good");
    });

    for (const place of ["the same chain", "a later chain", "a later timeline"])
      it(`lacks the values that a matched erasure after the point covers, which is in ${place}`, async () => {
        const first = await serve();
        const archive = await archived(first);
        const secrets = [newSecret(), newSecret()];
        await first.client.put("db/password", secrets[0]!);
        await first.client.put("db/password", secrets[1]!);
        await first.client.put("app/a", "good");
        await compact(first);
        await first.client.put("db/password", "replaced", { note: "rotation" });
        const { revision } = await first.client.put("app/a", "bad");
        await archive.catchUp();
        if (place !== "the same chain") await archive.stop();
        const erasing = place === "a later timeline" ? await restore(await save(first)) : first;
        await erasing.cli("compact", "now", "--forget", "--match=*/password", "--yes");
        if (place !== "the same chain") await archive.startChain(erasing);
        await archive.catchUp(erasing);

        const { file, stderr } = await archive.replay(`--rev=${revision}`);
        assert.match(stderr, /records a later compact --forget/);
        const second = await restore(file);
        for (const secret of secrets)
          assert.deepEqual(
            [join(file, ".."), second.dataDir].flatMap((folder) => filesWith(secret, folder)),
            [],
          );
        assert.match(await second.cli("log", "db/"), /rotation/);
        const refused = await run(["undo", String(revision - 1), "--yes", ...second.connection]);
        assert.match(refused.stderr + refused.stdout, /erased/);
        assert.equal(await currentOf(second, "db/password"), "replaced");
        await second.client.undo(String(revision));
        assert.equal(await currentOf(second, "app/a"), "good");
      });

    it("warns if a later chain is too damaged to show its erasures, and still restores the point", async () => {
      const first = await serve();
      const archive = await archived(first);
      await first.client.put("a", "old");
      const { revision } = await first.client.put("a", "new");
      await archive.catchUp();
      await archive.startChain();
      await archive.catchUp();
      await archive.stop();
      const part = globSync(join(archive.url, "*", "part-*"))
        .sort()
        .at(-1)!;
      writeFileSync(part, readFileSync(part).fill(0));
      const { file, stderr } = await archive.replay(`--rev=${revision}`);
      assert.match(stderr, /cannot check chain \w+ for a later compact --forget, so repeat/);
      assert.deepEqual(await versionsOf((await restore(file)).client, "a"), ["new", "old"]);
    });

    it("lacks all old values after a later full erasure, but not after one that the cluster rejected", async () => {
      const first = await serve();
      const archive = await archived(first);
      await first.client.put("a", "old");
      const { revision } = await first.client.put("a", "new");
      await assert.rejects(first.client.kv.compact(revision + 1, { forget: true }), {
        etcdCode: "futureRevision",
      });
      await archive.catchUp();
      const kept = await restore((await archive.replay(`--rev=${revision}`)).file);
      assert.deepEqual(await versionsOf(kept.client, "a"), ["new", "old"]);
      await first.cli("compact", "now", "--forget", "--yes");
      await archive.catchUp();
      const erased = await restore((await archive.replay(`--rev=${revision}`)).file);
      assert.deepEqual(await versionsOf(erased.client, "a"), ["new"]);
    });
  });
});
