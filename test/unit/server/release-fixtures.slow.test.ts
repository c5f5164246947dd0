import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { connect } from "../../../src/client/index.ts";
import { dataDirFormats } from "../../../src/server/storage/index.ts";
import { exitCode } from "../../../src/tools/cli/errors/exit-codes.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { run } from "../../integration/grammar/in-process.ts";
import {
  describeChanges,
  describeStore,
  filesIn,
  recordedDirectories,
  rootUser,
  type StoreContents,
  sha256,
  unpackDirectory,
} from "../../support/fixtures/release/contents.ts";
import { repositoryRoot } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { ServerFixture } from "./server-fixture.ts";

const fixtures = join(repositoryRoot, "test/support/fixtures/release");
const releases = new Set(["0.1.0", ...readdirSync(fixtures).filter((name) => /^\d/.test(name))]);

describe("The data that earlier releases have written", function () {
  this.timeout(120_000);
  let fixture: ServerFixture;
  let dataDir: string;

  beforeEach(() => {
    fixture = new ServerFixture();
    dataDir = join(fixture.folder, "data");
  });
  afterEach(() => fixture.end());

  const recorded = <Contents = StoreContents>(release: string, name: string): Contents =>
    JSON.parse(readFileSync(join(fixtures, release, `${name}.json`), "utf8"));

  function unpackBackup(release: string): string {
    const file = join(fixture.folder, "backup.snap");
    writeFileSync(file, gunzipSync(readFileSync(join(fixtures, release, "memory.snap.gz"))));
    return file;
  }

  /** Starts a member on the data directory, and returns its contents once it has also accepted a write. */
  async function serve(storage: string): Promise<StoreContents> {
    const endpoints = (await fixture.start({ storage })).addresses.client[0]!;
    const client = connect({ endpoints, user: rootUser, timeoutMs: 60_000 });
    try {
      const contents = await describeStore(client);
      assert.equal((await client.kv.put("/late/0", "new", { previous: true })).previous?.version, 2);
      return contents;
    } finally {
      client.destroy();
    }
  }

  for (const release of releases) {
    for (const { name, engine } of recordedDirectories) {
      it(`has the same contents in a ${name} data directory of ${release}`, async function () {
        skipIf(this, engine === "rocksdb" && rocksSkipReason);
        unpackDirectory(join(fixtures, release, `${name}.member.gz`), join(dataDir, "member"));
        assert.deepEqual(await serve(engine), recorded(release, name));
      });
    }

    it(`has the same changes in a change log of ${release}`, async () => {
      unpackDirectory(join(fixtures, release, "changes.member.gz"), join(dataDir, "member"));
      const server = await fixture.start({ "change-log-retention": "36500d" });
      assert.deepEqual(
        await describeChanges(fixture.connect(server)),
        recorded<string[]>(release, "changes"),
      );
    });

    it(`has those changes of ${release} nowhere but in the change log`, async () => {
      unpackDirectory(join(fixtures, release, "changes.member.gz"), join(dataDir, "member"));
      rmSync(join(dataDir, "member/changes"), { recursive: true });
      assert.match((await describeChanges(fixture.connect(await fixture.start()))).join(), /^gap 2\.\.\d+$/);
    });

    it(`has the same contents, except for stamps, after a restore of a backup of ${release}`, async () => {
      const restored = await run([
        "snapshot",
        "restore",
        unpackBackup(release),
        "--data-dir",
        dataDir,
        "--bump-revision=0",
      ]);
      assert.equal(restored.exitCode, 0, restored.stderr);
      assert.deepEqual((await serve("memory")).state, recorded(release, "memory").state);
    });
  }

  it("is rejected with instructions and stays unchanged if its format is older than the first release", async () => {
    unpackDirectory(join(fixtures, "0.1.0/memory.member.gz"), join(dataDir, "member"));
    const file = join(dataDir, "member/metadata");
    const format = dataDirFormats.first - 1;
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, "utf8")), format }));
    const before = filesIn(dataDir, sha256);
    const message = new RegExp(`has format ${format}, which only development builds`);
    for (const flags of [{}, { "force-new-cluster": true }])
      await assert.rejects(fixture.start(flags), { message, hint: /snapshot save FILE --data-dir/ });
    const saved = await run(["snapshot", "save", join(fixture.folder, "new.snap"), "--data-dir", dataDir]);
    assert.match(saved.stderr, message);
    assert.equal(saved.exitCode, exitCode.storageFailure);
    assert.notEqual(
      (await run(["snapshot", "restore", unpackBackup("0.1.0"), "--data-dir", dataDir])).exitCode,
      0,
    );
    assert.deepEqual(filesIn(dataDir, sha256), before);
  });
});
