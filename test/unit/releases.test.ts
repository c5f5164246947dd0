/** Opens every kind of data that each release has stored. The expected contents are what that release reported. */

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { mock } from "node:test";
import type { ArchiverOptions } from "../../src/cli/archive/archiver-context.ts";
import { Spool } from "../../src/cli/archive/spool.ts";
import { connect, type MetaStoreClient, prefix } from "../../src/client/index.ts";
import { parseRetention } from "../../src/history/change-files/index.ts";
import { SystemClock } from "../../src/lib/clock.ts";
import { NodeFs } from "../../src/lib/fs/fs.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { Recording } from "../../src/recorder/recording.ts";
import { rocksSkipReason } from "../contract/rocks-module.ts";
import { run } from "../integration/grammar/in-process.ts";
import {
  assertContents,
  configValues,
  describeStore,
  stateParts,
} from "../support/fixtures/release/contents.ts";
import {
  checksums,
  expectedOf,
  fileOfRelease,
  filesIn,
  keepChanges,
  releases,
  rootUser,
  sha256,
  unpackRelease,
} from "../support/fixtures/release/fixtures.ts";
import { describeSets, printedIdsOf, releasesWithIds } from "../support/fixtures/release-ids/printed-ids.ts";
import { skipIf } from "../support/harness/skip.ts";
import { ServerFixture } from "./server/server-fixture.ts";

const fs = new NodeFs();

describe("The fixtures of the releases", () => {
  it("are those that the releases have written", () => {
    const files = readdirSync(dirname(fileOfRelease(""))).filter((name) => !name.endsWith(".ts"));
    const found = files.map((name) => name.split(".")[0]!);
    assert.deepEqual(
      Object.fromEntries(found.map((release) => [release, sha256(readFileSync(fileOfRelease(release)))])),
      checksums,
      "A fixture never changes. If a test cannot open it, add a migration.",
    );
  });
});

