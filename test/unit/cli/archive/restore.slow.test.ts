import assert from "node:assert/strict";
import {
  createReadStream,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { newChainFolder, sealObject } from "../../../../src/cli/archive/format.ts";
import { type Chain, readCatalog } from "../../../../src/cli/archive/index.ts";
import { generateKeyPair, openStore } from "../../../../src/cli/archive/store/index.ts";
import { exitCode } from "../../../../src/cli/framework/errors/exit-codes.ts";
import { timelineReason } from "../../../../src/lib/timeline.ts";
import { inspectBackup } from "../../../../src/server/backup/index.ts";
import { decodeStateChunk } from "../../../../src/server/state/index.ts";
import { readSnapshot } from "../../../../src/server/storage/index.ts";
import { run } from "../../../integration/grammar/in-process.ts";
import { timelineOf } from "../../../support/archive/timeline.ts";
import { expectedOf, unpackRelease } from "../../../support/fixtures/release/fixtures.ts";
import { fileOf } from "../../server/backup/backup-fixture.ts";

const release = "8b050521";
const revisions = expectedOf(release).archivePoints!.map(({ contents }) => contents.revision);

describe("archive restore", function () {
  this.timeout(120_000);
  let identity: string;
  let directory: string;
  let url: string;
  let output: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "metastore-archive-"));
    url = join(directory, "archive");
    identity = join(directory, "identity.txt");
    output = join(directory, "backup.snap");
    unpackRelease(release, directory, ["archive", "identity.txt"]);
    writeFileSync(output, "an earlier backup");
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  const restore = (flags: readonly string[] = [], key = identity, file = output) =>
    run(["archive", "restore", url, "--identity", key, "--output", file, ...flags]);

  function segmentPath(number: number): string {
    const chain = join(url, readdirSync(url)[0]!);
    return join(
      chain,
      readdirSync(chain)
        .filter((name) => name.startsWith("segment"))
        .sort()[number]!,
    );
  }

  async function assertFails(
    restoring: ReturnType<typeof run>,
    code: number,
    message: RegExp,
  ): Promise<void> {
    const ran = await restoring;
    assert.match(ran.stderr, message);
    assert.equal(ran.exitCode, code);
    assert.deepEqual(
      readdirSync(directory)
        .filter((name) => name !== "key.txt")
        .sort(),
      ["archive", "backup.snap", "identity.txt"],
    );
    assert.equal(readFileSync(output, "utf8"), "an earlier backup");
  }

  it("replaces the file with a private backup, and reports the age of its point and the newer data", async () => {
    const revision = revisions[1];
    const { exitCode: code, stdout, stderr } = await restore(["--rev", `${revision}`]);
    assert.equal(code, 0, stderr);
    assert.match(stdout, new RegExp(`^Restored revision ${revision} at \\S+ \\(\\d+ \\w+ ago\\)`));
    assert.match(stdout, / snapshot restore \S+ --data-dir DIR\n$/);
    assert.match(stderr, new RegExp(`warning: .* newer data, up to revision ${revisions.at(-1)} `));
    const [{ timeline }] = (await readCatalog(await openStore(url, { access: "read" }))).chains as [Chain];
    assert.deepEqual((await inspectBackup(fileOf(readFileSync(output)))).timelines, [timeline]);
    assert.equal(statSync(output).mode & 0o777, 0o600);
    const exported = await run(["export", "--snapshot", output, "/config/", "--prefix"]);
    assert.equal(exported.stdout.trim().split("\n").length, 4);
  });

  it("starts a member above the revisions of a timeline whose clock was ahead, but not above a forged name", async () => {
    const chain = readdirSync(url)[0]!.slice(-16);
    const { identity: other, recipient } = await generateKeyPair();
    writeFileSync(join(directory, "key.txt"), other);
    const folder = newChainFolder(timelineOf(2, Date.now(), { reason: timelineReason.restore }), 0);
    const point = { index: 1, term: 1, revision: 1e15, timeMs: Date.now() };
    const { key, bytes } = await sealObject(
      { folder, name: { kind: "head", lastIndex: 1, point }, previous: "" },
      [],
      { kind: "age", recipients: [recipient] },
    );
    mkdirSync(join(url, folder));
    writeFileSync(join(url, key), bytes);
    writeFileSync(join(url, key.replace(`r${1e15}`, `r${2e15}`)), bytes);
    const dataDir = join(directory, "data");
    const keys = [identity, join(directory, "key.txt")].flatMap((file) => ["--identity", file]);
    const { stderr } = await run([
      "archive",
      "restore",
      url,
      ...keys,
      "--chain",
      chain,
      "--data-dir",
      dataDir,
    ]);
    assert.match(stderr, /warning: ignored revision 2000000000000000/);
    const snapshots = join(dataDir, "member/snap");
    const file = createReadStream(join(snapshots, readdirSync(snapshots)[0]!));
    const { chunks } = await readSnapshot(file, "the snapshot");
    const { meta } = decodeStateChunk((await chunks.next()).value!);
    file.destroy();
    assert.equal(meta?.timeline?.pending?.revisionKnown, 1e15);
  });

  it("writes nothing if a segment is corrupt or missing, and still restores a point before it", async () => {
    const path = segmentPath(5);
    const bytes = readFileSync(path);
    bytes[bytes.length - 1]! ^= 1;
    writeFileSync(path, bytes);
    await assertFails(restore(), exitCode.storageFailure, /segment-.* is corrupt/);
    rmSync(path);
    await assertFails(restore(), exitCode.storageFailure, /entries \d+ to \d+ are missing/);
    assert.equal((await restore(["--rev", `${revisions[0]}`])).exitCode, 0);
  });

  it("writes nothing with a wrong key, or for a point before the base or in the future", async () => {
    writeFileSync(join(directory, "key.txt"), (await generateKeyPair()).identity);
    await assertFails(restore([], join(directory, "key.txt")), exitCode.usage, /cannot decrypt/);
    await assertFails(restore(["--rev", "2"]), exitCode.notFound, /before the start/);
    const soon = new Date(Date.now() + 240_000).toISOString();
    await assertFails(restore(["--at", soon]), exitCode.notFound, /after the end/);
    await assertFails(restore(["--at", "2999-12-24 09:30"]), exitCode.usage, /later than now/);
  });

  it("rejects an output that is a format, a directory or in a missing directory before it reads the archive", async () => {
    rmSync(segmentPath(0));
    await assertFails(restore([], identity, "json"), exitCode.usage, /must name a local file/);
    await assertFails(restore([], identity, url), exitCode.usage, /must name a local file/);
    await assertFails(restore([], identity, join(output, "x")), exitCode.usage, /cannot create/);
  });
});
