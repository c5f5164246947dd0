/**
 * Runs everything that reads etcd's history against real releases, directly and through the gRPC proxy. The releases differ in
 * how they handle progress requests. Other keys are always written last, so that no event of the chosen keys ends a read.
 */

import assert from "node:assert/strict";
import { join } from "node:path";
import {
  allKeys,
  type ConnectOptions,
  connect,
  type MetaStoreClient,
  prefix,
} from "../../../src/client/index.ts";
import { buildCli } from "../../integration/support/cli-build.ts";
import { cleanUp, metastore, startCli, temporaryFolder } from "../../integration/support/cli-process.ts";
import { type ServerOptions, ServerProcess } from "../../support/harness/index.ts";
import { until, untilEqual } from "../../support/harness/polling.ts";
import { RecorderProcess } from "../../support/harness/recorder-process.ts";
import { buildEtcd, buildOlderEtcd, olderVersions } from "../etcd-suites/programs.ts";

const servers = [
  ...[...olderVersions, "3.7" as const].map((version) => ({ version, hasProxy: false })),
  { version: "3.4", hasProxy: true },
  { version: "3.7", hasProxy: true },
] as const;

/** The test's own record of a change. A deletion has no value. */
interface Write {
  readonly revision: number;
  readonly key: string;
  readonly value: string | undefined;
}

const textOf = ({ revision, key }: Pick<Write, "revision" | "key">): string => `${revision} ${key}`;