for (const release of releases)
  describe(`The data of release ${release}`, () => {
    const expected = expectedOf(release);
    const has = (name: string): boolean => expected.paths.includes(name);
    let fixture: ServerFixture;
    let client: MetaStoreClient;
    let endpoints: string;
    /** The flags that connect a command to the running member. */
    let connection: string[];

    beforeEach(() => {
      fixture = new ServerFixture();
    });
    afterEach(async () => {
      mock.timers.reset();
      client?.destroy();
      await fixture.end();
    });

    const path = (...names: string[]): string => join(fixture.folder, ...names);
    const unpack = (...names: string[]) => unpackRelease(release, fixture.folder, names);

    async function serve(name: string, flags: Record<string, string> = {}): Promise<void> {
      const server = await fixture.start({ "data-dir": path(name), ...keepChanges, ...flags });
      endpoints = server.addresses.client[0]!;
      client?.destroy();
      client = connect({ endpoints, user: rootUser, timeoutMs: 60_000 });
      connection = [`--endpoints=${endpoints}`, `--user=root:${rootUser.password}`, "--timeout=1m"];
    }

    async function succeeds(...words: string[]): Promise<string> {
      const { exitCode, stdout, stderr } = await run(words);
      assert.equal(exitCode, 0, stderr);
      return stdout;
    }

    async function valuesUnder(under: string): Promise<Record<string, string>> {
      const { kvs } = await client.kv.range(prefix(under));
      return Object.fromEntries(kvs.map(({ key, value }) => [`${key}`.slice(under.length), `${value}`]));
    }

    /** Runs a command that must bring back the three deleted keys under `/NAME/`. */
    async function assertRestores(name: string, ...words: string[]): Promise<void> {
      assert.deepEqual(await valuesUnder(`/${name}/`), {});
      await succeeds(...words, ...connection);
      assert.deepEqual(await valuesUnder(`/${name}/`), { a: `${name} a`, b: `${name} b`, c: `${name} c` });
    }

    const assertUndoes = (name: string, revision: number, ...flags: string[]) =>
      assertRestores(name, "undo", `${revision}`, `/${name}/`, "--yes", ...flags);

    async function serveBackup(file: string, ...flags: string[]): Promise<void> {
      const before = readFileSync(path(file));
      await succeeds(
        "snapshot",
        "restore",
        path(file),
        "--bump-revision=0",
        `--data-dir=${path(`${file}.data`)}`,
        ...flags,
      );
      assert.ok(readFileSync(path(file)).equals(before), "the backup has changed");
      await serve(`${file}.data`);
    }

    for (const [name, { engine, contents, oldDeletion, recentDeletion }] of Object.entries(
      expected.members,
    )) {
      it(`is whole in the data directory "${name}", where its deletions can be undone`, async function () {
        skipIf(this, engine === "rocksdb" && rocksSkipReason);
        unpack(name);
        await serve(name, { storage: engine });
        await assertContents(client, contents);
        await assertUndoes("recent", recentDeletion);
        if (contents.changes === undefined) return;
        await assert.rejects(client.kv.range("/", { revision: oldDeletion }), { etcdCode: "compacted" });
        await assertUndoes("old", oldDeletion);
      });

      if (has(`${name}.snap`))
        it(`is whole, except for stamps and changes, in the backup of "${name}"`, async () => {
          unpack(`${name}.snap`);
          await serveBackup(`${name}.snap`);
          await assertContents(client, contents, stateParts);
        });
    }

    if (releasesWithIds.includes(release))
      for (const [name, entries] of Object.entries(printedIdsOf(release)))
        it(`has the same changes for each ID that the release has listed for "${name}"`, async () => {
          unpack(name);
          await serve(name);
          assert.notDeepEqual(entries, {});
          for (const [id, entry] of Object.entries(entries)) {
            const { exitCode, stdout, stderr } = await run(["log", id, ...connection], { isJson: true });
            assert.equal(exitCode, 0, stderr);
            assert.equal(describeSets(JSON.parse(stdout).sets), entry, id);
          }
        });

    const memory = expected.members["memory"]!;

    if (memory.contents.changes !== undefined) {
      it("has the compacted deletion of a role, which can be undone", async () => {
        unpack("memory");
        await serve("memory");
        await succeeds(
          "undo",
          "--auth",
          "role/gone",
          "--since=2000-01-01",
          "--deleted",
          "--yes",
          ...connection,
        );
        assert.deepEqual(
          (await client.auth.roleGet("gone")).map(({ type, key }) => `${type} ${key}`),
          ["read /gone/"],
        );
      });

      it("has its compacted changes only in the change log, so that the other tests depend on it", async () => {
        unpack("memory");
        rmSync(path("memory/member/changes"), { recursive: true });
        await serve("memory");
        assert.doesNotMatch(`${(await describeStore(client, ["changes"])).changes}`, /\/old\//);
      });
    }

    if (has("memory.snap.gz.age"))
      it("is whole in an encrypted backup", async () => {
        unpack("memory.snap.gz.age", "identity.txt");
        await serveBackup("memory.snap.gz.age", `--identity=${path("identity.txt")}`);
        await assertContents(client, memory.contents, stateParts);
      });

    if (expected.archivePoints !== undefined) {
      const points = expected.archivePoints;
      const archive = () => [path("archive"), `--identity=${path("identity.txt")}`];
      const restore = (file: string, ...flags: string[]) =>
        succeeds("archive", "restore", ...archive(), `--output=${path(file)}`, ...flags);

      it("is whole at each point of the archive, which stays unchanged", async () => {
        unpack("archive", "identity.txt");
        const before = filesIn(path("archive"), sha256);
        for (const { contents } of points) {
          await restore(`${contents.revision}.snap`, `--rev=${contents.revision}`);
          await serveBackup(`${contents.revision}.snap`);
          await assertContents(client, contents);
        }
        assert.deepEqual(filesIn(path("archive"), sha256), before);
      });

      it("has a spool from which an archiver continues its chain", async () => {
        unpack("spool", "identity.txt");
        // The name of a chain begins with a hash of its destination, which was a temporary path.
        const [name] = readdirSync(path("spool"));
        const hash = sha256(Buffer.from("archive")).slice(0, 12);
        renameSync(path("spool", name!), path("spool", name!.replace(/[0-9a-f]{12}/, hash)));
        const recipients = [/age1\w+/.exec(readFileSync(path("identity.txt"), "utf8"))![0]] as const;
        const encryption = { kind: "age", recipients } as const;
        const options = {
          fs,
          spoolPath: path("spool"),
          destination: "archive",
          encryption,
          log: silentLogger,
        };
        const spool = new Spool(options as Partial<ArchiverOptions> as ArchiverOptions);
        await spool.open();
        await spool.close();
        assert.deepEqual(
          spool.chains.map(({ state }) => state?.point.revision),
          [points.at(-1)!.contents.revision],
        );
      });

      it("has each point of the archive at its time, and the last one as the latest", async () => {
        unpack("archive", "identity.txt");
        const revisionAt = async (...flags: string[]) =>
          Number(/^Restored revision (\d+)/.exec(await restore("point.snap", ...flags))?.[1]);
        for (const { timeMs, contents } of points)
          assert.equal(await revisionAt(`--at=${new Date(timeMs).toISOString()}`), contents.revision);
        assert.equal(await revisionAt(), points.at(-1)!.contents.revision);
      });
    }

    if (expected.recordedDeletion !== undefined)
      it("has a recording of etcd that a recorder keeps, and from which a compacted deletion can be undone", async () => {
        unpack("recorder");
        const settings = {
          retentionMs: parseRetention("36500d", "the test"),
          sizeBytesMax: undefined,
          excluded: [],
        };
        const recording = new Recording({
          path: path("recorder"),
          settings,
          fs,
          clock: new SystemClock(),
          log: silentLogger,
        });
        await recording.open();
        await recording.removeUnwanted(async () => {}).finally(() => recording.close());
        // With the same peer URL and the same writes, a member has the cluster ID and the past of that etcd.
        await serve("etcd", { "change-log-retention": "0", "initial-advertise-peer-urls": expected.peerUrl });
        for (const letter of "abc") await client.kv.put(`/old/${letter}`, `old ${letter}`);
        await client.kv.delete(prefix("/old/"));
        await client.kv.compact((await client.kv.put("/last", "value")).header.revision, { physical: true });
        await assertUndoes("old", expected.recordedDeletion!, `--changes=${path("recorder")}`);
      });

    if (has("exports"))
      it("has exports that can be imported in each format", async () => {
        unpack("exports");
        await serve("empty");
        const imported = async (...words: string[]) => {
          await client.kv.delete(prefix("/"));
          await succeeds("import", ...words, "--yes", "--force", ...connection);
          return valuesUnder("/config/");
        };
        for (const format of ["jsonl", "json", "yaml"])
          assert.deepEqual(await imported(path(`exports/config.${format}`)), configValues, format);
        assert.deepEqual(
          await imported(`--dir=${path("exports/config")}`, "--prefix=/config/"),
          configValues,
        );
        assert.deepEqual(await imported(path("exports/config.env"), "--prefix=/config/k"), { kept: "value" });
      });

    if (has("undo.plan"))
      it("has a plan that can be resumed", async () => {
        unpack("memory", "undo.plan");
        await serve("memory");
        await assertRestores("plan", "resume", path("undo.plan"));
      });

    if (has("config.yaml"))
      it("has a context that keeps its user, password command, namespace and protection", async () => {
        unpack("memory", "config.yaml");
        await serve("memory");
        const context = [`--config=${path("config.yaml")}`, "--context=prod"];
        const text = readFileSync(path("config.yaml"), "utf8");
        writeFileSync(path("config.yaml"), text.replace(/127\.0\.0\.1:\d+/, endpoints));
        assert.equal(await succeeds("get", "color", ...context), "red");
        assert.match((await run(["put", "color", "blue", ...context])).stderr, /read-only/);
      });

    if (has("certificates"))
      it("has a CA that issues and revokes certificates", async () => {
        unpack("certificates");
        // A CA is valid for ten years.
        mock.timers.enable({ apis: ["Date"], now: expected.timeMs });
        const certificate = (name: string) => new X509Certificate(readFileSync(path("certificates", name)));
        const authority = certificate("ca.pem");
        await succeeds("cert", "init", "bob", `--dir=${path("certificates")}`);
        assert.ok(certificate("bob.pem").verify(authority.publicKey));
        const serial = Buffer.from(certificate("admin.pem").serialNumber, "hex");
        await succeeds("cert", "revoke", "admin", `--dir=${path("certificates")}`);
        assert.ok(readFileSync(path("certificates/ca.crl")).includes(serial));
      });
  });