for (const { version, hasProxy } of servers) {
  describe(`etcd ${version}${hasProxy ? " through its gRPC proxy" : ""}`, function () {
    this.timeout(300_000);
    const processes: { kill(): Promise<unknown> }[] = [];
    const clients: MetaStoreClient[] = [];
    const writes: Write[] = [];
    let program: string;
    let endpoint: string;
    /** Connected to the member itself. */
    let writer: MetaStoreClient;

    function open(options: ConnectOptions = {}): MetaStoreClient {
      clients.push(connect({ endpoints: endpoint, timeoutMs: 60_000, ...options }));
      return clients.at(-1)!;
    }

    async function startServer(options: ServerOptions): Promise<string> {
      const server = await ServerProcess.start(options);
      processes.push(server);
      return server.endpoint;
    }

    function startEtcd(): Promise<string> {
      return startServer({ kind: "etcd", program, folder: temporaryFolder() });
    }

    async function startRecorder(path: string): Promise<RecorderProcess> {
      const recorder = await RecorderProcess.start(path, ["--endpoints", endpoint], await buildCli());
      processes.push(recorder.program);
      return recorder;
    }

    async function write(key: string, value?: string): Promise<number> {
      const { header } = await (value === undefined ? writer.kv.delete(key) : writer.kv.put(key, value));
      writes.push({ revision: header.revision, key, value });
      return header.revision;
    }

    const writesUnder = (start: string): Write[] =>
      writes.filter(({ key }) => key.startsWith(start)).sort((a, b) => a.revision - b.revision);

    function stateAt(start: string, revision = Number.POSITIVE_INFINITY): Record<string, string | undefined> {
      const earlier = writesUnder(start).filter((each) => each.revision <= revision);
      const latest = new Map(earlier.map(({ key, value }) => [key, value]));
      return Object.fromEntries(latest.entries().filter(([, value]) => value !== undefined));
    }

    async function stored(start: string, client = writer): Promise<Record<string, string>> {
      const { kvs } = await client.kv.range(prefix(start));
      return Object.fromEntries(kvs.map((kv) => [kv.keyString(), kv.string()]));
    }

    /** Overwrites, deletes and creates a key. Returns the revision before that, and the last of a later write to another key. */
    async function makeMistakes(start: string): Promise<{ good: number; last: number }> {
      await write(`${start}a`, "good");
      const good = await write(`${start}b`, "good");
      await write(`${start}a`, "bad");
      await write(`${start}b`);
      await write(`${start}c`, "bad");
      return { good, last: await write("other", start) };
    }

    async function run(words: string, env: Record<string, string> = {}): Promise<string> {
      const result = await metastore([...words.split(" "), "--endpoints", endpoint, "--timeout", "60s"], {
        env,
      });
      assert.equal(result.exitCode, 0, `${words}: ${result.stderr}`);
      return result.stdout.toString();
    }

    async function assertLog(start: string, flags = "", env: Record<string, string> = {}): Promise<void> {
      const lines = (await run(`log ${start} --keys${flags}`, env)).trimEnd().split("\n");
      const listed = lines.map((line) => line.replace(/\t.*\s/, " "));
      assert.deepEqual(listed.reverse(), writesUnder(start).map(textOf));
    }

    before(async function () {
      // The first run builds the server.
      this.timeout(1_200_000);
      program = join(version === "3.7" ? buildEtcd() : buildOlderEtcd(version), "etcd");
      await buildCli();
      const member = await startEtcd();
      writer = open({ endpoints: member });
      endpoint = member;
      if (!hasProxy) return;
      const folder = temporaryFolder();
      const flags = [`--endpoints=${member}`, `--data-dir=${join(folder, "data")}`];
      const bareCommand = (port: number) => [
        program,
        "grpc-proxy",
        "start",
        ...flags,
        `--listen-addr=127.0.0.1:${port}`,
      ];
      endpoint = await startServer({ kind: "bare", folder, bareCommand });
    });

    after(async () => {
      for (const client of clients) client.destroy();
      for (const each of processes) await each.kill();
      cleanUp();
    });

    it("lists nothing in an empty store", async () => {
      assert.equal(await run("log app/"), "");
    });

    it("lists changes with log and history, and takes them back with undo", async () => {
      const { good, last } = await makeMistakes("app/");
      await assertLog("app/");
      const { changes } = JSON.parse(await run("history app/b --json")) as {
        changes: { modRevision: number }[];
      };
      assert.deepEqual(
        changes.map(({ modRevision }) => modRevision).reverse(),
        writesUnder("app/b").map(({ revision }) => revision),
      );
      await run(`undo app/ --all --rev ${good + 1}..${last} --yes`);
      assert.deepEqual(await stored("app/"), stateAt("app/", good));
    });

    it("restores an earlier state with rollback", async () => {
      const { good } = await makeMistakes("back/");
      await run(`rollback back/ --prefix --rev ${good} --yes`);
      assert.deepEqual(await stored("back/"), stateAt("back/", good));
    });

    it("delivers the changes of several ranges with follow(), and keeps a client's mirror current", async () => {
      const client = open();
      const stop = new AbortController();
      const starts = Array.from({ length: 8 }, (_, index) => `live/${index}/`);
      const seen = starts.map((): string[] => []);
      const followers = starts.map(async (start, index) => {
        for await (const event of client.follow(prefix(start), {
          signal: stop.signal,
          onRetry: () => undefined,
        }))
          seen[index]!.push(event.type === "synced" ? "synced" : textOf(event));
      });
      const mirror = await client.mirror("live/");
      await until(() => seen.every(({ length }) => length > 0));
      for (const start of starts) await mirror.waitFor((await makeMistakes(start)).last);
      assert.deepEqual(
        Object.fromEntries([...mirror].map(([key, value]) => [`live/${key}`, value])),
        stateAt("live/"),
      );
      await untilEqual(
        () => seen,
        starts.map((start) => ["synced", ...writesUnder(start).map(textOf)]),
      );
      stop.abort();
      mirror.close();
      await Promise.all(followers);
    });

    it("copies a prefix with mirror, which reports no lag only once the copy is complete", async () => {
      const destination = await startEtcd();
      await write("copy/first", "1");
      const flags = ["--from", endpoint, "--to", destination, "--prefix", "copy/", "--timeout", "60s"];
      const command = await startCli(["mirror", ...flags, "-o", "jsonl"]);
      await command.prints('"synced"');
      const { last } = await makeMistakes("copy/");
      await command.prints(`"revision":${last},"lagRevisions":0`);
      assert.deepEqual(await stored("copy/", open({ endpoints: destination })), stateAt("copy/"));
      await command.kill();
    });

    it("reads and records a history of several responses while another client watches the same keys", async () => {
      const client = open();
      const path = join(temporaryFolder(), "changes");
      const first = await startRecorder(path);
      await first.caughtUp();
      await first.program.kill("SIGTERM");
      const watchers = [prefix("long/"), allKeys].map((range) => open().watch(range));
      await Promise.all(watchers.map(({ created }) => created));
      const writeMany = async (keyOf: (index: number) => string): Promise<number> => {
        for (let first = 0; first < 1_200; first += 100)
          await Promise.all(Array.from({ length: 100 }, (_, index) => write(keyOf(first + index), "1")));
        return write("other", "end");
      };
      await writeMany((index) => `long/${index}`);
      const to = await writeMany(() => "other");
      const events = await Array.fromAsync(client.changes(prefix("long/"), { from: 1, to }));
      assert.deepEqual(events.map(textOf), writesUnder("long/").map(textOf));
      const recorder = await startRecorder(path);
      // A later event is what could make the recorder take the rest of its backlog for a gap.
      let isCaughtUp = false;
      const writing = until(() => write("other", "tick").then(() => isCaughtUp));
      await recorder.caughtUp().finally(() => {
        isCaughtUp = true;
      });
      await writing;
      assert.equal(await recorder.metric("gaps"), 0);
      await recorder.program.kill();
      for (const watcher of watchers) watcher.cancel();
    });

    it("undoes changes of which the recorder has the later ones, and then compacted ones", async () => {
      const early = await makeMistakes("both/");
      const path = join(temporaryFolder(), "changes");
      const recorder = await startRecorder(path);
      await recorder.caughtUp();
      await write("both/d", "bad");
      const { good, last } = await makeMistakes("kept/");
      await recorder.caughtUp();
      await run(`undo both/ --all --rev ${early.good + 1}..${last} --changes ${path} --yes`);
      assert.deepEqual(await stored("both/"), stateAt("both/", early.good));
      const newest = await write("other", "compacted");
      await recorder.caughtUp();
      await writer.kv.compact(newest, { physical: true });
      await assertLog("kept/", ` --changes ${path}`);
      await run(`undo kept/ --all --rev ${good + 1}..${last} --changes ${path} --yes`);
      assert.deepEqual(await stored("kept/"), stateAt("kept/", good));
      await recorder.program.kill();
    });

    it("returns a deletion at the compaction revision, or reports that revision as compacted", async () => {
      await write("edge/a", "1");
      const revision = await write("edge/a");
      await writer.kv.compact(revision, { physical: true });
      const events = Array.fromAsync(open().changes(prefix("edge/"), { from: revision, to: revision }));
      if (version >= "3.6" && !hasProxy) assert.deepEqual((await events).map(textOf), [`${revision} edge/a`]);
      else await assert.rejects(events, { name: "CompactedError", compactRevision: revision + 1 });
    });

    it("lists and undoes changes for a user who may read only a prefix", async () => {
      const { good, last } = await makeMistakes("own/");
      for (const name of ["root", "app"]) {
        await writer.auth.userAdd(name, `${name}-password`);
        await writer.auth.roleAdd(name);
        await writer.auth.userGrantRole(name, name);
      }
      await writer.auth.roleGrantPermission("app", "readWrite", prefix("own/"));
      await writer.auth.enable();
      const env = { METASTORE_USER: "app", METASTORE_PASSWORD: "app-password" };
      await assertLog("own/", "", env);
      await run(`undo own/ --all --rev ${good + 1}..${last} --yes`, env);
      const client = open({ user: { name: "app", password: "app-password" } });
      assert.deepEqual(await stored("own/", client), stateAt("own/", good));
    });
  });
}
